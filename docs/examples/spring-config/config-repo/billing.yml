shop.discount: 5
