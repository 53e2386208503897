# Installs the protection of workloads alone: docs/start/install.md.

protection: {enabled: true}

# No sidecars.
injection: {mode: none}
rbac: {podAccess: false, applicationRoles: false}

# No locks, counters or queues, and nothing that spans clusters.
coordination: {enabled: false}
clusterQuorums: {enabled: false}

# These policies guard only what is left out above.
policies:
  replicaIdentity: {enabled: false}
  locks: {enabled: false}
  writers: {enabled: false}
