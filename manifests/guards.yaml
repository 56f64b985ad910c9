# Keeps one of the two pods through a drain. With a single replica it does not hold the drain up.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redrive
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
spec:
  maxUnavailable: 1
  # Else a drain waits for ever for pods that run but are not ready, as they are while the CRDs are missing.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: redrive}
---
# Lets in only what comes for probes and metrics. The operator's own calls are not limited.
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
