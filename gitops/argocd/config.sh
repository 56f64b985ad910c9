#!/usr/bin/env bash
# Prints the health checks and actions in this folder as a patch for Argo CD's ConfigMap argocd-cm.
set -euo pipefail
cd "$(dirname "$0")/resource_customizations/redrive.dev"
indent() { sed "/./s/^/$(printf "%$1s")/" "$2"; }
printf 'apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: argocd-cm\ndata:\n'
for kind in *; do
  echo "  resource.customizations.health.redrive.dev_$kind: |"
  indent 4 "$kind/health.lua"
  echo "  resource.customizations.actions.redrive.dev_$kind: |"
  echo "    discovery.lua: |"
  indent 6 "$kind/actions/discovery.lua"
  echo "    definitions:"
  for script in "$kind"/actions/*/action.lua; do
    echo "    - name: $(basename "$(dirname "$script")")"
    echo "      action.lua: |"
    indent 8 "$script"
  done
done
