apiVersion: v1
kind: ConfigMap
metadata: {name: postgresql-conf}
data:
  postgresql.conf: |
    listen_addresses = '*'
    unix_socket_directories = ''
    hba_file = '/etc/postgresql/pg_hba.conf'
    work_mem = 4MB
    # The simulated recovery: the server refuses clients while it waits 50 s for its archive.
    hot_standby = off
    restore_command = 'if [ -e slow ]; then sleep 50 && rm slow; fi; exit 1'
  pg_hba.conf: |
    host all all all trust
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: postgresql
  annotations: {quorate.io/protect: "true"}
spec:
  replicas: 1
  selector: {matchLabels: {app: postgresql}}
  template:
    metadata:
      labels: {app: postgresql}
    spec:
      terminationGracePeriodSeconds: 10
      initContainers:
      - name: owner
        image: localhost/databases:1
        command: [chown, "65534", /data]
        env: &env
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        - {name: PGDATA, value: /data/main}
        volumeMounts: [&data {name: data, mountPath: /data, subPathExpr: $(NAMESPACE)}]
      containers:
      - name: postgresql
        image: localhost/databases:1
        securityContext: {runAsUser: 65534}
        command:
        - sh
        - -ec
        - |
          # Each start but the first has to recover, and an interrupted recovery begins again.
          if [ -e $PGDATA ]; then
            touch $PGDATA/recovery.signal $PGDATA/slow
          else
            initdb --username=postgres --no-locale --no-sync
          fi
          exec postgres --config-file=/etc/postgresql/postgresql.conf
        env: *env
        ports: [{containerPort: 5432}]
        # There is no startup probe that would tell how long a start may take.
        readinessProbe:
          exec: {command: [pg_isready, --host=127.0.0.1, --username=postgres]}
          periodSeconds: 2
          timeoutSeconds: 5
        volumeMounts: [*data, {name: conf, mountPath: /etc/postgresql}]
      volumes:
      - {name: conf, configMap: {name: postgresql-conf}}
      # In place of a claim. The node's /run is its own, and ends with it.
      - {name: data, hostPath: {path: /run/drills, type: DirectoryOrCreate}}
