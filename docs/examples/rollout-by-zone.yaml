# A change goes to the pods of one track, then to one zone, and waits for a person. After it has
# reached all pods, the error rate can still roll it back for ten minutes.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: web
spec:
  layers:
  - name: base
    inline: {workers: 1}
  files:
  - path: app.yaml
  selector:
    matchLabels: {app: web}
  rollout:
    steps:
    - selector: {matchLabels: {track: canary}}
    - {zones: [eu-west-1a], pods: 50%}
    - pause: {}
    bakeTime: 10m
    gates:
    - {name: ready, podsReady: {}}    # only the default steps have this gate by themselves
    - name: errors
      interval: 15s
      prometheus: {url: "http://prometheus.monitoring.svc", query: "job:errors:rate5m", max: 0.5}
