# The Spring profile of this release. The files of the other environments are left out, so that
# editing them restarts nothing here.
environment: staging
environments: [staging, prod]

# Each name is the service's spring.application.name. A service is restarted for a change, unless
# it has a `refresh` address. `replicas` and `env` are optional too.
services:
  shop:
    image: shop:1
    refresh: http://127.0.0.1:9090/actuator/refresh
  billing:
    image: billing:1
