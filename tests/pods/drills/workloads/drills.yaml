# Changes to the manifests of this folder. `Drill` in ../workloads.rs explains the fields.

- name: no start
  application: gunicorn
  steps:
  - &no-start {change: {'POOL: "5"': "POOL: five"}, ends: RolledBack, serves: greeting one}
- name: late crash
  application: gunicorn
  steps:
  - change: {'LIFETIME: "0"': 'LIFETIME: "20"', "GREETING: one": "GREETING: two"}
    ends: RolledBack
    serves: greeting one
- name: 500s, with a gate
  application: gunicorn
  config: {rollout: {gates: [{name: site, http: {port: 8080, path: /}, interval: 1s}]}}
  quick: true
  steps:
  - {change: {EUR: EURO}, ends: RolledBack, because: gate site, serves: greeting one}
- name: no start while old pods are deleted
  application: gunicorn
  quick: true
  steps:
  - change: {'POOL: "5"': "POOL: five"}
    during: kubectl delete pods $OLD_PODS --wait=false
    ends: RolledBack
    serves: greeting one
- name: bad image and content, then undo
  application: gunicorn
  quick: true
  # One `kubectl apply` writes two objects, and a busy machine may stand still between them.
  quickConfig: {rollout: {bakeTime: 5s}, restart: {settleTime: 15s}}
  steps:
  - {change: {'POOL: "5"': "POOL: five", "gunicorn:1": "gunicorn:2"}, ends: PodsFailing, rollouts: 1}
  - {run: kubectl rollout undo deployment/web, ends: Held, serves: greeting one}
- name: good change with a checksum
  application: gunicorn
  steps:
  - change: {"GREETING: one": "GREETING: two", "config: first": "config: second"}
    ends: Published
    serves: greeting two
    rollouts: 1
- name: no start with a checksum
  application: gunicorn
  steps:
  - change: {'POOL: "5"': "POOL: five", "config: first": "config: second"}
    ends: RolledBack
    serves: greeting one
- name: ten replicas, no start, then a good change
  application: gunicorn
  heavy: true
  before: {"replicas: 3": "replicas: 10"}
  steps:
  - *no-start
  - change: {"POOL: five": 'POOL: "6"', "GREETING: one": "GREETING: two"}
    ends: Published
    serves: greeting two
- name: good change, then undo
  application: gunicorn
  quick: true
  quickConfig: {rollout: {bakeTime: 5s}, restart: {settleTime: 1s}}
  steps:
  - {change: {"GREETING: one": "GREETING: two"}, ends: Published, serves: greeting two}
  - {run: kubectl rollout undo deployment/web, ends: Held, serves: greeting one}
- name: leaving, then a good change
  application: gunicorn
  quick: true
  steps:
  - {change: {'{quorate.io/protect: "true"}': "{}"}, ends: Left, serves: greeting one}
  - change: {"GREETING: one": "GREETING: two", "config: first": "config: second"}
    ends: Unprotected
    serves: greeting two
- name: pods are deleted while the operator is stopped
  application: gunicorn
  plainNames: true
  quick: true
  quickConfig: {rollout: {bakeTime: 1s}, restart: {settleTime: 1s}}
  steps:
  - withoutOperator: true
    change: {"GREETING: one": "GREETING: two"}
    run: kubectl delete pods $OLD_PODS --wait=false
    ends: Unprotected
    serves: greeting two
  - {ends: Published, serves: greeting two}

- name: rotated password
  application: redis
  steps:
  - {change: {made-up-one: made-up-two}, ends: Published, serves: made-up-two}
- name: no start
  application: redis
  quick: true
  steps:
  - {change: {allkeys-lru: all-keys}, ends: RolledBack, serves: allkeys-lru}
- name: refused writes, with a gate
  application: redis
  config: &writes
    rollout:
      gates:
      - name: writes
        tcp:
          port: 6379
          send: "AUTH made-up-one\r\nSET gate 1\r\nQUIT\r\n"
          contains: "+OK\r\n+OK\r\n+OK"
  steps:
  - change: {allkeys-lru: "noeviction\n    maxmemory 1kb"}
    ends: RolledBack
    because: gate writes
    serves: allkeys-lru
- name: higher limit, with a gate
  application: redis
  config: *writes
  steps:
  - {change: {allkeys-lru: "noeviction\n    maxmemory 64mb"}, ends: Published, serves: noeviction}

