# The Spring profile of this release. The files of the other environments are left out, so that
# editing them restarts nothing here.
environment: staging
environments: [staging, prod]

# The config server's search-paths, such as ["{application}", "shared/*"], or ["/"] if it has none.
# With an empty list, the chart reads no folders and follows no imports.
searchPaths: []

# Each name is the service's spring.application.name. A service is restarted for a change, unless
# it has a `refresh` address. These keys are optional too:
#
#   replicas, env   as in a Deployment
#   configName      its spring.cloud.config.name, if that is not the name of the service
#   profiles        its profiles, such as "{environment},mysql", if these are not the environment
#   files           other files that it needs from config-repo, such as [logback.xml, "mails/*"]
services:
  shop:
    image: shop:1
    refresh: http://127.0.0.1:9090/actuator/refresh
  billing:
    image: billing:1
