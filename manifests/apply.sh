#!/bin/sh
# apply.sh [--context NAME] [--kubeconfig FILE]: installs or upgrades Redrive without Helm.
# Kustomize can't ask the API server whether it takes the policy that records who started a replay. This does.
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
