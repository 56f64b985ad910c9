// @generated from the public items of `redrive-api` at c4cc839. This file is a fixture: never edit it, not even to
// follow a rename. If it stops compiling, restore the old name as a `#[deprecated]` alias.

//! A program written against the released `redrive-api` still compiles, and reasons keep their names.

#![allow(deprecated, unused_imports, clippy::all)]

use redrive_api::*;
use std::collections::BTreeMap;

macro_rules! fields {
    ($type:ty { $($field:ident: $field_type:ty),* }) => { $(let _ = |v: $type| { let _: $field_type = v.$field; };)* };
}

macro_rules! variants {
    ($type:ident: $($variant:ident)*) => { $(assert!(matches!($type::$variant, $type::$variant));)* };
}

macro_rules! displayed_variants {
    ($type:ident: $($variant:ident)*) => {
        variants!($type: $($variant)*);
        $(assert_eq!($type::$variant.to_string(), stringify!($variant));)*
    };
}

#[test]
fn root_items_exist() {
    use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
    use redrive_api::{ACCEPT_CLUSTER, ACCEPT_LEDGER, AS_CLI, Action, AlreadyReplayed, Backlog, BindingSecret, Bounds,
        BreakdownRow, BrokerStatus, CLIPPED_MESSAGE, CaSecret, Canary, Cause, ClientSecret, Condition, CreatePolicy,
        DLQQuery, DLQReplay, DLQReplaySpec, DLQReplayStatus, DeletionPolicy, DlqReason, DlqRef, ErrorHeaders, GroupType,
        HeaderMatch, KEPT_PREVIEW_ROWS, KEPT_RETURNED, KEPT_STEPS, Kafka, KeyEncoding, KeyHash, ORPHAN, Oauth,
        OnInterruption, OnUnsendable, Owner, PartitionRanges, Partitioning, Payload, Period, Preview, PreviewTarget,
        PrintCrdError, Problem, ProblemType, Progress, Provisioner, REPLAY_REQUESTED_BY, RecordTime, Returned,
        SampleMessage, Sasl, SaslMechanism, SaslSecret, Selection, ShareGroupDLQ, ShareGroupDLQSpec,
        ShareGroupDLQStatus, SourceStatus, Step, StepVerdict, Strategy, StrimziCluster, Target, TargetGroup, Time, Tls,
        TopicOrigin, TopicSpec, TopicStatus, TrendPoint, Watch, clip, crd_files, crds, crds_yaml, reference};
    assert_eq!(ACCEPT_CLUSTER, "redrive.dev/accept-cluster");
    assert_eq!(ACCEPT_LEDGER, "redrive.dev/accept-ledger");
    assert_eq!(ORPHAN, "redrive.dev/orphan");
    assert_eq!(AS_CLI, "--field-manager=redrive-cli");
    assert_eq!(REPLAY_REQUESTED_BY, "redrive.dev/replay-requested-by");
    let _: usize = CLIPPED_MESSAGE;
    let _: fn(&str, usize) -> String = clip;
    let _: fn() -> Vec<CustomResourceDefinition> = crds;
    let _: fn() -> Result<String, PrintCrdError> = crds_yaml;
    let _: fn() -> Result<Vec<(String, String)>, PrintCrdError> = crd_files;
    let _ = |v: PrintCrdError| matches!(v, PrintCrdError::WriteJson(_));
    let _ = |v: PrintCrdError| matches!(v, PrintCrdError::WriteYaml(_));
    let _: fn() -> String = reference;
}

