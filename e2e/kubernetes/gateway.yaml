# The Gateway of kubernetes/guides/gateway.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: traefik}
spec: {controllerName: traefik.io/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: kafka}
spec:
  gatewayClassName: traefik
  listeners:
  - {name: kafka, port: 443, protocol: TLS, hostname: "*.kafka.example.com", tls: {mode: Passthrough}}