- name: cut-off file, then 30 % errors
  application: haproxy
  quick: true
  # A busy machine must not end the bake time before the gate has had its intervals.
  quickConfig: {rollout: {bakeTime: 5m}, restart: {settleTime: 15s}}
  steps:
  - change: {'"cart"}': '"cut', greeting one: greeting two, "config: first": "config: second"}
    ends: Denied
    because: it was valid JSON
    serves: greeting one
  - change: {'"cut': '"cart"}', lt 1: lt 31}
    ends: RolledBack
    because: "gate errorRate: haproxy_frontend_http_responses_total"
    serves: greeting one
- name: good change
  application: haproxy
  steps:
  - {change: {greeting one: greeting two}, ends: Published, serves: greeting two}
- name: quiet, all requests fail
  application: haproxy
  before: &quiet {check inter 20ms: disabled}
  requests: 1
  steps:
  - {change: {lt 1: lt 100}, ends: RolledBack, because: gate errorRate, serves: greeting one}
- name: quiet, good change
  application: haproxy
  before: *quiet
  requests: 1
  steps:
  - {change: {greeting one: greeting two}, ends: Published, serves: greeting two}
- name: no routes
  application: traefik
  steps:
  - change: {"loadBalancer:": "loadBalancers:"}
    ends: RolledBack
    because: requests succeeded with the change
    serves: greeting one
- name: good change
  application: traefik
  steps:
  - change: {greeting one: greeting two}
    ends: Published
    because: judged by crashes
    serves: greeting two
- name: five changes with 5 % errors, with a gate
  application: haproxy
  config: &metrics {rollout: {gates: [{name: errors, metrics: {}}]}}
  steps:
  - {change: {lt 1: lt 6, greeting one: greeting 1}, ends: RolledBack, because: gate errors}
  - {change: {greeting 1: greeting 2}, ends: RolledBack, because: gate errors}
  - {change: {greeting 2: greeting 3}, ends: RolledBack, because: gate errors}
  - {change: {greeting 3: greeting 4}, ends: RolledBack, because: gate errors}
  - {change: {greeting 4: greeting 5}, ends: RolledBack, because: gate errors, serves: greeting one}
- name: five good changes, with a gate
  application: haproxy
  config: *metrics
  steps:
  - {change: {greeting one: greeting 1}, ends: Published}
  - {change: {greeting 1: greeting 2}, ends: Published}
  - {change: {greeting 2: greeting 3}, ends: Published}
  - {change: {greeting 3: greeting 4}, ends: Published}
  - {change: {greeting 4: greeting 5}, ends: Published, serves: greeting 5}

- name: never ready
  application: nginx
  # The only pod of a DaemonSet has no healthy peer, so it gets the deadline.
  config: {rollout: {progressDeadline: 30s}}
  steps:
  - {change: {listen 8080: listen 8081}, ends: RolledBack, serves: greeting one}

- name: good change, then an alarm of 45 s
  application: etcd
  steps:
  - {change: {'"10000"': '"20000"'}, ends: Published, serves: snapshot-count=20000}
  # As when its disk is full, the cluster refuses writes, and no member is ready.
  - run: |
      kubectl exec etcd-0 -- sh -ec '
        wget -qO- --post-data "{\"action\": \"ACTIVATE\", \"alarm\": \"NOSPACE\", \"memberID\": 1}" \
          127.0.0.1:2379/v3/maintenance/alarm
        sleep 45
        etcdctl alarm disarm'
    ends: Kept
    serves: snapshot-count=20000
    rollouts: 0

- name: good change with a recovery of 50 s
  application: postgresql
  steps:
  - {change: {4MB: 8MB}, ends: Published, serves: 8MB, rollouts: 1}

- name: no container can be created
  application: httpd
  config: {rollout: {bakeTime: 10s, progressDeadline: 30s}}
  steps:
  - {change: {"FOLDER: site": "FOLDER: /site"}, ends: RolledBack, serves: greeting one}
- name: late crash, strategy without parameters
  application: httpd
  before: {"replicas: 3": "replicas: 3\n  updateStrategy: {type: RollingUpdate}"}
  steps:
  - change: {nobody: httpd-0, "GREETING: one": "GREETING: two"}
    ends: RolledBack
    serves: greeting one
- name: late crash, ordinals from 5
  application: httpd
  before: {"replicas: 3": "replicas: 3\n  ordinals: {start: 5}"}
  steps:
  - change: {nobody: httpd-5, "GREETING: one": "GREETING: two"}
    ends: RolledBack
    serves: greeting one
- name: good change while the database is away
  application: httpd
  before: {StatefulSet: Deployment, "replicas: 3": "replicas: 1"}
  steps:
  - {run: kubectl exec deployment/httpd -- touch /database/away, ends: Kept}
  - {change: {"GREETING: one": "GREETING: two"}, ends: RolledBack, serves: greeting one}
  - {run: kubectl exec deployment/httpd -- rm /database/away, ends: Published, serves: greeting two}
