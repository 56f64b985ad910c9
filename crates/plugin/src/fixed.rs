//! Prepares `replay --fixed` for both front ends: analyzes each queue, and previews what looks fixed.

use crate::api::{
    Cluster, QueueView,
    causes::{dead_letters, in_stable_order},
    status, version,
};
use crate::args::Overrides;
use crate::failure::Failure;
use crate::signals::Interrupt;
use crate::views::fixed::FixedOffer;
use futures::{StreamExt, stream};
use redrive_api::dlq_query::{GroupsQuestion, WhyAnswer, WhyQuestion};
use redrive_api::{DLQReplay, DLQReplaySpec, Operation};
use std::collections::BTreeSet;
use std::time::Duration;

/// The operator answers few queries at once, and others need it too.
const CONCURRENT_QUEUES: usize = 3;
const PREVIEW_TIMEOUT: Duration = Duration::from_mins(2);
/// Leaving out some messages can uncover a problem with others, but not without end.
const MAX_PREVIEWS: usize = 3;

/// Whether a queue may have open messages. The status can lag, but only by seconds.
pub fn may_have_messages(queue: &QueueView) -> bool {
    queue.open_count() != Some(0) && !queue.awaits_topic()
}

/// Puts the queues in the order of their replays.
pub fn sort(queues: &mut [QueueView]) {
    queues.sort_by(|a, b| (a.namespace(), a.name()).cmp(&(b.namespace(), b.name())));
}

/// Returns a new analysis of each queue, because a shared one could predate a relapse.
pub async fn analyze(cluster: &Cluster, queues: &[QueueView]) -> Vec<Result<WhyAnswer, Failure>> {
    let queries = Vec::from_iter(queues.iter().map(|queue| analyze_one(cluster, queue)));
    stream::iter(queries)
        .buffered(CONCURRENT_QUEUES)
        .collect()
        .await
}

async fn analyze_one(cluster: &Cluster, queue: &QueueView) -> Result<WhyAnswer, Failure> {
    let cluster = cluster.masked().in_namespace(queue.namespace());
    let answer = cluster.query(queue.id(), WhyQuestion::default()).await;
    answer.map(in_stable_order)
}

/// Lists the messages of each fixed cause if they have no common filter, unless they are too many.
async fn join_causes(cluster: &Cluster, offer: &mut FixedOffer) -> Result<(), Failure> {
    let mut listed = BTreeSet::new();
    for filters in offer.separate_filters() {
        let question = GroupsQuestion {
            selection: Some(filters),
            ..GroupsQuestion::default()
        };
        let pages = cluster.query_pages(&offer.queue, question).await?;
        let offsets = pages.answer.and_then(|answer| answer.offsets);
        let (Some(offsets), None) = (offsets, pages.cursor) else {
            return Ok(());
        };
        listed.extend(dead_letters(&offsets));
    }
    offer.select_listed(listed);
    Ok(())
}

pub struct Previewer<'a> {
    pub cluster: &'a Cluster,
    pub shows_payloads: bool,
    /// Applies the user's own settings.
    pub customize: &'a (dyn Fn(&mut DLQReplaySpec) + Sync),
    /// Set in a terminal, which also reserves the messages because it can release them on leaving.
    pub interrupt: Option<&'a Interrupt>,
}

impl Previewer<'_> {
    /// Returns the queues that have anything to show. A failure is an obstacle to its own queue only.
    pub async fn offers(
        &self,
        queues: &[QueueView],
        analyses: Vec<Result<WhyAnswer, Failure>>,
    ) -> Vec<FixedOffer> {
        let offers = queues
            .iter()
            .zip(analyses)
            .map(|(queue, analysis)| self.offer(queue, analysis));
        let offers = stream::iter(Vec::from_iter(offers)).buffered(CONCURRENT_QUEUES);
        let mut offers: Vec<_> = offers.collect().await;
        offers.retain(FixedOffer::is_relevant);
        offers
    }

    async fn offer(&self, queue: &QueueView, analysis: Result<WhyAnswer, Failure>) -> FixedOffer {
        let mut offer = FixedOffer::empty(queue);
        let prepare = async {
            offer = FixedOffer::new(queue, &analysis?, self.shows_payloads);
            let cluster = self.cluster.masked().in_namespace(queue.namespace());
            join_causes(&cluster, &mut offer).await?;
            self.preview(&cluster, &mut offer).await
        };
        if let Err(failure) = prepare.await {
            (offer.obstacle, offer.has_failed) = (Some(failure.message), true);
        }
        offer
    }

    async fn preview(&self, cluster: &Cluster, offer: &mut FixedOffer) -> Result<(), Failure> {
        let Some(spec) = &mut offer.spec else {
            return Ok(());
        };
        (self.customize)(spec);
        // A replay that has to wait would start later, beside those of the other queues.
        if let Some(warning) = cluster.delay_warning(spec).await? {
            let first_sentence = warning.split_inclusive(". ").next().unwrap_or_default();
            offer.obstacle = Some(first_sentence.trim_end().into());
            return Ok(());
        }

        for _ in 0..MAX_PREVIEWS {
            let Some(spec) = offer.spec.take() else {
                return Ok(());
            };
            let created = match self.interrupt {
                Some(_) => cluster.create_reserved_preview(spec).await?,
                None => cluster.create_preview(spec).await?,
            };
            let reviewed = self.review(cluster, offer, created.clone()).await;
            if reviewed.is_err() {
                offer.preview = None;
            }
            if offer.preview.is_none() {
                cluster.discard(&created).await?;
            }
            reviewed?;
        }
        if offer.spec.is_some() {
            offer.obstacle = Some("Its preview keeps finding problems.".into());
        }
        Ok(())
    }

    async fn review(
        &self,
        cluster: &Cluster,
        offer: &mut FixedOffer,
        created: DLQReplay,
    ) -> Result<(), Failure> {
        let wait = cluster.wait_until(created, status::is_previewed, PREVIEW_TIMEOUT);
        let ready = match self.interrupt {
            Some(interrupt) => interrupt.race(wait).await,
            None => Some(wait.await),
        };
        let Some(ready) = ready.transpose()? else {
            return Ok(());
        };
        version::ensure_spec_applied(&ready)?;
        offer.review(&ready);
        let Some(preview) = offer.preview.as_ref().and_then(status::preview) else {
            return Ok(());
        };
        offer.needs_approval = cluster
            .needs_approval(&ready.spec, Operation::Replay)
            .await?;
        let overrides = Overrides::default();
        cluster
            .dry_run_start(&ready, &preview.token, Operation::Replay, &overrides)
            .await
    }
}

/// Starts a preview. Returns the replay to follow, which is another if automatic replay has sent
/// some of the messages first.
pub async fn start(
    cluster: &Cluster,
    preview: &DLQReplay,
    token: &str,
    overrides: &Overrides,
) -> Result<DLQReplay, Failure> {
    let started = cluster
        .start(preview, token, Operation::Replay, overrides)
        .await?;
    match Box::pin(cluster.rest_if_overtaken(&started)).await? {
        Some(rest) => cluster.start_rest(&rest, Operation::Replay).await,
        None => Ok(started),
    }
}
