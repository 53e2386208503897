# Generated: see gitops/README.md.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: any
spec:
  healthCheckExprs:
  - apiVersion: apps/v1
    current: status.?replicas.orValue(0) == spec.replicas && status.?updatedReplicas.orValue(0) >= spec.replicas && status.?readyReplicas.orValue(0) >= spec.replicas && status.?availableReplicas.orValue(0) >= spec.replicas && status.?conditions.orValue([]).exists(c, c.type == 'Available' && c.status == 'True') && (spec.?progressDeadlineSeconds.orValue(2147483647) == 2147483647 || status.conditions.exists(c, c.status == 'True' && c.?reason.orValue('') == 'NewReplicaSetAvailable'))
    failed: status.?conditions.orValue([]).exists(c, c.?reason.orValue('') == 'ProgressDeadlineExceeded')
    inProgress: '!has(status.observedGeneration) || has(metadata.deletionTimestamp) || status.?conditions.orValue([]).exists(c, c.type == ''quorate.io/Accepted'' && c.status != ''True'') && !status.conditions.exists(c, c.?reason.orValue('''') == ''ProgressDeadlineExceeded'')'
    kind: Deployment
  - apiVersion: apps/v1
    current: 'spec.updateStrategy.type == ''OnDelete'' || status.?replicas.orValue(0) == spec.replicas && status.?readyReplicas.orValue(0) >= spec.replicas && (spec.updateStrategy.?rollingUpdate.?partition.hasValue() ? status.?updatedReplicas.orValue(0) >= spec.replicas - spec.updateStrategy.rollingUpdate.partition : status.?currentReplicas.orValue(0) >= spec.replicas && status.?currentRevision.orValue('''') == status.?updateRevision.orValue(''''))'
    failed: status.?conditions.orValue([]).exists(c, c.type == 'quorate.io/Accepted' && c.status == 'False')
    inProgress: '!has(status.observedGeneration) || has(metadata.deletionTimestamp) || status.?conditions.orValue([]).exists(c, c.type == ''quorate.io/Accepted'' && c.status == ''Unknown'')'
    kind: StatefulSet
  - apiVersion: apps/v1
    current: status.currentNumberScheduled >= status.desiredNumberScheduled && status.?updatedNumberScheduled.orValue(0) >= status.desiredNumberScheduled && status.?numberAvailable.orValue(0) >= status.desiredNumberScheduled && status.numberReady >= status.desiredNumberScheduled
    inProgress: '!has(status.observedGeneration) || has(metadata.deletionTimestamp) || status.?conditions.orValue([]).exists(c, c.type == ''quorate.io/Accepted'' && c.status != ''True'') && !status.conditions.exists(c, c.?reason.orValue('''') == ''ProgressDeadlineExceeded'')'
    kind: DaemonSet
  - apiVersion: quorate.io/v1alpha1
    current: has(spec.clusterQuorumRef) || metadata.?annotations[?'quorate.io/uid'].orValue(metadata.uid) == metadata.uid
    kind: DistributedCounter
  - apiVersion: quorate.io/v1alpha1
    current: metadata.?annotations[?'quorate.io/uid'].orValue(metadata.uid) == metadata.uid
    kind: DistributedQueue
  wait: true
