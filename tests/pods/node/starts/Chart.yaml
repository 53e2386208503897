{apiVersion: v2, name: starts, version: 1.0.0}
