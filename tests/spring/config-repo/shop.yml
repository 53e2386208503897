shop:
  discount: 10
  winner: shop
  shared-or-own: shop
  profile-or-own: shop
  hosts: [shop]
  pool:
