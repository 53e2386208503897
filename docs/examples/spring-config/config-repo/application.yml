management:
  server: {address: 127.0.0.1, port: 9090}    # only the pod itself may refresh
  endpoints: {web: {exposure: {include: "health,refresh"}}}
  endpoint: {health: {probes: {add-additional-paths: true}}}    # /readyz on 8080
