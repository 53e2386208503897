shop.discount: 10
