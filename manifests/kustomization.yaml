# Installs the operator and everything that it needs: kubectl apply --server-side -k manifests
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
- auto-replay-policies.yaml
- sensitive-data-policies.yaml
# Records who started a replay. apply.sh adds it if the API server supports it. From Kubernetes 1.36 on, you can uncomment it:
# - asker.yaml
# Keeps the policies attached to their bindings if you set a namePrefix or nameSuffix. Otherwise they would stop applying.
configurations:
- names.yaml
# Set this to the image in your registry.
images:
- name: redrive
  newName: redrive
  newTag: 0.5.0
