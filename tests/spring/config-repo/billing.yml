shop:
  discount: 10
  winner: billing
  shared-or-own: billing
  profile-or-own: billing
  hosts: [billing]
  pool:
