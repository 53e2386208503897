# StatefulSet is a Redis primary with two replicas, and DaemonSet is nginx with a client.
kind: StatefulSet
protect: true
checksum: false
# The line of the server's configuration that the changes replace.
line: ""
