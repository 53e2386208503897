# Changes to the manifests of docs/recipes. `Drill` in ../recipes.rs explains the fields.

- name: syntax error
  recipe: nginx
  before: &command
    "listen 8080;": "listen 8080; location /cart { return 204; }"
    "quorate.io/check-command:": |-
      quorate.io/gate-command: busybox wget -q -O /dev/null http://127.0.0.1:8080/cart
              quorate.io/check-command:
  change: {'return 200 "one"': 'retrun 200 "one"'}
  stoppedBy: Check
  quick: true
- name: missing include
  recipe: nginx
  change: {"listen 8080;": "listen 8080; include /etc/nginx/conf.d/missing;"}
  stoppedBy: Check
- name: key of another certificate
  recipe: nginx
  before: &tls
    "\ndata:\n": "\ndata:\n  crt: $OWN_CRT\n  key: $OWN_KEY\n"
    "listen 8080;": >-
      listen 8080; listen 8443 ssl; ssl_certificate conf.d/crt; ssl_certificate_key conf.d/key;
    "{port: 8080, path: /}": "{port: 8443, scheme: HTTPS, contains: o}, timeout: 2s"
  change: {$OWN_KEY: $OTHER_KEY}
  stoppedBy: Hold
  because: does not match its key
- name: expired certificate
  recipe: nginx
  before: *tls
  change: {$OWN_CRT: $EXPIRED_CRT, $OWN_KEY: $EXPIRED_KEY}
  stoppedBy: Hold
  because: expired at 2001
- name: slow answers over HTTPS
  recipe: nginx
  before: *tls
  change: {'return 200 "one"': 'limit_rate 30; return 200 "one"'}
  stoppedBy: Gate
  because: did not answer within 2 s
- name: wrong answers over HTTPS
  recipe: nginx
  before: *tls
  change: {'"one"': '"null"'}
  stoppedBy: Gate
  because: without the expected text
- name: a path that only a command asks
  recipe: nginx
  before: *command
  change: {return 204: return 503}
  stoppedBy: Command
  quick: true
- name: 500s that only the metrics show
  recipe: haproxy
  before: &metrics
    "http: {port: 8080, path: /}, interval: 1s": "metrics: {port: 8080, path: /metrics}"
    "monitor-uri /healthz": |-
      monitor-uri /healthz
            http-request use-service prometheus-exporter if { path /metrics }
            http-request return status 500 if { rand(100) lt 1 }
  change: {lt 1: lt 50}
  stoppedBy: Gate
  because: haproxy_frontend_http_responses_total
- name: 500s beside the probe's path
  recipe: nginx
  change: {'return 200 "one"': return 500}
  stoppedBy: Gate
  quick: true
- name: readiness lost
  recipe: nginx
  change: {"return 200;": "return 503;"}
  stoppedBy: Health
- name: flapping readiness
  recipe: nginx
  before:
    "gates: [": "# ["
    "periodSeconds: 2": "periodSeconds: 2\n          failureThreshold: 1"
  change: {"return 200;": 'if ($msec ~ "[0-3][.]") { return 503; } return 200;'}
  stoppedBy: Health
  headline: true
- name: all requests fail while the probes pass
  recipe: haproxy
  before:
    "gates: [": "# ["
    "quorate.io/config:": |-
      prometheus.io/scrape: "true"
              prometheus.io/port: "8405"
              quorate.io/config:
    "    backend shop": |2-
          frontend admin
            bind :8405
            http-request use-service prometheus-exporter
          backend shop
  change: {return content-type: return status 500 content-type}
  stoppedBy: ErrorRate
  headline: true
- name: all requests fail, which only the log shows
  recipe: haproxy
  before:
    "gates: [": "# ["
    "mode http": "mode http\n      option httplog\n      log stdout format raw local0"
  change:
    http-request return content-type text/plain string one: "retries 0\n      server a 127.0.0.1:81"
  stoppedBy: Log
  headline: true
- name: a refused login, which only the log shows
  recipe: worker
  change: {'login: "worker:made-up"': 'login: "worker:mistyped"'}
  stoppedBy: Log
  headline: true
