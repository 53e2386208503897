# More that a user writes, for the releases after ed73273. record_features.py lets one work on it.
# The check may run years after the recording, so deadlines and bake times that are open are long.
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: made-up-1, key.pem: made-up-key}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: shop}
spec:
  layers:
  - {name: base, inline: {db: {user: shop}}}
  - {name: login, at: /db/password, secretRef: {name: login, key: password}, format: Text}
  files:
  - {path: app.env}
  - path: database.url
    template: "postgres://{{ db.user }}:{{ db.password|urlencode }}@db"
    mode: 0440
  - {path: user.txt, template: "{{ db.user|upper }}"}
  - {path: key.pem, secretKeyRef: {name: login, key: key.pem}}
  access: {serviceAccounts: [default]}
  outputs:
  - {kind: Secret, name: shop-env, variablesFrom: app.env}
  - {kind: ConfigMap, name: shop-user, files: [{path: user.txt, key: user}]}
  restart: {workloads: [{kind: Deployment, name: first}], settleTime: 1s}
  rollout: {strategy: Immediate, progressDeadline: 876000h}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: first}
spec:
  selector: {matchLabels: {app: first}}
  template:
    metadata:
      labels: {app: first, quorate.io/inject: "true"}
      annotations: {quorate.io/config: shop}
    spec: {containers: [{name: app, image: none}]}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: second
  annotations: {quorate.io/restart-on: shop}
spec:
  selector: {matchLabels: {app: second}}
  template:
    metadata:
      labels: {app: second, quorate.io/inject: "true"}
      annotations: {quorate.io/config: shop}
    spec: {containers: [{name: app, image: none}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: site}
data: {index.html: one}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: board
  labels: {board: "1"}
data: {main.json: "{}"}
binaryData: {logo.bin: AP8=}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: copied}
spec:
  filesFrom:
  - configMapRef: {name: site}
  - secretRef: {name: login}
  - configMaps: {selector: {matchLabels: {board: "1"}}}
  rollout: {strategy: Immediate}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: large}
spec:
  compression: Gzip
  layers: [{name: site, configMapRef: {name: site}}]
  files:
  - {path: a.txt, template: "{{ self['index.html'] * 200000 }}"}
  - {path: b.txt, template: "{{ self['index.html']|upper * 200000 }}"}
  selector: {matchLabels: {app: features}}
  rollout: {strategy: Immediate}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: gated}
spec:
  layers: [{name: site, configMapRef: {name: site}}]
  files: [{path: index.html, from: /index.html}]
  selector: {matchLabels: {app: features}}
  rollout:
    strategy: Canary
    progressDeadline: 876000h
    steps: [{pods: 1, bakeTime: 1s}, {pause: {}}]
    gates:
    - {name: ready, podsReady: {}}
    - {name: page, http: {port: 18466, path: /healthz}, headers: {X-Gate: page}, interval: 1s}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: baking}
spec:
  layers: [{name: site, configMapRef: {name: site}}]
  files: [{path: index.html, from: /index.html}]
  selector: {matchLabels: {app: features}}
  rollout: {strategy: Immediate, bakeTime: 876000h, gates: [{name: ready, podsReady: {}}]}
---
# It never changes, so its gate is stored but not asked.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: measured}
spec:
  layers: [{name: base, inline: {limit: 1}}]
  files: [{path: app.toml}]
  selector: {matchLabels: {app: measured}}
  rollout:
    strategy: Canary
    gates:
    - name: errors
      prometheus: {url: "https://prometheus.invalid", query: "job:errors:rate5m", max: 0.01}
      secretRef: {name: login}
      caRef: {name: site}
      failureLimit: 2
---
apiVersion: quorate.io/v1alpha1
kind: DistributedQueue
metadata: {name: later}
spec: {backoff: {initial: 168h}}
