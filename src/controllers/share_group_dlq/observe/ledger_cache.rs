//! What the ledgers of the clusters in use say of dead-letter topics: how many dead letters no replay has sent or dismissed
//! yet, and which topics are Redrive's own.

use super::oldest_open::FirstOpen;
use super::snapshot::Mark;
use crate::kafka::admin::Admin;
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::settings::Settings;
use crate::kafka::{Span, TopicId};
use crate::ledger::{Done, Entry, Ledger, LedgerError, LedgerSpec, Owned};
use crate::runtime::InUse;
use std::sync::Arc;
use tokio::time::{Duration, Instant};

/// Objects that are looked at within this time share one look at the ledger.
const FRESH: Duration = Duration::from_millis(500);
/// After this time a ledger that refused an entry is tried again: idle objects are not to ask for it at each look.
const TRY_AGAIN: Duration = Duration::from_secs(600);
/// The same of one that did not answer: what is not written down in time may be forgotten with its object.
const TRY_SOON: Duration = Duration::from_secs(15);

/// What the ledger says of one dead-letter topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerView {
    /// Neither sent nor dismissed by any replay; all, where there is no ledger.
    pub not_replayed: i64,
    pub first_open: FirstOpen,
    pub mark: Mark,
    /// Whether there is a ledger.
    pub exists: bool,
}

/// What is known of one cluster's ledger.
#[derive(Default)]
struct Known {
    ledger: Option<Ledger>,
    done: Done,
    look: Option<Look>,
    /// Until when no entry is tried.
    refused: Option<Instant>,
}

/// The last look at a ledger.
struct Look {
    ended: Instant,
    took: Duration,
    failure: Option<Arc<LedgerError>>,
}

impl Look {
    /// A failure is shared for as long as it took: else each object in turn would wait for it.
    fn is_fresh(&self) -> bool {
        let lasts = if self.failure.is_some() { self.took.max(FRESH) } else { FRESH };
        self.ended.elapsed() < lasts
    }
}

type Slot = Arc<tokio::sync::Mutex<Known>>;

/// Of every cluster; clones share it.
#[derive(Clone, Default)]
pub struct Ledgers {
    slots: InUse<Settings, Slot>,
}

impl Ledgers {
    /// Of the dead-letter topic `dlq`, with the offsets of `spans`. Each part of the ledger is read once only, for all objects.
    pub async fn ask(
        &self,
        settings: &Settings,
        admin: &Admin,
        ledger: &str,
        dlq: TopicId,
        spans: &[Span],
    ) -> Result<LedgerView, Arc<LedgerError>> {
        let slot = self.slot(settings);
        let mut known = slot.lock().await;
        Box::pin(known.look(settings, admin, ledger)).await?;
        let not_replayed = spans.iter().map(|span| known.count_open(dlq, span)).sum();
        let first_open = spans.iter().filter_map(|span| Some((span.partition, known.first_open(dlq, span)?))).collect();
        Ok(LedgerView { not_replayed, first_open, mark: known.mark(dlq), exists: known.ledger.is_some() })
    }

    /// Writes down that the topic is Redrive's, in a ledger that is made where there is none. The ledger's id.
    pub async fn own(
        &self,
        settings: &Settings,
        admin: &Admin,
        spec: &LedgerSpec,
        dlq: TopicId,
        owned: Owned,
    ) -> Result<TopicId, LedgerError> {
        let slot = self.slot(settings);
        let written = write(&slot, admin, spec, dlq, owned.clone()).await;
        let mut known = slot.lock().await;
        match &written {
            Ok(_) => known.done.add(dlq, Entry::Owned(owned)),
            Err(error) => {
                known.refused = Some(Instant::now() + if error.is_unreachable() { TRY_SOON } else { TRY_AGAIN });
            }
        }
        written
    }

    fn slot(&self, settings: &Settings) -> Slot {
        self.slots.get_or_put(settings.clone(), Slot::default)
    }
}

/// The slot is held only until the ledger is there, so that many entries go in one call.
async fn write(
    slot: &Slot,
    admin: &Admin,
    spec: &LedgerSpec,
    dlq: TopicId,
    owned: Owned,
) -> Result<TopicId, LedgerError> {
    let ledger = slot.lock().await.ensure(admin, spec).await?;
    let now = owned.at;
    let written = admin.append(Entry::Owned(owned).append(&ledger, dlq, now)).await;
    written.map_err(|source| LedgerError::WriteEntry { topic: ledger.topic, source })?;
    Ok(ledger.id)
}

impl Known {
    async fn ensure(&mut self, admin: &Admin, spec: &LedgerSpec) -> Result<Ledger, LedgerError> {
        if let Some(ledger) = &self.ledger {
            return Ok(ledger.clone());
        }
        let made = Box::pin(Ledger::ensure(admin, spec)).await?;
        *self = Self { ledger: Some(made.clone()), ..Self::default() };
        Ok(made)
    }

    /// Looks where the last look is not fresh any more.
    async fn look(&mut self, settings: &Settings, admin: &Admin, ledger: &str) -> Result<(), Arc<LedgerError>> {
        if !self.look.as_ref().is_some_and(Look::is_fresh) {
            let began = Instant::now();
            let failure = self.catch_up(settings, admin, ledger).await.err().map(Arc::new);
            self.look = Some(Look { ended: Instant::now(), took: began.elapsed(), failure });
        }
        self.look.as_ref().and_then(|look| look.failure.clone()).map_or(Ok(()), Err)
    }

    async fn catch_up(&mut self, settings: &Settings, admin: &Admin, ledger: &str) -> Result<(), LedgerError> {
        let found = Ledger::find(admin, ledger).await?;
        let id = |ledger: &Option<Ledger>| ledger.as_ref().map(|ledger| ledger.id);
        if id(&self.ledger) != id(&found) {
            *self = Self { refused: self.refused, ..Self::default() };
        }
        self.ledger = found;
        if let Some(ledger) = &self.ledger {
            self.done.catch_up(ledger, admin, settings).await?;
        }
        Ok(())
    }

    fn count_open(&self, dlq: TopicId, span: &Span) -> i64 {
        (span.until - span.from).saturating_sub_unsigned(self.done_within(dlq, span).len())
    }

    fn first_open(&self, dlq: TopicId, span: &Span) -> Option<i64> {
        let mut open = OffsetSet::new();
        open.insert_range(span.from..=span.until - 1);
        open.subtract(&self.done_within(dlq, span));
        open.first()
    }

    fn done_within(&self, dlq: TopicId, span: &Span) -> OffsetSet {
        let letters = self.done.of(dlq).and_then(|partitions| partitions.get(&span.partition));
        letters.map(|letters| letters.within(span.from, span.until)).unwrap_or_default()
    }

    fn mark(&self, dlq: TopicId) -> Mark {
        match self.done.owned(dlq) {
            Some(owned) if owned.adopted => Mark::Adopted,
            Some(_) => Mark::Created,
            None if self.refused.is_some_and(|until| Instant::now() < until) => Mark::Unknown,
            None => Mark::Absent,
        }
    }
}
