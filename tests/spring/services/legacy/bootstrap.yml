spring:
  application: {name: legacy}
  cloud: {config: {uri: "http://${CONFIG_SERVER}", fail-fast: true}}
