shop:
  winner: shop-prod
