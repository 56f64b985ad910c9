//! Finds the topics whose names relate them to a group, from one listing that all queues of a
//! connection share.
//!
//! A name is only a guess. `orders-dlt` is a *conventional* name for the failures of `orders`, which
//! is enough to suggest a queue for it. `orders-eu-dlt` merely *resembles* one: a failure may land
//! there, so it is watched. Either may belong to another team, so it is read as a [stranger's](Strangers).

pub mod names;
mod strangers;

pub use self::strangers::{AttemptClock, Attempts, Strangers};

use self::names::{
    DeadLetterNames, framework_defaults, is_named_for_failures_of, mentions_failures,
};
use crate::cache::IdleCache;
use crate::kafka::admin::{Admin, AdminError};
use crate::kafka::settings::Settings;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::{Duration, Instant};

/// The topics that one Kafka user may describe.
pub struct Listing {
    pub names: BTreeSet<String>,
    conventional: DeadLetterNames,
    about_failures: Vec<String>,
    /// When the request was sent. Every topic that existed then is listed.
    listed_at: Instant,
}

impl Listing {
    fn new(names: BTreeSet<String>, listed_at: Instant) -> Self {
        let about_failures = names.iter().filter(|name| mentions_failures(name));
        let about_failures: Vec<_> = about_failures.cloned().collect();
        Self {
            conventional: DeadLetterNames::new(about_failures.iter().cloned().collect()),
            about_failures,
            names,
            listed_at,
        }
    }

    /// Returns the topics that have a conventional name for the dead letters of the group.
    pub fn conventional(&self, group: &str, sources: &BTreeSet<String>) -> BTreeSet<String> {
        let mut names = self.conventional.of(group, sources);
        let defaults = sources.iter().flat_map(|it| framework_defaults(it, group));
        names.extend(defaults.filter(|name| self.names.contains(name)));
        names
    }

    /// Returns the topics that resemble a dead-letter topic of any subject, which is a topic or a
    /// group.
    pub fn resembling(&self, subjects: &BTreeSet<String>) -> BTreeSet<String> {
        let is_named =
            |name: &&String| subjects.iter().any(|it| is_named_for_failures_of(name, it));
        let names = self.about_failures.iter().filter(is_named);
        names.cloned().collect()
    }

    /// Returns the dead-letter topics that `name` could be a typo of.
    pub fn like(&self, name: &str) -> Vec<String> {
        self.conventional.like(name)
    }
}

#[derive(Default)]
struct ListingSlot {
    /// The lock is held during a request, so that the callers who wait for it share the next one.
    turn: tokio::sync::Mutex<()>,
    latest: Mutex<Option<Arc<Listing>>>,
    /// When a reconcile last asked for a listing, successfully or not.
    tried_at: Mutex<Option<Instant>>,
}

impl ListingSlot {
    async fn renew(&self, admin: &Admin) -> Result<(String, Arc<Listing>), AdminError> {
        let listed_at = Instant::now();
        let (cluster_id, names) = admin.cluster_id_and_topic_names().await?;
        let listing = Arc::new(Listing::new(names, listed_at));
        let mut latest = self.latest.lock();
        if latest.as_ref().is_none_or(|it| it.listed_at <= listed_at) {
            *latest = Some(listing.clone());
        }
        Ok((cluster_id, listing))
    }
}

/// Clones share the listings.
#[derive(Clone, Default)]
pub struct TopicFinder(IdleCache<Settings, Arc<ListingSlot>>);

impl TopicFinder {
    /// Returns a listing with every topic that existed `max_age` before the call.
    pub async fn listing(
        &self,
        settings: &Settings,
        admin: &Admin,
        max_age: Duration,
    ) -> Result<Arc<Listing>, AdminError> {
        let asked_at = Instant::now();
        let slot = self.slot(settings);
        let recent = || {
            let latest = slot.latest.lock().clone();
            latest.filter(|listing| listing.listed_at + max_age > asked_at)
        };
        if let Some(listing) = recent() {
            return Ok(listing);
        }
        let _turn = slot.turn.lock().await;
        match recent() {
            Some(listing) => Ok(listing),
            None => Ok(slot.renew(admin).await?.1),
        }
    }

    /// Returns the cluster's ID, which a reconcile needs anyway. Once in `max_age`, the same request
    /// renews the listing.
    pub async fn cluster_id(
        &self,
        settings: &Settings,
        admin: &Admin,
        max_age: Duration,
    ) -> Result<String, AdminError> {
        let slot = self.slot(settings);
        let tried_at = *slot.tried_at.lock();
        if tried_at.is_some_and(|time| time.elapsed() < max_age) {
            return admin.cluster_id().await;
        }
        // If only the large response fails, the retry of the reconcile does without it.
        *slot.tried_at.lock() = Some(Instant::now());
        Ok(slot.renew(admin).await?.0)
    }

    pub fn latest(&self, settings: &Settings) -> Option<Arc<Listing>> {
        self.0.get(settings)?.latest.lock().clone()
    }

    fn slot(&self, settings: &Settings) -> Arc<ListingSlot> {
        self.0.get_or_insert_with(settings.clone(), Arc::default)
    }
}

/// Words the warning about a topic that resembles a dead-letter topic, and was not read.
pub fn describe_unread(topic: &str) -> String {
    format!(
        "{topic} is named like a dead-letter topic of the group or its sources, and was not read. \
         That matters only if a script has resent messages and they failed into it. The operator's \
         log has the cause"
    )
}
