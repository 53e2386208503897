shop.discount: 0
