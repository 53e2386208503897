# All problems are reported at once.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-everything
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: "-"
    quorate.io/memory-limits: 64Mi
    quorate.io/zone: eu
    quorate.io/memory-limit: 64 MB
    quorate.io/memory-request: "0"
    quorate.io/cpu-request: "1.2345"
    quorate.io/cpu-limit: fast
    quorate.io/volume-size: ""
    quorate.io/path: etc/quorate
    quorate.io/order: middle
    quorate.io/port: "80"
    quorate.io/user: "0"
    quorate.io/group: "2147483648"
    quorate.io/group-as: owner
    quorate.io/startup: fast
    quorate.io/notify-delay: "5"
    quorate.io/notify-interval: 500ms
    quorate.io/containers: web,wbe
    quorate.io/hook-timeout: 61m
    quorate.io/api: 0.0.0.0:8082
    quorate.io/check-http: ftp://example.com
    quorate.io/notify-http: http://a b
    quorate.io/check-exec: check
    quorate.io/notify-exec: /tools/
    quorate.io/notify-signal: KILL:nginx
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/memory-limits is not an injection annotation'
- 'quorate.io/zone is not an injection annotation'
- 'quorate.io/memory-request must be a quantity such as 64Mi'
- 'quorate.io/memory-limit must be a quantity such as 64Mi'
- 'quorate.io/volume-size must be a quantity such as 64Mi'
- 'quorate.io/cpu-request must be a quantity such as 500m'
- 'quorate.io/cpu-limit must be a quantity such as 500m'
- 'quorate.io/config must be names of DistributedConfigs, each once, with commas between'
- 'quorate.io/order must be first or last'
- 'quorate.io/port must be 1024 to 65535'
- 'quorate.io/api must be unix, or 127.0.0.1 and a port from 1024 to 65535 other than quorate.io/port, such as 127.0.0.1:8082'
- 'quorate.io/path must be an absolute path such as /etc/quorate, and none that the system or the sidecar uses'
- 'quorate.io/containers must be names of containers that run while the sidecar does, with commas between'
- 'quorate.io/check-http must be an address such as http://host:8080/path'
- 'quorate.io/notify-http must be an address such as http://host:8080/path'
- 'quorate.io/check-exec must be a program below /tools, where quorate.io/tools-volume is mounted, and its arguments'
- 'quorate.io/notify-exec must be a program below /tools, where quorate.io/tools-volume is mounted, and its arguments'
- 'quorate.io/notify-delay must be a duration such as 5s or 1m30s'
- 'quorate.io/notify-interval must be a duration such as 5s or 1m30s'
- 'quorate.io/hook-timeout must be 1s to 1h, such as 90s or 5m'
- 'quorate.io/notify-signal must be a signal and a program such as HUP:nginx, one on each line'
- 'quorate.io/check-exec needs quorate.io/tools-volume: the image of the sidecar has no programs, so name a volume of the pod with yours, such as an image volume'
- 'quorate.io/user must be a UID other than 0, or empty to leave it to the platform'
- 'quorate.io/group must be a GID other than 0, or empty to leave it to the platform'
- 'quorate.io/group-as must be fsGroup or supplementalGroups'
- 'quorate.io/startup must be probe or hook'
