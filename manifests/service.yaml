# Exposes each pod's /metrics to Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: redrive-metrics
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: redrive}
  ports:
  - {name: http, port: 8080, targetPort: http}
