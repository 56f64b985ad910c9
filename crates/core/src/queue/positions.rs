//! Keeps what each queue's samples have shown about the positions in its dead letters. The module
//! `verify` finds that out, and every scan of the queue applies it.

use crate::cache::IdleCache;
use crate::format::Format;
use crate::format::infer::Place;
use crate::format::likeness::Likeness;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::settings::Settings;
use crate::kafka::{Span, TopicId};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Limits the checks on one connection, because each holds some dozen whole records.
const MAX_CHECKS: usize = 2;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct PositionReport {
    pub likeness: Likeness,
    /// How many of the group's dead letters were sampled, and how many belong to their records.
    pub sampled: usize,
    pub confirmed: usize,
    pub faults: Vec<MappingFault>,
    /// The fields to change, if the mapping can read none of the samples.
    pub unreadable: Vec<Correction>,
    /// The samples that belong to other records, or to another service.
    pub refuted: PartitionSets,
    /// For each label about the group, a sample that names the group there.
    pub naming_group: PartitionSets,
    /// The places that are named for a group, but in which no sample has a known one.
    pub possible_labels: Vec<Place>,
}

/// What the samples have against a mapping. A *place* is a header's name or a field's path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MappingFault {
    /// The originals are elsewhere, and these fields would name them.
    WrongFields(Vec<Correction>),
    /// The copies belong to other records, and nothing in the dead letters names those.
    WrongRecords,
    /// The copies belong to their records, but are not exact.
    InexactCopies,
    /// An envelope holds the key or the value, and this field would read it.
    Wrapped(Correction),
    /// A prefix in `strip` removes this header, which the producer wrote.
    StripsOwnHeader {
        header: String,
        /// Whether the prefix also covers headers that only dead letters have. Otherwise the
        /// producer's header may be what it is for.
        is_accident: bool,
    },
    /// This place names another topic than the mapping's constant.
    OtherTopic(String),
    /// This place names another group in some samples, and the queue's in others.
    OtherGroup(String),
    /// This place names other groups, and never the queue's.
    OnlyOtherGroups(String),
    /// This place names the group, and the mapping's owner is in no sample.
    OwnerElsewhere(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Correction {
    /// The path below `spec.custom`.
    pub field: String,
    /// As YAML. `None` if it would quote a record.
    pub value: Option<String>,
}

/// A report, and what it was made from.
pub struct PositionCheck {
    pub report: PositionReport,
    pub dlq_id: TopicId,
    pub spans: Vec<Span>,
    /// The dead letters that were read, including those of other groups.
    pub read: PartitionSets,
    pub at: Instant,
}

#[derive(Default)]
pub struct CheckSlot {
    /// The lock is held during a check, so that a preview and a reconcile do not both make one.
    pub turn: tokio::sync::Mutex<()>,
    pub last: Mutex<Option<Arc<PositionCheck>>>,
}

/// A changed mapping starts without samples.
#[derive(Clone, PartialEq, Eq, Hash)]
struct CheckKey {
    namespace: String,
    cluster_id: String,
    format: Format,
}

/// Clones share the checks.
#[derive(Clone, Default)]
pub struct PositionChecks {
    slots: IdleCache<CheckKey, Arc<CheckSlot>>,
    permits: IdleCache<Settings, Arc<Semaphore>>,
}

impl PositionChecks {
    pub fn slot(&self, queue: &super::Queue) -> Arc<CheckSlot> {
        self.slots
            .get_or_insert_with(CheckKey::new(queue), Arc::default)
    }

    pub fn last(&self, queue: &super::Queue) -> Option<Arc<PositionCheck>> {
        self.slots.get(&CheckKey::new(queue))?.last.lock().clone()
    }

    pub fn permits(&self, settings: &Settings) -> Arc<Semaphore> {
        self.permits
            .get_or_insert_with(settings.clone(), || Semaphore::new(MAX_CHECKS).into())
    }
}

impl CheckKey {
    fn new(queue: &super::Queue) -> Self {
        Self {
            namespace: queue.connector.namespace.clone(),
            cluster_id: queue.cluster_id.clone(),
            format: queue.format.declared(),
        }
    }
}
