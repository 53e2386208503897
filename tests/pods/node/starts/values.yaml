# The program and its migration read this value only at their start, and exit on `bad`.
value: one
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
