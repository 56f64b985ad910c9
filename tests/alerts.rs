//! Metrics and alerts, with a real Prometheus.
