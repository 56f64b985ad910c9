//! What every question begins with: the way to Kafka, the dead-letter topic and its history.

use super::error::QueryError;
use super::page::first_ranges;
use crate::api::dlq_query::Uncertain;
use crate::api::{ShareGroupDLQ, SourceStatus, conditions};
use crate::controllers::context::Context;
use crate::controllers::replay::preview::observe;
use crate::kafka::admin::Admin;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, Span};
use crate::ledger::{Histories, History, Ledger, ReplayHistory, Start};
use crate::scan::classify::Past;
use crate::scan::scanner::incremental::Stepwise;
use crate::scan::scope::{ObserveError, Scope};
use crate::scan::select::Matcher;
use crate::scan::topics::extents;
use kube::ResourceExt;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Where the dead letters of a ShareGroupDLQ are.
pub struct Address<'a> {
    admin: Admin,
    settings: Settings,
    topic: &'a str,
    group: &'a str,
    ledger: &'a str,
    histories: &'a Histories,
    sources: &'a [SourceStatus],
}

/// What is there.
pub struct Queue<'a> {
    pub scope: Scope<'a>,
    /// One for each partition.
    pub spans: Vec<Span>,
    pub past: Past,
    history: Arc<History>,
    /// The topics that the group reads, or has read.
    sources: BTreeSet<String>,
}

impl<'a> Address<'a> {
    /// It need not be Ready: a queue in trouble is the one that people want to look into.
    pub async fn of(context: &'a Context, dlq: &'a ShareGroupDLQ) -> Result<Self, QueryError> {
        let unusable = |why| QueryError::UseDlq { name: dlq.name_any(), why };
        let known = dlq.status.as_ref().and_then(|status| Some((&status.topic.as_ref()?.name, &status.sources)));
        let (topic, sources) = known.ok_or_else(|| unusable(readiness(dlq)))?;
        let (namespace, kafka) = (dlq.namespace().unwrap_or_default(), &dlq.spec.kafka);
        let settings = match context.connections.known(&namespace, kafka) {
            Some(settings) => Ok(settings),
            None => context.connections.resolve(&context.client, &namespace, kafka).await,
        };
        let settings = settings.map_err(|error| unusable(error.to_string()))?;
        let (group, ledger, histories) = (&dlq.spec.group_id, &context.config.ledger_topic, &context.histories);
        Ok(Self { admin: context.clusters.admin(&settings), settings, topic, group, ledger, histories, sources })
    }

    pub async fn look(&self) -> Result<Queue<'_>, ObserveError> {
        let (admin, scope) = (&self.admin, self.scope());
        let topic = observe::find_dead_letter_topic(&scope).await?;
        let history = async {
            let Some(ledger) = Ledger::find(admin, self.ledger).await? else { return Ok(Arc::default()) };
            Ok(self.histories.read(&ledger, admin, &self.settings, topic.id).await?)
        };
        let (extents, sources, history) = tokio::try_join!(extents(admin, &topic), self.sources(), history)?;
        let known = sources.iter().cloned().chain(history.topics()).collect();
        let past = Past::new(&scope, &history, &admin.topic_ids(&known).await?);
        Ok(Queue { scope, spans: extents.iter().map(observe::span).collect(), past, history, sources })
    }

    async fn sources(&self) -> Result<BTreeSet<String>, ObserveError> {
        let today = self.admin.share_group_offsets(self.group, None).await?.into_keys().map(|at| at.topic);
        Ok(self.sources.iter().map(|source| source.topic.clone()).chain(today).collect())
    }

    /// That of a replay back to the sources.
    fn scope(&self) -> Scope<'_> {
        Scope {
            admin: &self.admin,
            settings: &self.settings,
            dead_letter_topic: self.topic,
            group: self.group,
            ledger_topic: self.ledger,
            replay: "",
            target: None,
            keeps_error_headers: false,
            settling_group: None,
            sources: self.sources,
            trusted: &[],
            may_go_by_key: false,
            bounds: None,
            left_out: Default::default(),
        }
    }
}

fn readiness(dlq: &ShareGroupDLQ) -> String {
    let ready = conditions::find(dlq.conditions(), conditions::READY);
    ready.map_or("it is new. Ask again in a moment".into(), |ready| ready.message.clone())
}

impl Queue<'_> {
    pub fn stepwise(&self, matcher: Matcher) -> Stepwise<'_> {
        Stepwise::new(&self.scope, matcher, &self.past, &self.sources)
    }

    /// In the dead-letter topic.
    pub fn place(&self, partition: i32, offset: i64) -> Coordinates {
        Coordinates::new(self.scope.dead_letter_topic, partition, offset)
    }

    /// Those of the group: others may share the topic.
    pub fn replays(&self) -> impl Iterator<Item = (&Start, &ReplayHistory)> {
        let ours = self.history.replays.values().filter(|replay| replay.is_of(self.scope.group));
        ours.filter_map(|replay| Some((replay.start.as_ref()?, replay)))
    }

    /// As far as retention has left them.
    pub fn uncertain(&self) -> Option<Uncertain> {
        let cut_off = self.past.cut_off();
        let kept = |span: &Span| Some((span.partition, cut_off.get(&span.partition)?.within(span.from, span.until)));
        let mut letters: PartitionSets = self.spans.iter().filter_map(kept).collect();
        for (start, replay) in self.replays().filter(|_| !cut_off.is_empty()) {
            by_partition::subtract(&mut letters, &replay.dismissed());
            by_partition::subtract(&mut letters, &start.redundant);
        }
        let (count, (offsets, offsets_complete)) = (by_partition::count(&letters), first_ranges(&letters));
        (count > 0).then_some(Uncertain { count, offsets, offsets_complete })
    }

    /// By its uid, or the last one of that name.
    pub fn replay(&self, name: &str) -> Result<(&Start, &ReplayHistory), QueryError> {
        let named = self.replays().filter(|(start, _)| start.uid == name || start.name == name);
        named.max_by_key(|(start, _)| start.at).ok_or_else(|| QueryError::FindReplay(name.into()))
    }
}
