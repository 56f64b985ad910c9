//! What users of the released version wrote down keeps working: manifests, values, flags, alerts and runbooks.

use super::{assert_kept, path, read};
use crate::install::chart::{chart, documents};
use crate::support::{Cluster, Story, accept, message, reason, until};
use redrive::api::{self, DlqReason, ProblemType, outcome::Reason};
use serde_json::{Value, json};

#[tokio::test]
async fn its_example_manifests_apply() {
    let apply = ["apply", "--validate=strict", "--dry-run=server", "-o", "name", "-f", &path("examples.yaml")];
    let taken = Cluster::shared().await.kubectl(&apply).await.expect("they are taken");
    assert_eq!(taken.lines().count(), documents(&read("examples.yaml")).len());
}

#[test]
fn its_fields_keep_their_types_defaults_and_choices_and_no_more_are_required() {
    let crds = json!(api::crds());
    let crds = crds.as_array().expect("a list");
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    for row in read("fields.tsv").lines() {
        let (field, old) = row.split_once('\t').expect("two cells");
        let old: Value = serde_json::from_str(old).expect("JSON");
        let (kind, steps) = field.split_once('.').expect("a path");
        let crd = crds.iter().find(|crd| crd["spec"]["names"]["kind"] == kind).expect("its CRD");
        let pointer = format!(".{steps}").replace('.', "/properties/").replace("[]", "/items");
        let new = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].pointer(&pointer).expect(field);
        assert!(new["type"] == old["type"] || new["type"].is_null(), "the type of {field}");
        if !old["default"].is_null() {
            assert_kept(&old["default"], &new["default"], field);
        }
        let within = |few, many| items(few).iter().all(|one| items(many).contains(one));
        assert!(new["enum"].is_null() || within(&old["enum"], &new["enum"]), "the choices of {field}");
        assert!(within(&new["required"], &old["required"]), "what {field} requires");
    }
}

/// A name or a selector that changed would make `helm upgrade` fail, or start a second leader.
#[tokio::test]
async fn its_chart_values_give_the_same_deployment() {
    let template = ["template", "dead", &chart(), "-f", &path("values.yaml"), "-s", "templates/deployment.yaml"];
    let rendered = Cluster::shared().await.helm(&template).await.expect("the values are taken");
    assert_kept(&documents(&read("deployment.yaml"))[0], &documents(&rendered)[0], "Deployment");
}

#[test]
fn its_flags_keep_their_variables_and_defaults() {
    let help = std::process::Command::new(env!("CARGO_BIN_EXE_redrive")).args(["run", "--help"]).env_clear().output();
    let help = String::from_utf8(help.expect("it runs").stdout).expect("text");
    for row in read("flags.tsv").lines() {
        let cells: Vec<_> = row.split('\t').collect();
        let entry = help.split("\n      --").find(|entry| entry.starts_with(&format!("{} ", cells[0]))).expect(row);
        assert!(entry.contains(&format!("[env: {}=", cells[1])), "{entry}");
        assert!(cells.get(2).is_none_or(|default| entry.contains(&format!("[default: {default}]"))), "{entry}");
    }
}

#[test]
fn its_reasons_and_annotations_keep_their_names() {
    macro_rules! assert_named {
        ($kind:ident: $($name:ident)*) => { $(assert_eq!($kind::$name.to_string(), stringify!($name));)* };
    }
    assert_named!(Reason: Previewing WaitingForDLQ WaitingForReplay Sending Settling Dismissing DLQNotReady
        KafkaUnreachable Recovering AwaitingReplay Suspended AllSettled SentWithoutCheck NothingSelected Dismissed
        AlreadyReplayed Cancelled MessagesReturned NoneSettled Unsettled Expired Interrupted Blocked TokenUnknown
        SelectionChanged TargetChanged DLQGone LedgerLost Failed);
    assert_named!(DlqReason: Supported ShareVersionTooLow KafkaUnreachable KafkaAuthFailed KafkaRefused SecretMissing
        SecretInvalid ApiServerUnavailable ClusterChanged Created Exists Creating Changing PrefixMismatch
        InvalidTopicName CreationNotAllowed TopicMissing NotEnabledForGroups AdoptionNotAllowed NotAuthorized
        PartitionDecreaseNotSupported ReplicationFactorDiffers CompactedTopic MessageSizeTooSmall SameAsSource
        TopicOperatorSilent TopicOperatorRefused Enforced DriftCorrected InvalidConfig WaitingForTopic NotAShareGroup
        Ready ResourceConflict DeletionBlocked Suspended NotSuspended MessageSizeBelowSource RetentionBelowSource
        UnderReplicated BrokersNotAuthorized PrefixDiffersBetweenBrokers DeadLetterCycle SharedTopic
        BacklogExpiresSoon LedgerLost NoWarnings Progressing UpToDate NotStalled);
    assert_named!(ProblemType: TargetMissing NotAuthorized PayloadUnavailable TooLarge KeyRequired OtherReaders
        DeadLettersWouldBeLost GroupNotInitialised NotFenceable SourceRecreated UnknownSource NoSettlingGroup
        TargetIsDeadLetterTopic NoLiveConsumers AlreadyReplayed HeadersLost PayloadExpiresSoon DuplicateEntries
        StepTimeoutShort PartitionsDiffer TimestampsImplausible NewerRecordSameKey AbortedOriginal);
    let annotations = ["accept-cluster", "accept-ledger", "orphan", "replay-requested-by"];
    assert_eq!(
        annotations.map(|name| format!("redrive.dev/{name}")),
        [api::ACCEPT_CLUSTER, api::ACCEPT_LEDGER, api::ORPHAN, api::REPLAY_REQUESTED_BY]
    );
}

#[tokio::test]
async fn its_printed_commands_steer_a_replay_and_its_metrics_count_it() {
    let (name, cluster) = ("released-commands", Cluster::shared().await);
    let story = Story::with_dead_letters(name, 300).await;
    story.start_consumer(accept()).await;
    story.create_replay("first", json!({"messagesPerSecond": 1})).await;
    let token = story.previewed("first").await.token;
    let patch = async |spec: Value| {
        let line =
            format!("-n {name} patch dlqreplay first --field-manager=redrive-cli --type merge -p {{\"spec\":{spec}}}");
        cluster.kubectl(&line.split(' ').collect::<Vec<_>>()).await.expect("it is taken");
    };
    patch(json!({"action": "Replay", "previewToken": token})).await;
    story.until_sent("first", 1).await;
    patch(json!({"suspend": true})).await;
    story.until_replay("first", "a pause", |status| reason(status) == "Suspended").await;
    patch(json!({"suspend": false, "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("first").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));

    let page = async || story.operator.get("/metrics").await.expect("the metrics");
    for sample in [
        "redrive_leader 1\n",
        "redrive_messages_sent_total 300\n",
        "redrive_messages_settled_total 300\n",
        "redrive_messages_returned_total 0\n",
        r#"redrive_backlog_messages{namespace="released-commands",name="released-commands"} 300"#,
        r#"redrive_reconciles_total{controller="sharegroupdlq",outcome="Changed"}"#,
    ] {
        until(sample, page, |page| page.contains(&format!("\n{sample}"))).await;
    }
    story.apply_dlq(json!({"kafka": {"tls": {"clientSecret": {"name": "absent"}}}})).await;
    let error = r#"redrive_errors_total{controller="sharegroupdlq",kind="SecretMissing"}"#;
    until(error, page, |page| page.contains(error)).await;
}