#[test]
fn conditions_items_exist() {
    use redrive_api::conditions::{COMPLETE, ConditionStatus, DEGRADED, FAILED, FINISHED, GROUP_CONFIGURED, INTERRUPTED,
        LONGEST_MESSAGE, PREVIEWED, READY, RECONCILING, STALLED, SUCCEEDED, SUPPORTED, SUSPENDED, TOPIC_READY, find,
        is_true, remove, set};
    assert_eq!(SUPPORTED, "Supported");
    assert_eq!(TOPIC_READY, "TopicReady");
    assert_eq!(GROUP_CONFIGURED, "GroupConfigured");
    assert_eq!(READY, "Ready");
    assert_eq!(DEGRADED, "Degraded");
    assert_eq!(PREVIEWED, "Previewed");
    assert_eq!(SUCCEEDED, "Succeeded");
    assert_eq!(COMPLETE, "Complete");
    assert_eq!(FAILED, "Failed");
    assert_eq!(FINISHED, "Finished");
    assert_eq!(INTERRUPTED, "Interrupted");
    assert_eq!(SUSPENDED, "Suspended");
    assert_eq!(RECONCILING, "Reconciling");
    assert_eq!(STALLED, "Stalled");
    let _: usize = LONGEST_MESSAGE;
    let _: fn(&mut Vec<Condition>, &str, ConditionStatus, String, &str, Option<i64>, &Time) = set;
    let _: fn(&mut Vec<Condition>, &str) = remove;
    let _: for<'a> fn(&'a [Condition], &str) -> Option<&'a Condition> = find;
    let _: fn(&[Condition], &str) -> bool = is_true;
    displayed_variants!(ConditionStatus: True False Unknown);
    let _: fn(ConditionStatus) -> &'static str = ConditionStatus::as_str;
}

