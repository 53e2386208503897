# The example of docs/guides/spring-cloud-config.md.
apiVersion: v2
name: spring-services
version: 1.0.0
