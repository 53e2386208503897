# Each lock has another mistake.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-locks
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/api: unix
    quorate.io/order: last
    quorate.io/lock.a: ""
    quorate.io/lock.early: job
    quorate.io/lock.taken: job
    quorate.io/lock.web: job
spec:
  initContainers:
  - {name: early, image: busybox, command: [migrate]}
  containers:
  - {name: web, image: nginx}
  - {name: taken, image: busybox, command: [work]}
  volumes:
  - {name: quorate-check, emptyDir: {}}
---
rejected:
- quorate.io/lock.a must be the name of a lock
- quorate.io/lock.early must end with the name of a container that has a command, starts after the sidecar, and is not left out of quorate.io/containers
- quorate.io/lock.taken needs a pod without a sidecar, and without the names quorate-check and quorate-install
- quorate.io/lock.web must end with the name of a container that has a command, starts after the sidecar, and is not left out of quorate.io/containers
