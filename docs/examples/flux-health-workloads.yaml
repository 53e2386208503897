# A part of a Flux Kustomization: docs/guides/argo-cd-and-flux.md. The expressions replace the
# built-in checks of workloads. They also read the condition quorate.io/Accepted, but no pods.
spec:
  wait: true    # without it, Flux evaluates no health check
  healthCheckExprs:
  - apiVersion: apps/v1
    kind: Deployment
    inProgress: &unsettled >-
      !has(status.observedGeneration) || has(metadata.deletionTimestamp) ||
      status.?conditions.orValue([]).exists(c, c.type == 'quorate.io/Accepted' && c.status != 'True') &&
      !status.conditions.exists(c, c.?reason.orValue('') == 'ProgressDeadlineExceeded')
    failed: status.?conditions.orValue([]).exists(c, c.?reason.orValue('') == 'ProgressDeadlineExceeded')
    current: >-
      status.?replicas.orValue(0) == spec.replicas &&
      status.?updatedReplicas.orValue(0) >= spec.replicas &&
      status.?readyReplicas.orValue(0) >= spec.replicas &&
      status.?availableReplicas.orValue(0) >= spec.replicas &&
      status.?conditions.orValue([]).exists(c, c.type == 'Available' && c.status == 'True') &&
      (spec.?progressDeadlineSeconds.orValue(2147483647) == 2147483647 ||
      status.conditions.exists(c, c.status == 'True' && c.?reason.orValue('') == 'NewReplicaSetAvailable'))
  - apiVersion: apps/v1
    kind: StatefulSet
    inProgress: >-
      !has(status.observedGeneration) || has(metadata.deletionTimestamp) ||
      status.?conditions.orValue([]).exists(c, c.type == 'quorate.io/Accepted' && c.status == 'Unknown')
    failed: status.?conditions.orValue([]).exists(c, c.type == 'quorate.io/Accepted' && c.status == 'False')
    current: >-
      spec.updateStrategy.type == 'OnDelete' ||
      status.?replicas.orValue(0) == spec.replicas &&
      status.?readyReplicas.orValue(0) >= spec.replicas &&
      (spec.updateStrategy.?rollingUpdate.?partition.hasValue() ?
      status.?updatedReplicas.orValue(0) >= spec.replicas - spec.updateStrategy.rollingUpdate.partition :
      status.?currentReplicas.orValue(0) >= spec.replicas &&
      status.?currentRevision.orValue('') == status.?updateRevision.orValue(''))
  - apiVersion: apps/v1
    kind: DaemonSet
    inProgress: *unsettled
    current: >-
      status.currentNumberScheduled >= status.desiredNumberScheduled &&
      status.?updatedNumberScheduled.orValue(0) >= status.desiredNumberScheduled &&
      status.?numberAvailable.orValue(0) >= status.desiredNumberScheduled &&
      status.numberReady >= status.desiredNumberScheduled
  # A counter or queue that was restored or created again waits until it is resumed.
  - apiVersion: quorate.io/v1alpha1
    kind: DistributedCounter
    current: >-
      has(spec.clusterQuorumRef) ||
      metadata.?annotations[?'quorate.io/uid'].orValue(metadata.uid) == metadata.uid
  - apiVersion: quorate.io/v1alpha1
    kind: DistributedQueue
    current: metadata.?annotations[?'quorate.io/uid'].orValue(metadata.uid) == metadata.uid
