# Tells kustomize which fields refer to a policy by name.
nameReference:
- kind: ValidatingAdmissionPolicy
  group: admissionregistration.k8s.io
  fieldSpecs:
  - {kind: ValidatingAdmissionPolicyBinding, group: admissionregistration.k8s.io, path: spec/policyName}
- kind: MutatingAdmissionPolicy
  group: admissionregistration.k8s.io
  fieldSpecs:
  - {kind: MutatingAdmissionPolicyBinding, group: admissionregistration.k8s.io, path: spec/policyName}
