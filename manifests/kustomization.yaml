# The operator and all it needs: kubectl apply --server-side -k manifests
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../crds
- namespace.yaml
- rbac.yaml
- deployment.yaml
- service.yaml
- guards.yaml
- policies.yaml
# Records who started a replay. apply.sh adds it where the API server takes it; from Kubernetes 1.36 on it can stand here:
# - asker.yaml
# So that a namePrefix or nameSuffix of yours does not part the policies from their bindings, which would switch them off.
configurations:
- names.yaml
# The image as your registry names it.
images:
- name: redrive
  newName: redrive
  newTag: 0.1.0
