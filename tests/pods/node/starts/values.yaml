# The program and its migration read this value only at their start. The program exits on `bad`, and
# never listens on `hang`. The migration fails on `typo`.
value: one
# Whether the program also watches the value. It then exits on `bad`, and closes its port on `deaf`.
follows: false
# Whether the config has neither a selector nor `rollout`, but for the steps that `pause` adds.
shortest: false
pause: false
# The value of a Secret beside the ConfigMap, if there is one.
password: ""
# Whether the pod template has a checksum of that value.
checksum: false
version: 1
# The migration is a `hook`, a `job` that the new pods wait for, or absent.
migration: ""
# Whether the workload is a StatefulSet, whose pods exit unless the config lists them.
members: false
replicas: 2
# The port of the probe, which is in the config too.
port: 8080
plain: false
