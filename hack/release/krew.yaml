# release.sh fills in the words in capitals, and adds a platform for each archive of the plugin.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: quorate
spec:
  version: VERSION
  homepage: HOME
  shortDescription: Inspect Quorate configs and control rollouts
  description: |
    Shows which pods run which revision of a DistributedConfig, and which layer
    sets each value. Promotes, aborts and rolls back changes. Renders and lints
    configs offline. Gives scripts locks, counters and queues.
  caveats: |
    Most commands need Quorate in the cluster: see `kubectl quorate check`.
    `lock run` is not available on Windows.
  platforms:
