#!/bin/sh
# apply.sh [--context NAME] [--kubeconfig FILE]: installs or upgrades Redrive without Helm.
# It adds the policy that records who started a replay if the API server supports it, which kustomize can't detect.
set -eu
here=$(dirname "$0")
group=admissionregistration.k8s.io

served=$(kubectl "$@" api-versions)
kubectl "$@" apply --server-side -k "$here"
for version in v1 v1beta1; do
  echo "$served" | grep -qx "$group/$version" || continue
  kinds=$(kubectl "$@" get --raw "/apis/$group/$version")
  echo "$kinds" | grep -q '"MutatingAdmissionPolicy"' || continue
  sed "s|^apiVersion: .*|apiVersion: $group/$version|" "$here/asker.yaml" | kubectl "$@" apply --server-side -f -
  exit
done
echo "This cluster has no MutatingAdmissionPolicy, so who starts a replay is not recorded. Run this again on Kubernetes 1.36 or newer."
