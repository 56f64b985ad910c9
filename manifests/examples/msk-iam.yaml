# Logs in to Amazon MSK as a ServiceAccount. The role's trust policy must name system:serviceaccount:shop:redrive-kafka.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: redrive-kafka
  namespace: shop
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/redrive-shop
---
# The operator can use no ServiceAccount until a Role names it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: redrive-login
  namespace: shop
rules:
- apiGroups: [""]
  resources: [serviceaccounts, serviceaccounts/token]
  resourceNames: [redrive-kafka]
  verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: redrive-login
  namespace: shop
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: redrive-login}
subjects:
- {kind: ServiceAccount, name: redrive, namespace: redrive-system}
---
apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata:
  name: shipping
  namespace: shop
spec:
  kafka:
    bootstrapServers: b-1.shop.abc123.c2.kafka.eu-west-1.amazonaws.com:9098
    tls: {}
    sasl:
      mechanism: AWS_MSK_IAM
      serviceAccount: {name: redrive-kafka}
  groupId: shipping
  topic:
    name: orders-dlt
  format: Spring
