image: busybox:1.37
replicas: 3
strategy: RollingUpdate
# The key without which the program exits. It stands for the program's version, which a real chart
# changes by the image's tag.
needs: db
# The content of app.yaml.
config: |
  db: orders
  port: 8080
stepBakeTime: 30s
# Mounts the ConfigMap without Quorate, for comparison.
plain: false
# The annotations of the Deployment, unless it is plain. The first stops a bad release at its first
# pod.
annotations:
  quorate.io/protect: releases
  quorate.io/bake-time: 30s
