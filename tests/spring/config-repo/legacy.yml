shop:
  discount: 10
  winner: legacy
  shared-or-own: legacy
  profile-or-own: legacy
  hosts: [legacy]
  pool:
