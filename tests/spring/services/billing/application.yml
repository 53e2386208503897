spring:
  application: {name: billing}
  config: {import: "configserver:http://${CONFIG_SERVER}"}
shop: {packaged: jar, winner: jar}
