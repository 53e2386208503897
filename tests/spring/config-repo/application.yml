shop:
  discount: 5
  winner: application
  base: application
  shared-or-own: application
  hosts: [a, b, c]
  pool: {size: 4}
  url: "https://${shop.winner}.example"
  # The key is "example".
  password: "{cipher}5368e2b0621c94b0aa027f99baf308bf91671b593cb68e40d9dc15017356dc49"
---
spring.config.activate.on-profile: prod
shop.document: prod
---
spring.config.activate.on-profile: staging
shop.document: staging
