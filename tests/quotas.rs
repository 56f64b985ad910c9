//! Quotas and slow clusters.
