//! The chart, manifests, image, alerts and GitOps integrations.

pub mod alerts;
pub mod chart;
pub mod gitops;
pub mod image;
pub mod manifests;
mod masked_incident;
pub mod pods;
pub mod sensitive_data;
mod versions;
