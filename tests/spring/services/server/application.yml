spring:
  profiles: {active: native}
  cloud: {config: {server: {native: {search-locations: "file:/config-repo"}}}}
