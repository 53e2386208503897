spring:
  application: {name: shop}
  config: {import: "optional:configserver:http://${CONFIG_SERVER}"}
  security: {user: {name: refresher, password: example}}
management: {endpoints: {web: {exposure: {include: "health,refresh"}}}}
shop: {packaged: jar, winner: jar}
