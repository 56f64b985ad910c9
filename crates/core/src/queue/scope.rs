//! The inputs of a scan.

use crate::api::SourceStatus;
use crate::error::ScanError;
use crate::format::Format;
use crate::kafka::admin::Admin;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::settings::Settings;
use crate::kafka::share_groups::ShareOffsets;
use crate::memory::ClusterMemory;
use crate::payload::schemas::Payloads;
use crate::queue::Queue;
use crate::queue::routing::Routing;
use crate::queue::settlement::SettlementRule;
use crate::time::Millis;
use redrive_payload::Masks;

/// The queue to scan, and how to interpret its dead letters.
pub struct Scope<'a> {
    pub admin: &'a Admin,
    pub settings: &'a Settings,
    pub dead_letter_topic: &'a str,
    pub group: &'a str,
    pub format: &'a Format,
    pub settlement: &'a SettlementRule,
    /// The group's committed offsets, if the scan is to find the messages that it has not passed.
    pub committed: Option<&'a ShareOffsets>,
    /// Failures before this time count as passed, whatever those offsets say.
    pub passed_before: Option<Millis>,
    pub payloads: &'a Payloads,
    /// What filters and results must not see.
    pub masks: &'a Masks,
    pub memory: ClusterMemory,
    /// The recorded IDs of the source topics.
    pub sources: &'a [SourceStatus],
    /// When those IDs were last seen to be current, if that is known.
    pub sources_checked_at: Option<Millis>,
    /// When the queue was created.
    pub declared_at: Option<Millis>,
    /// The source topics that the user declares were not recreated.
    pub trusted_sources: &'a [String],
    /// Set if the scan is for a replay, so that records are checked against their target.
    pub send: Option<SendOptions<'a>>,
    pub skipped: PreviewSkips,
}

/// How a replay would send the selected messages.
#[derive(Clone, Copy)]
pub struct SendOptions<'a> {
    /// `<namespace>/<name>` of the DLQReplay.
    pub replay: &'a str,
    pub routing: Routing<'a>,
    /// The topic whose earlier replays count, if the messages are copied for another group.
    /// Otherwise the open ones are selected.
    pub copies_to: Option<&'a str>,
    pub forwards_error_headers: bool,
}

/// Dead letters that a preview skipped for a reason that may no longer be visible. Its replay must
/// skip them too, or it would select more than the preview showed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PreviewSkips {
    /// The dead letters that another replay was about to send. It may have turned out not to send
    /// them.
    pub in_doubt: PartitionSets,
    /// The dead letters that have no message, which cannot be seen once retention has passed their
    /// source offset.
    pub phantoms: PartitionSets,
}

impl<'a> Scope<'a> {
    /// A scope for reading the queue without sending anything.
    pub fn new(queue: &'a Queue) -> Self {
        Self {
            admin: &queue.admin,
            settings: &queue.settings,
            dead_letter_topic: &queue.dead_letter_topic,
            group: &queue.group,
            format: &queue.format,
            settlement: &queue.settlement,
            committed: None,
            passed_before: None,
            payloads: &queue.payloads,
            masks: &queue.masks,
            memory: queue.memory(),
            sources: &queue.sources,
            sources_checked_at: queue.sources_checked_at,
            declared_at: queue.declared_at,
            trusted_sources: &[],
            send: None,
            skipped: PreviewSkips::default(),
        }
    }

    /// Reads the group's position in each of its partitions.
    pub async fn group_offsets(&self) -> Result<ShareOffsets, ScanError> {
        Ok(self.settlement.offsets(self.admin, self.group).await?)
    }

    /// See [`SendOptions::copies_to`].
    pub fn copies_to(&self) -> Option<&'a str> {
        self.send?.copies_to
    }

    pub fn routing(&self) -> Routing<'a> {
        self.send.map(|send| send.routing).unwrap_or_default()
    }
}
