//! The table of preview problems, with one row for each [`ProblemKind`].

use crate::{ExpiredLocks, Remedy, SpecField};
use FixedRemedy::{Choose, Exclude, Manual, Set};

/// What a problem affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemScope {
    /// Specific messages, so the others can be sent without them.
    Messages,
    /// The replay as a whole.
    Replay,
    /// Which messages are selected, so the problem concerns a dismissal too.
    Selection,
}

/// What a problem means for a user's replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemSeverity {
    /// The replay does not start, unless it skips the affected messages. The kind's rule only warns
    /// where it has no evidence of harm.
    Blocks,
    /// Like `Blocks`, but `spec.allow` overrides it.
    Guards,
    /// The replay starts anyway.
    Warns,
}

/// What a problem means for an automatic replay, whose warnings no person reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutomaticHandling {
    /// The messages are sent anyway.
    Sends,
    /// The affected messages wait for a later run, because the cause may pass. A problem with the
    /// whole replay affects all of them.
    Waits,
    /// The affected messages are parked until a user replays or dismisses them.
    Holds,
}

/// A remedy whose words and settings are the same in every preview.
#[derive(Clone, Copy)]
enum FixedRemedy {
    Manual(&'static str),
    Set(&'static str, SpecField, &'static str),
    /// The user chooses the field's value.
    Choose(&'static str, SpecField),
    /// Leaves the affected messages out of the selection.
    Exclude,
}

const ANOTHER_TARGET: FixedRemedy = Choose("choose another target", SpecField::TargetTopic);
const COULD_UNDO: &str = "a replay could undo a newer value or a deletion of <its key|their keys>";

struct ProblemRow {
    scope: ProblemScope,
    severity: ProblemSeverity,
    handling: AutomaticHandling,
    remedies: &'static [FixedRemedy],
    held: Option<&'static str>,
}

macro_rules! optional {
    () => {
        None
    };
    ($value:expr) => {
        Some($value)
    };
}

/// Declares [`ProblemKind`] from rows of this form:
///
/// ```text
/// Kind: scope, severity, automatic handling,
///     remedies: [the recommended one first],
///     held: "why automatic replay has parked <the message|the messages>";
/// ```
///
/// `remedies` and `held` are optional.
macro_rules! problems {
    ($(
        $(#[$doc:meta])*
        $kind:ident: $scope:ident, $severity:ident, $handling:ident
        $(, remedies: [$($remedy:expr),+ $(,)?])?
        $(, held: $held:expr)?;
    )+) => {
        /// A problem that this version's previews can find.
        ///
        /// A kind's name is the problem's `type` in a status. Holds store it too, so a renamed kind
        /// would no longer explain them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
        pub enum ProblemKind {
            $($(#[$doc])* $kind,)+
        }

        impl ProblemKind {
            pub const ALL: &[Self] = &[$(Self::$kind),+];

            fn row(self) -> ProblemRow {
                match self {
                    $(Self::$kind => ProblemRow {
                        scope: ProblemScope::$scope,
                        severity: ProblemSeverity::$severity,
                        handling: AutomaticHandling::$handling,
                        remedies: &[$($($remedy),+)?],
                        held: optional!($($held)?),
                    },)+
                }
            }
        }
    };
}

problems! {
    // Messages that cannot be sent.

    TargetMissing: Messages, Blocks, Holds,
        remedies: [Manual("create it"), ANOTHER_TARGET];
    NoCoordinates: Messages, Blocks, Holds,
        held: "the queue's mapping found no position in <its dead letter|their dead letters> at \
               the time. If the application writes one now, add it to the mapping. Preview and \
               replay <it|them> by hand";
    InternalTopic: Messages, Blocks, Holds,
        remedies: [Exclude];
    ReplayTopicUnusable: Messages, Blocks, Waits,
        remedies: [Set("use the source topic instead", SpecField::ToSource, "true")];
    NotCommitted: Messages, Blocks, Waits,
        remedies: [
            Manual(
                "wait for its next commit, or restart it if it has stopped, check that it has not \
                 processed <it|them> by then, and take a new preview",
            ),
            Exclude,
            Set(
                "send <it|them> anyway, if the group is past <it|them> and will not commit",
                SpecField::AllowUncommitted,
                "true",
            ),
        ];
    /// An ACL is missing on a source or a target.
    NotAuthorized: Messages, Blocks, Waits;
    PayloadUnavailable: Messages, Blocks, Holds,
        remedies: [Exclude];
    InexactCopy: Messages, Blocks, Holds,
        held: "only the application's <copy is|copies are> left, which may differ from the \
               original";
    EncryptedForSource: Messages, Blocks, Waits;
    EditFailed: Messages, Blocks, Holds;
    /// An earlier replay was to send the messages with another edit, or has sent them with one.
    EditMismatch: Messages, Blocks, Holds,
        remedies: [Exclude];
    TooLarge: Messages, Blocks, Holds,
        held: "<it is|they are> too large to send. A preview names the limit";
    KeyRequired: Messages, Blocks, Holds,
        remedies: [ANOTHER_TARGET, Exclude];
    SourceRecreated: Messages, Blocks, Holds,
        remedies: [Exclude];
    // `trustSources` overrides this too, but it is not offered, because other positions are known
    // to be wrong.
    PositionsDisputed: Messages, Blocks, Holds,
        remedies: [
            Manual(
                "correct the queue as its condition Verified says. If that names no field, look \
                 at the <copy|copies>, and produce the <message|messages> again yourself",
            ),
            Exclude,
        ],
        held: "the queue's mapping does not fit <its dead letter|their dead letters>. A change to \
               the queue's spec checks <it|them> again";
    PositionsSuspect: Messages, Blocks, Holds,
        held: "<its dead letter|their dead letters> may name the wrong record. Send <it|them> \
               only if the preview lists what really failed";
    UnknownSource: Messages, Blocks, Holds;

    // Messages that a user may send, but an automatic replay does not.

    NewerRecordSameKey: Messages, Guards, Holds,
        held: COULD_UNDO;
    Superseded: Messages, Warns, Holds,
        held: COULD_UNDO;
    LedgerWasLost: Messages, Guards, Holds,
        held: "<it|they> failed before the ledger was lost, and may have been handled already";
    /// `status.preview.received` has the details.
    ReceivedSince: Messages, Warns, Holds;
    PredatesQueue: Messages, Guards, Holds,
        held: "<it|they> failed before the queue was declared, and may have been handled already";
    /// The source has a later copy of a message from before the queue, or `skipRepublished` has
    /// found one.
    Republished: Messages, Guards, Holds;
    Reopened: Messages, Warns, Holds,
        remedies: [Exclude],
        held: "<it was|they were> dismissed and reopened, and may have been handled already";
    EditUnfinished: Messages, Guards, Holds,
        remedies: [Manual("to keep the edit, continue that replay instead"), Exclude],
        held: "a replay was to send <it|them> with an edit";
    HeadersLost: Messages, Guards, Holds,
        held: "<it|they> would be sent without <its|their> headers";
    OriginalNotFound: Messages, Warns, Holds;
    PositionsDiffer: Messages, Warns, Holds;
    Tombstones: Messages, Guards, Holds,
        remedies: [Manual("have the producer send <it|them> again"), Exclude];
    AbortedOriginal: Messages, Guards, Holds,
        held: "<its|their> transaction was aborted";
    NoLiveConsumers: Messages, Warns, Waits;
    KeyOrder: Messages, Warns, Waits;

    // Mistakes in what a user has typed.

    /// An offset or a source address of the selection matches no dead letter.
    ExclusionUnused: Selection, Blocks, Waits;
    /// A filter reads a path that nothing has, or compares it with a value of another kind.
    FilterSuspect: Selection, Guards, Waits;
    /// The edit may not do what was meant. That blocks only if the messages show a slip.
    EditSuspect: Replay, Guards, Waits;

    // Problems that stop any replay.

    /// Automatic replay starts no run during a pause, so this concerns only users.
    Paused: Replay, Guards, Waits,
        remedies: [Manual("ask whoever paused the queue to resume it")];
    TargetIsDeadLetterTopic: Replay, Blocks, Waits,
        remedies: [ANOTHER_TARGET];
    OtherReaders: Replay, Blocks, Waits;
    /// An ACL is missing on the ledger, a dead-letter topic or a retry topic.
    TrackingNotAuthorized: Replay, Blocks, Waits;
    DeadLettersWouldBeLost: Replay, Blocks, Waits;
    GroupNotInitialized: Replay, Blocks, Waits;
    NoSettlingGroup: Replay, Blocks, Waits;
    /// The queue lacks a retry topic, or takes one for its dead-letter topic.
    RetryTopicMismatch: Replay, Blocks, Waits;
    ClusterNotReady: Replay, Blocks, Waits;
    NotFenceable: Replay, Blocks, Waits;
    OriginalTimestamps: Replay, Blocks, Waits;
    /// Not every message could be checked for a newer record or a later copy.
    SearchIncomplete: Replay, Guards, Waits;
    /// The registry did not say whether the messages are encrypted. Its outage must not let a
    /// replay send what it would otherwise refuse.
    RegistryUnavailable: Replay, Guards, Waits;

    // A warning that stops an automatic replay.

    SameOriginal: Replay, Warns, Waits;

    // Warnings of what Redrive cannot know.

    HiddenReaders: Replay, Warns, Sends;
    PositionsUnverified: Replay, Warns, Sends;
    HeldBack: Replay, Warns, Sends;
    ReturnsUnrecognized: Replay, Warns, Sends;
    SubjectMissing: Replay, Warns, Sends;
    // A lag or a crashed consumer gives the same times, and those messages need their retry.
    LocksExpired: Replay, Warns, Sends,
        remedies: [Manual(ExpiredLocks::REMEDY)];

    // An automatic replay resends only what has returned, once, and to the partition that it came
    // from.

    AlreadyReplayed: Replay, Warns, Sends;
    PartitionsDiffer: Replay, Warns, Sends;
}

impl ProblemKind {
    /// Returns the kind with this name, or `None` if only another version knows it.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Returns the kinds that `spec.allow` may list.
    pub fn allowable() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|kind| kind.is_allowable())
    }

    pub fn is_allowable(self) -> bool {
        self.severity() == ProblemSeverity::Guards
    }

    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn scope(self) -> ProblemScope {
        self.row().scope
    }

    pub fn severity(self) -> ProblemSeverity {
        self.row().severity
    }

    pub fn automatic_handling(self) -> AutomaticHandling {
        self.row().handling
    }

    /// Says why automatic replay has parked messages, in the markup of
    /// [`pluralize`](crate::text::pluralize).
    pub fn held_because(self) -> Option<&'static str> {
        self.row().held
    }

    /// Returns the remedies that the kind always has, the recommended one first. `exclusion` builds
    /// the one that leaves the affected messages out.
    pub fn remedies(self, exclusion: impl Fn() -> Remedy) -> Vec<Remedy> {
        let to_remedy = |remedy: &FixedRemedy| match *remedy {
            Manual(description) => Remedy::manual(description),
            Set(description, field, value) => Remedy::set(description, [field.to(value)]),
            Choose(description, field) => Remedy::set(description, [field.to_choose()]),
            Exclude => exclusion(),
        };
        self.row().remedies.iter().map(to_remedy).collect()
    }
}