#[test]
fn outcome_items_exist() {
    use redrive_api::conditions::ConditionStatus;
    use redrive_api::outcome::{Derived, Reason, Stage, UnknownReason, conditions_for, is_newer, is_over, reason_of,
        set};
    let _: fn(Reason) -> [Derived; 8] = conditions_for;
    let _: fn(&mut Vec<Condition>, Reason, &str, Option<i64>, &Time) = set;
    let _: fn(&[Condition]) -> Option<Reason> = reason_of;
    let _: fn(&[Condition]) -> bool = is_newer;
    let _: fn(&[Condition]) -> bool = is_over;
    fields!(Derived { type_: &'static str, status: ConditionStatus, reason: String });
    displayed_variants!(Reason: Previewing WaitingForDLQ WaitingForReplay Sending Settling Dismissing DLQNotReady
        KafkaUnreachable Recovering AwaitingReplay Suspended AllSettled SentWithoutCheck NothingSelected Dismissed
        AlreadyReplayed Cancelled MessagesReturned NoneSettled Unsettled SettledLate Expired Interrupted Blocked
        TokenUnknown SelectionChanged TargetChanged DLQGone LedgerLost Failed);
    variants!(Stage: Working Resting Succeeded Cancelled Failed);
    let _: &[Reason] = &Reason::ALL;
    let _: fn(Reason) -> Stage = Reason::stage;
    let _: fn(Reason) -> bool = Reason::is_final;
}

#[test]
fn dlq_query_items_exist() {
    use redrive_api::dlq_query::{Activity, ActivityAnswer, ActivityEnd, ActivityQuestion, AnswerKey, AskError, Asking,
        Attempt, Bucket, Content, DEFAULT_LIMIT, DLQQuery, DLQQuerySpec, DLQQueryStatus, Group, GroupsAnswer,
        GroupsQuestion, LARGEST_ANSWER, LARGEST_LIMIT, Message, MessageAnswer, MessageHeader, MessageQuestion,
        MessageState, MessagesAnswer, MessagesQuestion, Order, Origin, Place, QueryReason, Question, Recipient,
        SealError, SentAnswer, SentMessages, SentQuestion, Uncertain};
    fields!(MessagesAnswer { messages: Vec<Message>, unsearchable: u64, uncertain: Option<Uncertain> });
    fields!(Uncertain { count: u64, offsets: Vec<PartitionRanges>, offsets_complete: bool });
    fields!(Message { partition: i32, offset: i64, dead_lettered_at: Time, source: Place, cause: Cause, error: String,
        deliveries: Option<i32>, returns: u32, state: MessageState, origin: Origin, key: Option<Content>, value:
        Option<Content> });
    fields!(Place { topic: String, partition: i32, offset: i64 });
    fields!(MessageAnswer { message: Message, produced_at: Option<Time>, headers: Vec<MessageHeader>, attempts:
        Vec<Attempt> });
    fields!(MessageHeader { name: String, value: Option<Content> });
    fields!(Attempt { replay: String, by: Option<String>, reason: Option<String>, at: Time, target: Option<Place>,
        came_back: bool, cut_off: bool });
    fields!(GroupsAnswer { messages: u64, groups: Vec<Group>, buckets: Vec<Bucket>, unsearchable: u64, uncertain:
        Option<Uncertain> });
    fields!(Group { cause: Cause, error: String, source_topic: String, count: u64, returned: u64, deliveries:
        Option<i32>, first: Time, last: Time });
    fields!(Bucket { from: Time, count: u64 });
    fields!(ActivityAnswer { replays: Vec<Activity> });
    fields!(Activity { namespace: String, name: String, uid: String, action: redrive_api::Action, by: Option<String>,
        reason: Option<String>, started_at: Time, targets: Vec<String>, selected: u64, sent: u64, dismissed: u64,
        offsets: Vec<PartitionRanges>, offsets_complete: bool, end: Option<ActivityEnd> });
    fields!(ActivityEnd { at: Time, reason: String, message: String, counts: BTreeMap<String, u64> });
    fields!(SentAnswer { sent: Vec<SentMessages>, unsent: Vec<PartitionRanges>, uncertain: Vec<PartitionRanges> });
    fields!(SentMessages { partition: i32, ranges: String, target_topic: String, target_partition: i32, target_ranges:
        String });
    variants!(MessageState: Open Replayed Dismissed Uncertain);
    variants!(Origin: Source Copy Gone Forbidden);
    let _ = MessageAnswer::contents;
    let _: fn(&mut GroupsAnswer, Group) = GroupsAnswer::add_group;
    let _: fn(&mut GroupsAnswer, Bucket) = GroupsAnswer::add_bucket;
    fields!(Asking<MessagesQuestion> { answer: Option<MessagesAnswer>, cursor: Option<String>, scanned: i64, remaining:
        i64 });
    let _ = |v: AskError| matches!(v, AskError::Refused { reason: _, message: _ });
    let _ = |v: AskError| matches!(v, AskError::Open(_));
    let _ = |v: AskError| matches!(v, AskError::Read(_));
    variants!(AskError: Unanswered);
    let _: fn(String, MessagesQuestion) -> Asking<MessagesQuestion> = Asking::<MessagesQuestion>::new;
    let _: fn(&Asking<MessagesQuestion>) -> Option<DLQQuery> = Asking::<MessagesQuestion>::next_query;
    let _: fn(&mut Asking<MessagesQuestion>, &DLQQuery) -> Result<(), AskError> = Asking::<MessagesQuestion>::take;
    fields!(Content { bytes: Vec<u8>, size: usize });
    let _: fn(&[u8], usize) -> Content = Content::excerpt;
    let _: fn(&Content) -> Option<&str> = Content::text;
    let _: fn(&Content) -> bool = Content::is_cut;
    let _ = |v: DLQQuery| { let DLQQuery { metadata: _, spec, status } = v; let _: (DLQQuerySpec,
        Option<DLQQueryStatus>) = (spec, status); };
    let _: fn(&str, DLQQuerySpec) -> DLQQuery = DLQQuery::new;
    fields!(DLQQuerySpec { dlq_ref: DlqRef, messages: Option<MessagesQuestion>, message: Option<MessageQuestion>,
        groups: Option<GroupsQuestion>, activity: Option<ActivityQuestion>, sent: Option<SentQuestion>, answer_to:
        Option<String> });
    let _: i32 = DEFAULT_LIMIT;
    let _: i32 = LARGEST_LIMIT;
    fields!(MessagesQuestion { selection: Option<Selection>, contains: Option<String>, returned_from: Option<String>,
        order: Order, limit: Option<i32>, max_value_bytes: Option<i32>, cursor: Option<String> });
    fields!(MessageQuestion { partition: i32, offset: i64, cursor: Option<String> });
    fields!(GroupsQuestion { selection: Option<Selection>, bucket_seconds: Option<i32>, cursor: Option<String> });
    fields!(ActivityQuestion { limit: Option<i32>, cursor: Option<String> });
    fields!(SentQuestion { replay: String, cursor: Option<String> });
    variants!(Order: Newest Oldest);
    let _ = |v: SealError| matches!(v, SealError::Decode(_));
    let _ = |v: SealError| matches!(v, SealError::UseKey(_));
    let _ = |v: SealError| matches!(v, SealError::Compress(_));
    let _: fn() -> AnswerKey = AnswerKey::generate;
    let _: fn(&AnswerKey) -> String = AnswerKey::public;
    let _: fn(&AnswerKey, &str) -> Result<Vec<u8>, SealError> = AnswerKey::open;
    let _: fn(&str) -> Result<Recipient, SealError> = Recipient::new;
    let _: fn(&Recipient, &[u8]) -> Result<String, SealError> = Recipient::seal;
    let _: usize = LARGEST_ANSWER;
    fields!(DLQQueryStatus { observed_generation: i64, conditions: Vec<Condition>, answer: Option<String>, cursor:
        Option<String>, scanned: Option<i64>, remaining: Option<i64> });
    displayed_variants!(QueryReason: Answered Waiting Throttled InvalidQuery DLQNotFound DLQNotReady MessageNotFound
        ReplayNotFound ReadFailed AnswerTooLarge Expired);
    let _: fn(&DLQQuery) -> Option<&Condition> = DLQQuery::state;
    let _: fn(&DLQQuery) -> bool = DLQQuery::is_over;
    let _: fn(MessagesQuestion, &mut DLQQuerySpec) = Question::put;
    let _: fn(MessagesQuestion, &MessagesAnswer, String) -> Option<MessagesQuestion> = Question::rest;
    let _: fn(&mut <MessagesQuestion as Question>::Answer, MessagesAnswer) = <MessagesQuestion as Question>::join;
    let _: fn(MessageQuestion, &mut DLQQuerySpec) = Question::put;
    let _: fn(MessageQuestion, &MessageAnswer, String) -> Option<MessageQuestion> = Question::rest;
    let _: fn(&mut <MessageQuestion as Question>::Answer, MessageAnswer) = <MessageQuestion as Question>::join;
    let _: fn(GroupsQuestion, &mut DLQQuerySpec) = Question::put;
    let _: fn(GroupsQuestion, &GroupsAnswer, String) -> Option<GroupsQuestion> = Question::rest;
    let _: fn(&mut <GroupsQuestion as Question>::Answer, GroupsAnswer) = <GroupsQuestion as Question>::join;
    let _: fn(ActivityQuestion, &mut DLQQuerySpec) = Question::put;
    let _: fn(ActivityQuestion, &ActivityAnswer, String) -> Option<ActivityQuestion> = Question::rest;
    let _: fn(&mut <ActivityQuestion as Question>::Answer, ActivityAnswer) = <ActivityQuestion as Question>::join;
    let _: fn(SentQuestion, &mut DLQQuerySpec) = Question::put;
    let _: fn(SentQuestion, &SentAnswer, String) -> Option<SentQuestion> = Question::rest;
    let _: fn(&mut <SentQuestion as Question>::Answer, SentAnswer) = <SentQuestion as Question>::join;
}

#[test]
fn dlq_replay_items_exist() {
    use redrive_api::dlq_replay::{Action, AlreadyReplayed, Bounds, BreakdownRow, Canary, Cause, DLQReplay,
        DLQReplaySpec, DLQReplayStatus, DlqRef, ErrorHeaders, GroupType, HeaderMatch, KEPT_PREVIEW_ROWS, KEPT_RETURNED,
        KEPT_STEPS, KeyEncoding, KeyHash, OnInterruption, OnUnsendable, Owner, PartitionRanges, Partitioning, Payload,
        Period, Preview, PreviewTarget, Problem, ProblemType, Progress, RecordTime, Returned, SampleMessage, Selection,
        Step, StepVerdict, Strategy, Target, TargetGroup, Watch};
    let _ = |v: DLQReplay| { let DLQReplay { metadata: _, spec, status } = v; let _: (DLQReplaySpec,
        Option<DLQReplayStatus>) = (spec, status); };
    let _: fn(&str, DLQReplaySpec) -> DLQReplay = DLQReplay::new;
    fields!(DLQReplaySpec { dlq_ref: DlqRef, action: Action, preview_token: Option<String>, reason: Option<String>,
        selection: Option<Selection>, target: Option<Target>, allow_other_readers: Vec<String>, trust_sources:
        Vec<String>, strategy: Strategy, canary: Canary, messages_per_second: i32, on_unsendable: OnUnsendable,
        on_interruption: OnInterruption, suspend: bool, cancel: bool, ttl_seconds_after_finished: Option<i32> });
    fields!(DlqRef { name: String });
    fields!(Target { topic: Option<String>, partitioning: Partitioning, key_hash: Option<KeyHash>, timestamp:
        Option<RecordTime>, error_headers: Option<ErrorHeaders>, group_id: Option<String> });
    fields!(Canary { initial_step_size: i32, max_step_size: i32, step_timeout_seconds: i32, consumer_wait_seconds:
        Option<i32> });
    variants!(Action: Preview Replay Dismiss);
    variants!(Partitioning: Source Key);
    variants!(KeyHash: Murmur2 Crc32 Fnv1a);
    variants!(RecordTime: Now Original);
    variants!(ErrorHeaders: Drop Keep);
    variants!(Strategy: Canary AllAtOnce);
    variants!(OnUnsendable: Fail Skip);
    variants!(OnInterruption: Stop Resume);
    let _: fn(&DLQReplay) -> bool = DLQReplay::is_under_way;
    let _: fn(String) -> DLQReplaySpec = DLQReplaySpec::preview_of;
    let _: fn(&Target) -> bool = Target::keeps_error_headers;
    let _: fn(&Target) -> bool = Target::keeps_time;
    let _: fn(&Target) -> Option<&str> = Target::settling_group;
    let _: usize = KEPT_PREVIEW_ROWS;
    fields!(Preview { token: String, taken_at: Time, evaluation_time: Time, quotes: Option<String>, ledger_as_of:
        Option<Time>, bounds: Vec<Bounds>, summary: String, selection: Option<String>, destination: Option<String>,
        messages: i64, entries: i64, problems: Vec<Problem>, targets: Vec<PreviewTarget>, breakdown: Vec<BreakdownRow>,
        already_replayed: Option<AlreadyReplayed>, payload: Option<Payload>, sample: Vec<SampleMessage> });
    fields!(Bounds { partition: i32, from: i64, until: i64 });
    fields!(PreviewTarget { topic: String, exists: bool, authorized: bool, messages: i64, live_consumers: i32, groups:
        Vec<TargetGroup> });
    fields!(TargetGroup { group_id: String, type_: GroupType, members: i32, will_receive: bool });
    fields!(BreakdownRow { source_topic: String, cause: Cause, hour: Time, count: i64 });
    fields!(AlreadyReplayed { messages: i64, last_time: Option<Time>, last_replay: Option<String> });
    fields!(Payload { original: i64, copy_only: i64, unavailable: i64 });
    fields!(SampleMessage { partition: i32, offset: i64, source: Option<String>, target: String, cause: Cause, message:
        String, deliveries: Option<i32>, attempt: i32, dead_lettered_at: Time, replayed_at: Option<Time> });
    variants!(GroupType: Share Consumer Classic Streams Other);
    fields!(Problem { type_: ProblemType, blocking: bool, messages: i64, message: String });
    displayed_variants!(ProblemType: TargetMissing NotAuthorized PayloadUnavailable TooLarge KeyRequired OtherReaders
        DeadLettersWouldBeLost GroupNotInitialised NotFenceable SourceRecreated UnknownSource NoSettlingGroup
        TargetIsDeadLetterTopic NoLiveConsumers AlreadyReplayed HeadersLost PayloadExpiresSoon DuplicateEntries
        StepTimeoutShort PartitionsDiffer TimestampsImplausible NewerRecordSameKey AbortedOriginal Superseded
        KeyHashDiffers OriginalTimestamps ClusterNotReady ConsumerMayStall ExclusionUnused);
    let _: fn(ProblemType, i64, String) -> Problem = Problem::new;
    let _: &[ProblemType] = &ProblemType::ALL;
    let _: fn(ProblemType) -> bool = ProblemType::blocks;
    fields!(Selection { offsets: Vec<PartitionRanges>, exclude_offsets: Vec<PartitionRanges>, causes: Vec<Cause>,
        payload_contains: Option<String>, error_contains: Option<String>, message_contains: Option<String>,
        min_deliveries: Option<i32>, max_attempts: Option<i32>, source_topics: Vec<String>, source_partitions: Vec<i32>,
        dead_lettered: Option<Period>, keys: Vec<String>, key_encoding: Option<KeyEncoding>, headers: Vec<HeaderMatch>,
        include_replayed: bool, limit: Option<i32> });
    fields!(PartitionRanges { partition: i32, ranges: String });
    fields!(Period { from: Option<Time>, until: Option<Time> });
    fields!(HeaderMatch { name: String, value: String });
    variants!(KeyEncoding: Text Hex Base64);
    displayed_variants!(Cause: Rejected DeliveryLimit Other);
    let _: usize = KEPT_STEPS;
    let _: usize = KEPT_RETURNED;
    fields!(DLQReplayStatus { observed_generation: Option<i64>, conditions: Vec<Condition>, start_time: Option<Time>,
        completion_time: Option<Time>, owner: Option<Owner>, preview: Option<Preview>, progress: Option<Progress>, step:
        Option<Step>, steps: Vec<Step>, sent: Vec<PartitionRanges>, sent_truncated: Option<bool>, uncertain:
        Vec<PartitionRanges>, in_doubt: Vec<PartitionRanges>, returned: Vec<Returned>, unsettled: Vec<PartitionRanges>,
        expired: Vec<PartitionRanges>, watch: Option<Watch> });
    fields!(Watch { active: bool, stopped_because: String, doubt: Option<String>, group_was_empty: bool });
    fields!(Owner { identity: String, since: Time });
    fields!(Progress { selected: i64, sent: i64, uncertain: i64, settled: i64, unsettled: Option<i64>, expired: i64,
        returned: i64, skipped: i64, in_doubt: i64, dismissed: Option<i64>, remaining: i64 });
    fields!(Step { number: i32, size: i64, sent: i64, settled: i64, returned: i64, started_at: Option<Time>, deadline:
        Option<Time>, verdict: Option<StepVerdict> });
    fields!(Returned { partition: i32, offset: i64, dead_letter_partition: i32, dead_letter_offset: i64, in_same_queue:
        Option<bool>, cause: Cause, message: String, deliveries: Option<i32> });
    variants!(StepVerdict: Settled PartlySettled Returned NoneSettled Cancelled Interrupted Expired Unchecked Stopped);
}

#[test]
fn share_group_dlq_items_exist() {
    use redrive_api::share_group_dlq::{Backlog, BindingSecret, BrokerStatus, CaSecret, ClientSecret, CreatePolicy,
        DeletionPolicy, DlqReason, Kafka, Oauth, Provisioner, Sasl, SaslMechanism, SaslSecret, ShareGroupDLQ,
        ShareGroupDLQSpec, ShareGroupDLQStatus, SourceStatus, StrimziCluster, Tls, TopicOrigin, TopicSpec, TopicStatus,
        TrendPoint};
    fields!(Kafka { bootstrap_servers: Option<String>, strimzi_cluster: Option<StrimziCluster>, binding_secret:
        Option<BindingSecret>, tls: Option<Tls>, sasl: Option<Sasl> });
    fields!(StrimziCluster { name: String, namespace: Option<String>, listener: Option<String> });
    fields!(BindingSecret { name: String });
    fields!(Tls { ca_secret: Option<CaSecret>, client_secret: Option<ClientSecret> });
    fields!(CaSecret { name: String, key: Option<String> });
    fields!(ClientSecret { name: String, cert_key: String, key_key: String });
    fields!(Sasl { mechanism: SaslMechanism, secret: SaslSecret, oauth: Option<Oauth> });
    fields!(Oauth { token_endpoint: String, scope: Option<String>, audience: Option<String>, ca_secret: Option<CaSecret>
        });
    fields!(SaslSecret { name: String, username_key: String, password_key: String });
    variants!(SaslMechanism: ScramSha512 ScramSha256 Plain OauthBearer);
    let _ = |v: ShareGroupDLQ| { let ShareGroupDLQ { metadata: _, spec, status } = v; let _: (ShareGroupDLQSpec,
        Option<ShareGroupDLQStatus>) = (spec, status); };
    let _: fn(&str, ShareGroupDLQSpec) -> ShareGroupDLQ = ShareGroupDLQ::new;
    fields!(ShareGroupDLQSpec { kafka: Kafka, group_id: String, topic: TopicSpec, copy_records: bool, group_config:
        BTreeMap<String, String>, deletion_policy: DeletionPolicy, suspend: bool });
    fields!(TopicSpec { name: Option<String>, create: CreatePolicy, adopt: bool, provisioner: Provisioner, partitions:
        Option<i32>, replication_factor: Option<i32>, config: BTreeMap<String, String> });
    variants!(CreatePolicy: FollowBroker Always Never);
    variants!(Provisioner: Admin KafkaTopic);
    variants!(DeletionPolicy: Retain Delete);
    let _: fn(&ShareGroupDLQ) -> &[Condition] = ShareGroupDLQ::conditions;
    let _: fn(&ShareGroupDLQ) -> Option<&str> = ShareGroupDLQ::retained_by;
    let _: fn(&ShareGroupDLQ, ShareGroupDLQStatus) -> ShareGroupDLQ = ShareGroupDLQ::with_status;
    displayed_variants!(DlqReason: Supported ShareVersionTooLow KafkaUnreachable KafkaAuthFailed KafkaRefused
        SecretMissing SecretInvalid ApiServerUnavailable ClusterChanged Created Exists Creating Changing PrefixMismatch
        InvalidTopicName CreationNotAllowed TopicMissing NotEnabledForGroups AdoptionNotAllowed NotAuthorized
        PartitionDecreaseNotSupported ReplicationFactorDiffers CompactedTopic MessageSizeTooSmall SameAsSource
        TopicOperatorSilent TopicOperatorRefused Enforced DriftCorrected InvalidConfig WaitingForTopic NotAShareGroup
        Ready ResourceConflict DeletionBlocked Suspended NotSuspended MessageSizeBelowSource RetentionBelowSource
        UnderReplicated BrokersNotAuthorized BrokerRightsUnclear GroupNotSeen InternalTopicMissing LedgerUnavailable
        CredentialsInClearText PrefixDiffersBetweenBrokers DeadLetterCycle SharedTopic BacklogExpiresSoon LedgerLost
        NoWarnings Progressing UpToDate NotStalled);
    let _: &[DlqReason] = &DlqReason::GRAVE;
    let _: &[DlqReason] = &DlqReason::LOSING;
    fields!(ShareGroupDLQStatus { observed_generation: Option<i64>, conditions: Vec<Condition>, broker:
        Option<BrokerStatus>, topic: Option<TopicStatus>, backlog: Option<Backlog>, sources: Vec<SourceStatus>,
        group_configs: Vec<String>, retained_by: Option<String> });
    fields!(BrokerStatus { cluster_id: Option<String>, share_version: Option<i32>, topic_name_prefix: Option<String>,
        auto_create_topics: Option<bool>, ledger_topic_id: Option<String>, groups_without_dlq: Vec<String> });
    fields!(TopicStatus { name: String, id: Option<String>, partitions: Option<i32>, replication_factor: Option<i32>,
        origin: Option<TopicOrigin>, configs: Vec<String> });
    fields!(SourceStatus { topic: String, id: String, since: Time, other_until: Option<Time> });
    fields!(Backlog { messages: i64, not_replayed: Option<i64>, oldest_open_time: Option<Time>, expiry_time:
        Option<Time>, last_hour: Option<i64>, oldest_time: Option<Time>, newest_time: Option<Time>, trend:
        Vec<TrendPoint> });
    fields!(TrendPoint { hour: Time, open: i64, peak: i64 });
    variants!(TopicOrigin: Created Adopted Existing);
}

#[test]
fn client_builds_a_replay_and_a_query() {
    use redrive_api::dlq_query::{AskError, Asking, GroupsQuestion};

    let selection = Selection { causes: vec![Cause::Rejected], limit: Some(10), ..Selection::default() };
    let spec = DLQReplaySpec { selection: Some(selection.clone()), ..DLQReplaySpec::preview_of("orders") };
    let mut replay = DLQReplay::new("first", spec);
    let mut status = DLQReplayStatus::default();
    let now = Time(jiff::Timestamp::UNIX_EPOCH);
    outcome::set(&mut status.conditions, outcome::Reason::AllSettled, "done", Some(1), &now);
    assert!(conditions::is_true(&status.conditions, conditions::SUCCEEDED));
    assert_eq!(outcome::reason_of(&status.conditions), "AllSettled".parse().ok());
    replay.status = Some(status);
    assert!(!replay.is_under_way());
    assert_eq!(serde_json::json!(replay)["spec"]["selection"]["causes"][0], "Rejected");

    let mut asking = Asking::new("orders", GroupsQuestion { selection: Some(selection), ..Default::default() });
    let query = asking.next_query().expect("a first query");
    assert_eq!(query.spec.dlq_ref.name, "orders");
    assert!(matches!(asking.take(&query), Err(AskError::Unanswered)));
}
