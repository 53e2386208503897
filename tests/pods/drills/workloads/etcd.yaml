apiVersion: v1
kind: ConfigMap
metadata: {name: etcd-env}
data: {SNAPSHOT_COUNT: "10000"}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: etcd}
spec: {minAvailable: 2, selector: {matchLabels: {app: etcd}}}
---
# The node has no DNS, so each member has a Service, whose address is in a variable.
apiVersion: v1
kind: Service
metadata: {name: peer0}
spec:
  selector: {statefulset.kubernetes.io/pod-name: etcd-0}
  publishNotReadyAddresses: true
  ports: [{name: client, port: 2379}, {name: peer, port: 2380}]
---
apiVersion: v1
kind: Service
metadata: {name: peer1}
spec:
  selector: {statefulset.kubernetes.io/pod-name: etcd-1}
  publishNotReadyAddresses: true
  ports: [{port: 2380}]
---
apiVersion: v1
kind: Service
metadata: {name: peer2}
spec:
  selector: {statefulset.kubernetes.io/pod-name: etcd-2}
  publishNotReadyAddresses: true
  ports: [{port: 2380}]
---
# With the default policy OrderedReady, a lone member waits for a quorum, and the others for it.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  annotations: {quorate.io/protect: "true"}
spec:
  replicas: 3
  selector: {matchLabels: {app: etcd}}
  template:
    metadata:
      labels: {app: etcd}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: etcd
        image: localhost/databases:1
        command:
        - sh
        - -ec
        - |
          # At their first start, the members join the first one in turn.
          for ordinal in `seq 0 ${HOSTNAME#etcd-}`; do
            eval url=http://\$PEER${ordinal}_SERVICE_HOST:2380
            members=${members:+$members,}etcd-$ordinal=$url
          done
          [ $HOSTNAME = etcd-0 ] && state=new || state=existing
          member() { etcdctl --endpoints=$PEER0_SERVICE_HOST:2379 member "$@"; }
          if [ $state = existing ] && [ ! -e /data/$HOSTNAME ]; then
            until member list | grep -qF $url; do member add $HOSTNAME --peer-urls=$url || sleep 1; done
          fi
          exec etcd --name=$HOSTNAME --data-dir=/data/$HOSTNAME --snapshot-count=$SNAPSHOT_COUNT \
            --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://$ADDRESS:2379 \
            --listen-peer-urls=http://0.0.0.0:2380 --initial-advertise-peer-urls=$url \
            --initial-cluster=$members --initial-cluster-state=$state --pre-vote
        envFrom: [{configMapRef: {name: etcd-env}}]
        env:
        - {name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        ports: [{containerPort: 2379}]
        readinessProbe: {httpGet: {path: /health, port: 2379}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data, subPathExpr: $(NAMESPACE)}]
      # In place of a claim. The node's /run is its own, and ends with it.
      volumes: [{name: data, hostPath: {path: /run/drills, type: DirectoryOrCreate}}]
