//! Leader election with a `coordination.k8s.io/v1` Lease.
//!
//! This is hand-written because the sending protocol needs two things that no crate for kube
//! exposes: the term (`leaseTransitions`, which rises with every new holder), and a local deadline
//! that is certain to pass before another replica takes over. The leader counts from *before* it
//! sent a renewal, and stops after two thirds of the lease duration. Other replicas count the full
//! duration from *after* they saw the renewal, on their own clocks. Clocks are never compared.
//!
//! Every write carries the resourceVersion that it is based on, so one of two concurrent writers
//! gets a conflict.

use super::health::Health;
use super::object::if_exists;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};
use redrive_core::leadership::Leadership;
use redrive_core::time::boot_time;
use std::future::Future;
use std::time::Duration;
use thiserror::Error;
use tokio::time::{sleep, timeout};

/// A candidate polls, and the holder renews, this many times per lease duration.
const POLLS_PER_LEASE: u32 = 7;

/// Limits how long releasing the lease can delay shutdown.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Error)]
pub enum LeaseError {
    #[error("the lease could not be read: {0}")]
    ReadFailed(#[source] kube::Error),
    #[error("the lease could not be written: {0}")]
    WriteFailed(#[source] kube::Error),
    #[error("the API server did not respond within {0:?}")]
    Timeout(Duration),
    #[error("{0} holds the lease now")]
    Lost(String),
}

/// One replica in the election.
pub struct LeaseCandidate {
    api: Api<Lease>,
    namespace: String,
    name: String,
    identity: String,
    duration: Duration,
    health: Health,
}

/// The last observed version of the lease, and when this replica first saw that version.
#[derive(Clone, Debug, PartialEq)]
struct Observation {
    resource_version: Option<String>,
    since: Duration,
    /// How long the holder may assume that it still has the lease.
    duration: Duration,
}

#[derive(Debug, PartialEq)]
enum LeaseAction {
    Create,
    TakeOver,
    Wait,
}

impl LeaseCandidate {
    pub fn new(
        client: Client,
        namespace: &str,
        name: &str,
        identity: &str,
        duration: Duration,
        health: Health,
    ) -> Self {
        let api = Api::namespaced(client, namespace);
        Self {
            api,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            identity: identity.to_owned(),
            duration,
            health,
        }
    }

    /// Waits until this replica is the leader.
    pub async fn acquire(&self) -> Term<'_> {
        let mut observed = None;
        loop {
            match self.attempt(&mut observed).await {
                Ok(Some(term)) => return term,
                Ok(None) => {}
                Err(error) => tracing::warn!(%error, "acquiring the lease failed, retrying"),
            }
            sleep(self.poll_interval()).await;
        }
    }

    async fn attempt(
        &self,
        observed: &mut Option<Observation>,
    ) -> Result<Option<Term<'_>>, LeaseError> {
        let current = self.read().await?;
        let next = next_action(current.as_ref(), observed, boot_time(), self.duration);
        let lease = match next {
            LeaseAction::Wait => return Ok(None),
            LeaseAction::Create => self.claimed(Lease::default()),
            LeaseAction::TakeOver => self.claimed(current.unwrap_or_default()),
        };
        let sent_at = boot_time();
        let written = match next {
            LeaseAction::Create => {
                self.write(self.api.create(&PostParams::default(), &lease))
                    .await
            }
            _ => {
                self.write(self.api.replace(&self.name, &PostParams::default(), &lease))
                    .await
            }
        };
        match written {
            Ok(lease) => Ok(Some(Term::new(self, lease, sent_at))),
            Err(LeaseError::WriteFailed(kube::Error::Api(status)))
                if status.is_conflict() || status.is_already_exists() =>
            {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    async fn read(&self) -> Result<Option<Lease>, LeaseError> {
        let read = timeout(self.request_timeout(), if_exists(self.api.get(&self.name))).await;
        let lease = read
            .map_err(|_| LeaseError::Timeout(self.request_timeout()))?
            .map_err(LeaseError::ReadFailed)?;
        self.health.saw_api_server();
        Ok(lease)
    }

    async fn write(
        &self,
        request: impl Future<Output = kube::Result<Lease>>,
    ) -> Result<Lease, LeaseError> {
        let response = timeout(self.request_timeout(), request).await;
        let lease = response
            .map_err(|_| LeaseError::Timeout(self.request_timeout()))?
            .map_err(LeaseError::WriteFailed)?;
        self.health.saw_api_server();
        Ok(lease)
    }

    /// Returns the lease with this replica as the holder of a new term. Fields set by other clients
    /// are kept.
    fn claimed(&self, mut lease: Lease) -> Lease {
        let now = Some(MicroTime(jiff::Timestamp::now()));
        let term = transitions(&lease) + 1;
        lease.metadata.name = Some(self.name.clone());
        let spec = lease.spec.get_or_insert_default();
        spec.holder_identity = Some(self.identity.clone());
        spec.lease_duration_seconds = i32::try_from(self.duration.as_secs()).ok();
        spec.lease_transitions = Some(term);
        spec.acquire_time = now.clone();
        spec.renew_time = now;
        lease
    }

    fn poll_interval(&self) -> Duration {
        self.duration / POLLS_PER_LEASE
    }

    /// A lost request must leave time for a retry.
    fn request_timeout(&self) -> Duration {
        self.duration / 4
    }

    /// How long a renewal lets this replica act, counted from before the request was sent.
    fn validity(&self) -> Duration {
        self.duration * 2 / 3
    }
}

fn spec(lease: &Lease) -> LeaseSpec {
    lease.spec.clone().unwrap_or_default()
}

fn transitions(lease: &Lease) -> i32 {
    spec(lease).lease_transitions.unwrap_or(0)
}

/// A held lease may be taken once it has been unchanged for its full duration. That also applies if
/// it names this replica, because an earlier process with the same identity may still be running.
fn next_action(
    lease: Option<&Lease>,
    observed: &mut Option<Observation>,
    now: Duration,
    own_duration: Duration,
) -> LeaseAction {
    let Some(lease) = lease else {
        let Some(previous) = observed else {
            return LeaseAction::Create;
        };
        // The lease was deleted, and its holder may not have noticed yet.
        if previous.resource_version.take().is_some() {
            previous.since = now;
        }
        return if now.saturating_sub(previous.since) < previous.duration {
            LeaseAction::Wait
        } else {
            LeaseAction::Create
        };
    };
    let spec = spec(lease);
    if spec.holder_identity.as_deref().unwrap_or("").is_empty() {
        return LeaseAction::TakeOver;
    }
    let resource_version = lease.resource_version();
    let since = match observed {
        Some(previous) if previous.resource_version == resource_version => previous.since,
        _ => now,
    };
    let holder_duration = Duration::from_secs(
        spec.lease_duration_seconds
            .unwrap_or(0)
            .unsigned_abs()
            .into(),
    );
    let duration = holder_duration.max(own_duration);
    *observed = Some(Observation {
        resource_version,
        since,
        duration,
    });
    if now.saturating_sub(since) < duration {
        LeaseAction::Wait
    } else {
        LeaseAction::TakeOver
    }
}

/// The lease while this replica holds it.
pub struct Term<'a> {
    candidate: &'a LeaseCandidate,
    lease: Lease,
    leadership: Leadership,
}

impl<'a> Term<'a> {
    fn new(candidate: &'a LeaseCandidate, lease: Lease, sent_at: Duration) -> Self {
        let LeaseCandidate {
            namespace,
            name,
            identity,
            ..
        } = candidate;
        let installation = format!("{namespace}/{name}/{}", lease.uid().unwrap_or_default());
        let term = u64::from(transitions(&lease).unsigned_abs());
        let leadership = Leadership::new(
            identity,
            &installation,
            term,
            sent_at + candidate.validity(),
        );
        Self {
            candidate,
            lease,
            leadership,
        }
    }

    pub fn leadership(&self) -> Leadership {
        self.leadership.clone()
    }

    /// Renews until the term is lost.
    pub async fn renew_until_lost(&mut self) {
        let leadership = self.leadership();
        tokio::select! {
            () = leadership.lost() => {}
            error = self.renew_while_possible() => tracing::warn!(%error, "lost the lease"),
        }
        leadership.end();
    }

    /// Returns only when the lease has another holder.
    async fn renew_while_possible(&mut self) -> LeaseError {
        loop {
            sleep(self.candidate.poll_interval()).await;
            match self.renew().await {
                Ok(()) => {}
                Err(error @ LeaseError::Lost(_)) => return error,
                Err(error) => tracing::warn!(%error, "renewing the lease failed, retrying"),
            }
        }
    }

    async fn renew(&mut self) -> Result<(), LeaseError> {
        let sent_at = boot_time();
        let mut lease = self.lease.clone();
        lease.spec.get_or_insert_default().renew_time = Some(MicroTime(jiff::Timestamp::now()));
        let api = &self.candidate.api;
        match self
            .candidate
            .write(api.replace(&self.candidate.name, &PostParams::default(), &lease))
            .await
        {
            Ok(lease) => {
                self.lease = lease;
                self.leadership.extend(sent_at + self.candidate.validity());
                Ok(())
            }
            Err(error) => {
                // The write may have succeeded, or another client may have annotated the lease, so
                // reread it before retrying.
                self.refresh().await?;
                Err(error)
            }
        }
    }

    async fn refresh(&mut self) -> Result<(), LeaseError> {
        let lease = self.candidate.read().await?.unwrap_or_default();
        let cached = spec(&self.lease);
        let current = spec(&lease);
        if (&cached.holder_identity, cached.lease_transitions)
            != (&current.holder_identity, current.lease_transitions)
        {
            return Err(LeaseError::Lost(
                current
                    .holder_identity
                    .unwrap_or_else(|| "no replica".into()),
            ));
        }
        self.lease = lease;
        Ok(())
    }

    /// Ends the term, so that another replica can take over at once.
    pub async fn release(mut self) {
        self.leadership.end();
        match timeout(RELEASE_TIMEOUT, self.clear_holder()).await {
            Ok(Ok(())) => tracing::info!("released the lease"),
            Ok(Err(error)) => tracing::warn!(%error, "could not release the lease; it will expire"),
            Err(_) => tracing::warn!("releasing the lease timed out; it will expire"),
        }
    }

    async fn clear_holder(&mut self) -> Result<(), LeaseError> {
        // A canceled renewal may have changed the resourceVersion.
        self.refresh().await?;
        let mut lease = self.lease.clone();
        lease.spec.get_or_insert_default().holder_identity = Some(String::new());
        let api = &self.candidate.api;
        self.candidate
            .write(api.replace(&self.candidate.name, &PostParams::default(), &lease))
            .await
            .map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

    const DURATION: Duration = Duration::from_secs(15);

    fn held(by: &str, version: &str, seconds: i32) -> Lease {
        let metadata = ObjectMeta {
            resource_version: Some(version.into()),
            ..Default::default()
        };
        let spec = LeaseSpec {
            holder_identity: Some(by.into()),
            lease_duration_seconds: Some(seconds),
            lease_transitions: Some(4),
            ..Default::default()
        };
        Lease {
            metadata,
            spec: Some(spec),
        }
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn missing_or_released_lease_is_acquired_at_once() {
        let mut observed = None;
        assert_eq!(
            next_action(None, &mut observed, at(5), DURATION),
            LeaseAction::Create
        );
        assert_eq!(
            next_action(Some(&held("", "1", 15)), &mut observed, at(5), DURATION),
            LeaseAction::TakeOver
        );
        assert_eq!(
            next_action(Some(&Lease::default()), &mut observed, at(5), DURATION),
            LeaseAction::TakeOver
        );
    }

    #[test]
    fn deleted_lease_is_recreated_after_it_expires() {
        let mut observed = None;
        assert_eq!(
            next_action(Some(&held("b", "1", 15)), &mut observed, at(0), DURATION),
            LeaseAction::Wait
        );
        assert_eq!(
            next_action(None, &mut observed, at(20), DURATION),
            LeaseAction::Wait
        );
        assert_eq!(
            next_action(None, &mut observed, at(34), DURATION),
            LeaseAction::Wait
        );
        assert_eq!(
            next_action(None, &mut observed, at(35), DURATION),
            LeaseAction::Create
        );
    }

    #[test]
    fn held_lease_is_taken_only_after_it_expires() {
        let mut observed = None;
        let mut action = |version, now| {
            next_action(
                Some(&held("b", version, 15)),
                &mut observed,
                at(now),
                DURATION,
            )
        };
        assert_eq!(action("1", 100), LeaseAction::Wait);
        assert_eq!(action("1", 114), LeaseAction::Wait);
        assert_eq!(
            action("2", 115),
            LeaseAction::Wait,
            "a renewal restarts the wait"
        );
        assert_eq!(action("2", 129), LeaseAction::Wait);
        assert_eq!(action("2", 130), LeaseAction::TakeOver);
    }

    #[test]
    fn longer_duration_applies() {
        let mut observed = None;
        let lease = held("b", "1", 60);
        assert_eq!(
            next_action(Some(&lease), &mut observed, at(0), DURATION),
            LeaseAction::Wait
        );
        assert_eq!(
            next_action(Some(&lease), &mut observed, at(59), DURATION),
            LeaseAction::Wait
        );
        assert_eq!(
            next_action(Some(&lease), &mut observed, at(60), DURATION),
            LeaseAction::TakeOver
        );
        let (mut observed, lease) = (None, held("b", "1", 1));
        assert_eq!(
            next_action(Some(&lease), &mut observed, at(0), DURATION),
            LeaseAction::Wait
        );
        assert_eq!(
            next_action(Some(&lease), &mut observed, at(14), DURATION),
            LeaseAction::Wait
        );
    }

    #[test]
    fn lease_with_own_identity_must_expire_too() {
        let mut observed = None;
        assert_eq!(
            next_action(Some(&held("own", "1", 15)), &mut observed, at(0), DURATION),
            LeaseAction::Wait
        );
    }
}
