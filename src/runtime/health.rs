//! Serves /healthz, /readyz and /metrics.
//!
//! A replica is ready when the CRDs exist and the API server has responded recently, whether or not
//! it is the leader. Kafka is not checked, because an outage of one cluster would then take the
//! operator away from all the others.

use super::Metrics;
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use parking_lot::Mutex;
use redrive_core::time::boot_time;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;

/// The state behind the probes. Clones share it.
#[derive(Clone, Debug)]
pub struct Health {
    /// For each kind that can't be listed yet, the reason.
    list_errors: Arc<Mutex<BTreeMap<String, String>>>,
    /// The [`boot_time`] of the API server's last response, in milliseconds.
    last_response: Arc<AtomicU64>,
    timeout: Duration,
}

impl Health {
    /// The replica becomes unready when the API server has not responded for `timeout`.
    pub fn new(timeout: Duration) -> Self {
        Self {
            list_errors: Arc::default(),
            last_response: Arc::default(),
            timeout,
        }
    }

    /// Records why objects of `kind` can't be listed yet, or `None` once they can.
    pub fn set_list_error(&self, kind: &str, error: Option<String>) {
        let mut list_errors = self.list_errors.lock();
        match error {
            Some(error) => list_errors.insert(kind.to_owned(), error),
            None => list_errors.remove(kind),
        };
    }

    pub fn saw_api_server(&self) {
        let now = u64::try_from(boot_time().as_millis()).unwrap_or(u64::MAX);
        self.last_response.store(now, Ordering::Relaxed);
    }

    fn unready_reason(&self) -> Option<String> {
        let list_errors = self.list_errors.lock();
        if !list_errors.is_empty() {
            return Some(list_errors.values().cloned().collect::<Vec<_>>().join("\n"));
        }
        let last_response = Duration::from_millis(self.last_response.load(Ordering::Relaxed));
        if last_response.is_zero() {
            return Some("the API server has not responded yet".into());
        }
        if boot_time().saturating_sub(last_response) > self.timeout {
            return Some("the API server is not responding".into());
        }
        None
    }
}

#[derive(Clone)]
struct AppState {
    health: Health,
    metrics: Metrics,
}

/// Serves until the future is dropped.
pub async fn serve(listener: TcpListener, health: Health, metrics: Metrics) -> io::Result<()> {
    let router = Router::new()
        .route("/healthz", get(async || "ok"))
        .route("/readyz", get(readyz))
        .route("/metrics", get(scrape))
        .with_state(AppState { health, metrics });
    axum::serve(listener, router).await
}

async fn readyz(State(state): State<AppState>) -> (StatusCode, String) {
    match state.health.unready_reason() {
        None => (StatusCode::OK, "ok".into()),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason),
    }
}

async fn scrape(State(state): State<AppState>) -> Response {
    let content_type = [(
        header::CONTENT_TYPE,
        "application/openmetrics-text; version=1.0.0; charset=utf-8",
    )];
    match state.metrics.encode() {
        Ok(body) => (content_type, body).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_needs_crds_and_a_recent_response() {
        let health = Health::new(Duration::from_secs(60));
        health.saw_api_server();
        health.set_list_error("DLQReplay", Some("no such kind".into()));
        assert_eq!(health.unready_reason().as_deref(), Some("no such kind"));
        health.set_list_error("DLQReplay", None);
        assert_eq!(health.unready_reason(), None);
        let timed_out = Health {
            timeout: Duration::ZERO,
            ..health
        };
        std::thread::sleep(Duration::from_millis(5));
        assert_eq!(
            timed_out.unready_reason().as_deref(),
            Some("the API server is not responding")
        );
    }
}
