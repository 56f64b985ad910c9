# Keeps one of the two pods running during a drain. With a single replica, it doesn't block the drain.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redrive
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
spec:
  maxUnavailable: 1
  # Otherwise a drain waits forever for pods that are running but unready, as they are while the CRDs are missing.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: redrive}
---
# Allows ingress only to the port for probes and metrics. Egress is not restricted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redrive
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: redrive}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {port: http}
