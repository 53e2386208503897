apiVersion: v2
name: sets
version: 1.0.0
