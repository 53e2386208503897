shop.discount: 50
