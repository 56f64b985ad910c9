apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: 10.200.0.NUMBER
healthzPort: 0
authentication: {webhook: {enabled: false}, x509: {clientCAFile: /run/cluster/api/ca.crt}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/cluster/node-NUMBER/containerd.sock
podLogsDir: /run/cluster/node-NUMBER/logs
volumePluginDir: /run/cluster/node-NUMBER/plugins
cgroupDriver: cgroupfs
cgroupRoot: /node-NUMBER
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
resolvConf: ""
enforceNodeAllocatable: []
localStorageCapacityIsolation: false
evictionHard: {memory.available: 50Mi}