- name: crash late in the bake time
  recipe: nginx
  # The rate limit lets the first liveness probes pass. Only podsReady watches this pod.
  before:
    "gates: [": "# ["
    "readinessProbe:": |-
      livenessProbe: {httpGet: {path: /livez, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
              readinessProbe:
  change:
    "server {": >-
      limit_req_zone $server_port zone=all:1m rate=1r/m;
      server { location /livez { limit_req zone=all burst=15 nodelay; empty_gif; }
  stoppedBy: Health
- name: broken rule
  recipe: prometheus
  change: {up == 0: up === 0}
  stoppedBy: Check
- name: refused reload
  recipe: prometheus
  # The pods start only if the check finds a file in place of the token.
  before:
    "rule_files: [rules.yml]": |-
      rule_files: [rules.yml]
          scrape_configs:
          - {job_name: api, bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token}
  change: {"30s}": "30s, query_log_file: /missing/queries}"}
  stoppedBy: Reload
  quick: true
- name: unknown backend
  recipe: haproxy
  change: {default_backend shop: default_backend shpo}
  stoppedBy: Check
- name: backend on a wrong port
  recipe: haproxy
  change:
    http-request return content-type text/plain string one: "retries 0\n      server a 127.0.0.1:81"
  stoppedBy: Gate
- name: crash at the start
  recipe: haproxy
  before: {"gates: [": "# ["}
  change: &crash {maxconn 1000: "maxconn 1000\n      uid 1"}
  stoppedBy: Health
  quick: true
  headline: true
- name: invalid value
  recipe: pgbouncer
  change: {pool_mode = session: pool_mode = sesion}
  stoppedBy: Check

- {name: good change, recipe: nginx, change: &two {'"one"': '"two"'}, shows: two, quick: true}
- {name: good change, recipe: prometheus, change: {30s: 45s}, shows: 45s, quick: true}
- {name: good change, recipe: haproxy, change: {string one: string two}, shows: two, quick: true}
- name: good change with the defaults
  recipe: haproxy
  before: {"gates: [": "# ["}
  change: {string one: string two}
  shows: two
  headline: true
- {name: good change, recipe: pgbouncer, change: {md5: scram-sha-256}, shows: SCRAM}
- {name: good change with a command, recipe: nginx, before: *command, change: *two, shows: two}
- name: good change with metrics
  recipe: haproxy
  before: *metrics
  change: {string one: string two}
  shows: two
- name: good change with a renewed certificate
  recipe: nginx
  before: *tls
  change: {'"one"': '"two"', $OWN_CRT: $OTHER_CRT, $OWN_KEY: $OTHER_KEY}
  shows: two
- name: good change beside an unready pod
  recipe: nginx
  before: {"return 200;": "if (-f /tmp/sick) { return 503; } return 200;"}
  step: 100%
  prepare: |
    pod=$(kubectl get pods -o jsonpath='{.items[0].metadata.name}')
    kubectl exec "$pod" -c nginx -- sh -c ': >/tmp/sick'
    kubectl wait "pod/$pod" --for=condition=Ready=false --timeout=1m
  change: *two
  shows: two
- name: good change during kubelet's back-off
  recipe: haproxy
  before: *crash
  crashesBefore: true
  change: {uid 1: ""}
  shows: one
- name: good change whose canary is evicted
  recipe: nginx
  change: *two
  during: |
    jq -n --arg name "$CANARY" '{apiVersion: "policy/v1", kind: "Eviction", metadata: {$name}}' |
      kubectl create --raw "/api/v1/namespaces/$NAMESPACE/pods/$CANARY/eviction" -f -
  shows: two
- name: good change during a scale-down
  recipe: nginx
  step: 100%
  change: *two
  during: kubectl scale deployment nginx --replicas 1
  shows: two
- name: good change beside a job that finishes
  recipe: pgbouncer
  step: 100%
  prepare: |
    kubectl label namespace "$NAMESPACE" pod-security.kubernetes.io/enforce-
    kubectl run job --restart Never --image localhost/busybox:1 \
      --labels app=pgbouncer,quorate.io/inject=true --annotations quorate.io/config=pgbouncer \
      -- -c 'until grep -q scram /etc/quorate/*/*.ini; do sleep 3; done'
    kubectl wait pod/job --for=condition=Ready --timeout=1m
  change: {md5: scram-sha-256}
  shows: SCRAM
- name: good change during a slow restart
  recipe: nginx
  before: {"periodSeconds: 2": "periodSeconds: 2\n          initialDelaySeconds: 12"}
  change: *two
  during: kubectl rollout restart deployment nginx
  shows: two
- name: good change while all pods lose a dependency
  recipe: nginx
  before: {"return 200;": "if (-f /tmp/sick) { return 503; } return 200;"}
  change: *two
  during: |
    each() { kubectl get pods -o name | xargs -P3 -I{} kubectl exec {} -c nginx -- busybox "$@"; }
    each touch /tmp/sick; sleep 25; each rm /tmp/sick
  shows: two
- name: good change while another pod crashes
  recipe: nginx
  change: *two
  during: |
    other=$(kubectl get pods -o name | grep -v "$CANARY" | tail -1)
    kubectl exec "$other" -c nginx -- nginx -s stop || true
  shows: two
