//! Validation, defaults and immutability of a DLQReplay on a real API server.

use crate::support::{
    Cluster,
    apply::{ACCEPTED, Objects, merge_patch},
};
use jiff::Timestamp;
use kube::{Api, api::PostParams};
use redrive::api::{
    DLQReplay, DLQReplaySpec, DLQReplayStatus, Time,
    conditions::find,
    outcome::{self, Reason},
};
use serde_json::{Value, json};

const TOKEN: &str = "pv1-0123456789abcdef";

fn minimal_spec() -> Value {
    json!({"dlqRef": {"name": "orders"}})
}

fn full_spec() -> Value {
    json!({
        "dlqRef": {"name": "orders"},
        "action": "Replay",
        "previewToken": TOKEN,
        "reason": "fixed in 1.4.2",
        "selection": {
            "offsets": [{"partition": 0, "ranges": "0-99,120"}],
            "excludeOffsets": [{"partition": 0, "ranges": "7"}],
            "causes": ["Rejected", "DeliveryLimit"],
            "messageContains": "timed out",
            "minDeliveries": 1,
            "maxAttempts": 3,
            "sourceTopics": ["orders"],
            "sourcePartitions": [0, 1],
            "deadLettered": {"from": "2026-11-01T00:00:00Z", "until": "2026-11-30T00:00:00Z"},
            "keys": ["a", ""],
            "headers": [{"name": "tenant", "value": "acme"}],
            "includeReplayed": true,
            "limit": 1000,
        },
        "target": {"topic": "scratch", "partitioning": "Key", "errorHeaders": "Keep", "groupId": "checkers"},
        "allow": ["HeadersLost"],
        "allowOtherReaders": ["analytics"],
        "strategy": "AllAtOnce",
        "canary": {"initialStepSize": 1, "maxStepSize": 1, "stepTimeoutSeconds": 1},
        "messagesPerSecond": 1_000_000,
        "onUnsendable": "Skip",
        "onInterruption": "Resume",
        "suspend": true,
        "cancel": true,
        "ttlSecondsAfterFinished": 0,
    })
}

fn full_status() -> Value {
    let time = "2026-11-01T10:00:00Z";
    let ranges = json!([{"partition": 0, "ranges": "0-9,12"}, {"partition": 1, "ranges": "3"}]);
    json!({
        "observedGeneration": 2,
        "conditions": [{
            "type": "Succeeded", "status": "False", "reason": "MessagesReturned", "message": "2 of 10 returned",
            "observedGeneration": 2, "lastTransitionTime": time,
        }],
        "startTime": time,
        "completionTime": time,
        "owner": {"identity": "redrive-7d9c", "since": time},
        "preview": {
            "token": TOKEN, "takenAt": time, "evaluationTime": time, "ledgerAsOf": time,
            "bounds": [{"partition": 0, "from": 0, "until": 1200}],
            "summary": "1200 messages; 1 target missing", "destination": "scratch",
            "messages": 1200, "entries": 1203,
            "problems": [{"type": "TargetMissing", "blocking": true, "messages": 40, "message": "topic payments does not exist"}],
            "targets": [{
                "topic": "orders", "exists": true, "authorized": true, "messages": 1160, "liveConsumers": 2,
                "groups": [{"groupId": "orders", "type": "Share", "members": 2, "willReceive": true}],
            }],
            "breakdown": [{"sourceTopic": "orders", "cause": "Rejected", "hour": time, "count": 1160}],
            "alreadyReplayed": {"messages": 3, "lastTime": time, "lastReplay": "shop/orders-first"},
            "payload": {"original": 1100, "copyOnly": 90, "unavailable": 10},
            "sample": [{
                "partition": 0, "offset": 7, "target": "orders", "cause": "DeliveryLimit", "message": "too often",
                "deliveries": 5, "attempt": 2, "deadLetteredAt": time, "replayedAt": time,
            }],
        },
        "progress": {
            "selected": 1200, "sent": 10, "uncertain": 1, "settled": 8, "expired": 0, "returned": 2, "skipped": 0,
            "inDoubt": 1, "remaining": 1190,
        },
        "step": {"number": 1, "size": 10, "sent": 10, "settled": 8, "returned": 2, "startedAt": time, "deadline": time},
        "steps": [{"number": 1, "size": 10, "sent": 10, "settled": 8, "returned": 2, "startedAt": time, "deadline": time, "verdict": "Returned"}],
        "sent": ranges,
        "sentTruncated": false,
        "uncertain": ranges,
        "inDoubt": ranges,
        "returned": [{
            "partition": 0, "offset": 7, "deadLetterPartition": 1, "deadLetterOffset": 1203, "cause": "Rejected",
            "message": "Offset rejected by client.", "deliveries": 1,
        }],
    })
}

async fn objects(namespace: &str) -> (&'static Cluster, Objects) {
    let cluster = Cluster::shared().await;
    cluster.create_namespace(namespace).await;
    (
        cluster,
        Objects::new::<DLQReplay>(cluster.client().await, namespace),
    )
}

#[tokio::test]
async fn out_of_range_numbers_are_rejected() {
    let (_, objects) = objects("api-replay-bounds").await;
    let fields = [
        ("canary.initialStepSize", "1000000"),
        ("canary.maxStepSize", "1000000"),
        ("canary.stepTimeoutSeconds", "86400"),
        ("messagesPerSecond", "1000000"),
        ("selection.limit", "1000000000"),
        ("selection.minDeliveries", "32767"),
        ("selection.maxAttempts", "32767"),
    ];
    for (field, max) in fields {
        let too_small = format!("spec.{field} in body should be greater than or equal to 1");
        let too_large = format!("spec.{field} in body should be less than or equal to {max}");
        let set = |value: Value| match field.split_once('.') {
            Some((outer, inner)) => json!({outer: {inner: value}}),
            None => json!({field: value}),
        };
        let rows = vec![
            ("0", set(json!(0)), &*too_small),
            ("negative", set(json!(-1)), &*too_small),
            ("2^31", set(json!(2_147_483_648_i64)), &*too_large),
            ("-2^31 - 1", set(json!(-2_147_483_649_i64)), &*too_small),
            ("a fraction", set(json!(1.5)), "must be of type integer"),
            ("a string", set(json!("10")), field),
        ];
        objects.check_creates(&minimal_spec(), rows).await;
    }
    let ttl = |seconds: i64| json!({"ttlSecondsAfterFinished": seconds});
    let rows = vec![
        ("ttl 0", ttl(0), ACCEPTED),
        (
            "ttl -1",
            ttl(-1),
            "spec.ttlSecondsAfterFinished in body should be greater than or equal to 0",
        ),
        (
            "ttl 2^31",
            ttl(2_147_483_648),
            "spec.ttlSecondsAfterFinished in body should be less than or equal to 2147483647",
        ),
    ];
    objects.check_creates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn invalid_spec_is_rejected_with_a_message() {
    let (_, objects) = objects("api-replay-bad").await;
    let selection = |selection: Value| json!({"selection": selection});
    let ranges =
        |ranges: &str| json!({"selection": {"offsets": [{"partition": 0, "ranges": ranges}]}});
    let token = |token: &str| json!({"action": "Replay", "previewToken": token});
    let target = |target: Value| json!({"target": target});
    let bad_ranges = "spec.selection.offsets[0].ranges";
    let not_a_token = "not a preview token";
    let rows = vec![
        (
            "no dlqRef",
            json!({"dlqRef": null}),
            "spec.dlqRef: Required value",
        ),
        (
            "a dlqRef without a name",
            json!({"dlqRef": {"name": null}}),
            "spec.dlqRef.name: Required value",
        ),
        (
            "an unknown action",
            json!({"action": "Resend"}),
            "supported values: \"Preview\", \"Replay\", \"Dismiss\"",
        ),
        (
            "a token for a preview",
            json!({"previewToken": TOKEN}),
            "previewToken requires action: Replay or action: Dismiss",
        ),
        (
            "an empty token",
            token(""),
            "spec.previewToken in body should be at least 1 chars long",
        ),
        (
            "a token of another version",
            token("pv2-0123456789abcdef"),
            not_a_token,
        ),
        ("a short token", token("pv1-0123"), not_a_token),
        (
            "an uppercase token",
            token("pv1-0123456789ABCDEF"),
            not_a_token,
        ),
        (
            "a negative tolerance",
            json!({"canary": {"maxReturned": -1}}),
            "spec.canary.maxReturned",
        ),
        (
            "a tolerance above 100%",
            json!({"canary": {"maxReturned": "101%"}}),
            "a percentage like 5%",
        ),
        ("an empty reason", json!({"reason": ""}), "spec.reason"),
        (
            "no offsets",
            selection(json!({"offsets": []})),
            "spec.selection.offsets in body should have at least 1 items",
        ),
        ("no ranges", ranges(""), bad_ranges),
        (
            "ranges without a comma",
            ranges("1 2"),
            "write offsets like 0-99,120",
        ),
        ("an open range", ranges("5-"), bad_ranges),
        ("a negative offset", ranges("-5"), bad_ranges),
        ("a comma alone", ranges(","), bad_ranges),
        (
            "an offset beyond 64 bits",
            ranges("10000000000000000000000"),
            bad_ranges,
        ),
        (
            "a duplicate partition",
            selection(
                json!({"offsets": [{"partition": 0, "ranges": "1"}, {"partition": 0, "ranges": "2"}]}),
            ),
            "duplicate entries for key [partition=0]",
        ),
        (
            "a negative partition",
            selection(json!({"sourcePartitions": [-1]})),
            "greater than or equal to 0",
        ),
        (
            "no causes",
            selection(json!({"causes": []})),
            "spec.selection.causes in body should have at least 1 items",
        ),
        (
            "an unknown cause",
            selection(json!({"causes": ["Expired"]})),
            "spec.selection.causes[0]: Unsupported value",
        ),
        (
            "a duplicate cause",
            selection(json!({"causes": ["Rejected", "Rejected"]})),
            "duplicate entries",
        ),
        (
            "an empty messageContains",
            selection(json!({"messageContains": ""})),
            "spec.selection.messageContains",
        ),
        (
            "a long messageContains",
            selection(json!({"messageContains": "x".repeat(257)})),
            "may not be more than 256",
        ),
        (
            "no keys",
            selection(json!({"keys": []})),
            "spec.selection.keys in body should have at least 1 items",
        ),
        (
            "a header without a value",
            selection(json!({"headers": [{"name": "tenant"}]})),
            "spec.selection.headers[0].value: Required value",
        ),
        (
            "a duplicate header",
            selection(
                json!({"headers": [{"name": "a", "value": "1"}, {"name": "a", "value": "2"}]}),
            ),
            "duplicate entries for key",
        ),
        (
            "an empty time range",
            selection(json!({"deadLettered": {}})),
            "spec.selection.deadLettered in body should have at least 1 properties",
        ),
        (
            "an invalid time",
            selection(json!({"deadLettered": {"from": "yesterday"}})),
            "spec.selection.deadLettered.from",
        ),
        (
            "a reversed time range",
            selection(
                json!({"deadLettered": {"from": "2026-11-02T00:00:00+01:00", "until": "2026-11-01T22:00:00Z"}}),
            ),
            "until must be after from",
        ),
        (
            "a zero-length time range",
            selection(
                json!({"deadLettered": {"from": "2026-11-01T00:00:00Z", "until": "2026-11-01T00:00:00Z"}}),
            ),
            "until must be after from",
        ),
        (
            "a target with a slash",
            target(json!({"topic": "a/b"})),
            "not a legal Kafka topic name",
        ),
        (
            "the target ..",
            target(json!({"topic": ".."})),
            "not a legal Kafka topic name",
        ),
        (
            "an internal topic as target",
            target(json!({"topic": "__consumer_offsets"})),
            "names that start with __ are reserved",
        ),
        (
            "an unknown partitioning",
            target(json!({"partitioning": "Random"})),
            "supported values: \"Source\", \"Key\"",
        ),
        (
            "unknown error headers",
            target(json!({"errorHeaders": "Copy"})),
            "supported values: \"Drop\", \"Keep\"",
        ),
        (
            "empty allowOtherReaders",
            json!({"allowOtherReaders": []}),
            "spec.allowOtherReaders in body should have at least 1 items",
        ),
        (
            "a problem that cannot be allowed",
            json!({"allow": ["TooLarge"]}),
            "spec.allow[0]: Unsupported value",
        ),
        (
            "a duplicate reader",
            json!({"allowOtherReaders": ["a", "a"]}),
            "duplicate entries",
        ),
        (
            "an empty reader ID",
            json!({"allowOtherReaders": [""]}),
            "spec.allowOtherReaders[0]",
        ),
        (
            "an unknown strategy",
            json!({"strategy": "BigBang"}),
            "supported values: \"Canary\", \"AllAtOnce\"",
        ),
        (
            "an unknown onUnsendable",
            json!({"onUnsendable": "Retry"}),
            "supported values: \"Fail\", \"Skip\"",
        ),
        (
            "an unknown onInterruption",
            json!({"onInterruption": "Retry"}),
            "supported values: \"Stop\", \"Resume\"",
        ),
        (
            "an unknown field",
            json!({"batchSize": 10}),
            ".spec.batchSize: field not declared in schema",
        ),
        (
            "an unknown nested field",
            selection(json!({"offset": 1})),
            ".spec.selection.offset: field not declared in schema",
        ),
    ];
    objects.check_creates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn loose_selection_syntax_is_accepted_or_explained() {
    let (_, objects) = objects("api-replay-syntax").await;
    let ranges =
        |ranges: Value| json!({"selection": {"offsets": [{"partition": 0, "ranges": ranges}]}});
    let from = |time: &str| json!({"selection": {"deadLettered": {"from": time}}});
    let mut rows = vec![
        ("one offset as a number", ranges(json!(5)), ACCEPTED),
        (
            "a negative number",
            ranges(json!(-5)),
            "greater than or equal to 0",
        ),
        (
            "a key as a number",
            json!({"selection": {"keys": [4711]}}),
            "put it in quotes",
        ),
        (
            "payloadContains as a number",
            json!({"selection": {"payloadContains": 4711}}),
            "put it in quotes",
        ),
        (
            "an empty payloadContains",
            json!({"selection": {"payloadContains": ""}}),
            "at least 1 chars",
        ),
        (
            "a header value as a number",
            json!({"selection": {"headers": [{"name": "x", "value": 1}]}}),
            "put it in quotes",
        ),
    ];
    rows.extend(
        ["0-9, 20", "0 - 9", "0-9,", "0-9\n"].map(|input| (input, ranges(json!(input)), ACCEPTED)),
    );
    let times = [
        "2026-12-24",
        "2026-12-24T19:02:43",
        "2026-12-24 19:02:43Z",
        "2026-12-24T19:02:43.1234567890123Z",
    ];
    rows.extend(times.map(|input| (input, from(input), "like 2026-12-24T19:00:00Z")));
    objects.check_creates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn misspelled_preview_token_field_is_rejected() {
    let (cluster, objects) = objects("api-replay-mistyped").await;
    objects
        .apply("wide", &minimal_spec())
        .await
        .expect("a valid object");
    for field in [
        "previewtoken",
        "PreviewToken",
        "preview_token",
        "preview-token",
        "token",
    ] {
        let patch = format!("spec: {{action: Replay, {field}: {TOKEN}}}");
        let start = [
            "-n",
            "api-replay-mistyped",
            "patch",
            "dlqreplay",
            "wide",
            "--type=merge",
            "-p",
            &patch,
        ];
        let error = cluster.kubectl(&start).await.expect_err(field);
        assert!(error.contains("write previewToken"), "{error}");
    }
}

#[tokio::test]
async fn valid_spec_is_accepted() {
    let (_, objects) = objects("api-replay-good").await;
    let rows = vec![
        ("the minimal spec", json!({}), ACCEPTED),
        ("every field", full_spec(), ACCEPTED),
        (
            "a tolerated count",
            json!({"canary": {"maxReturned": 20}}),
            ACCEPTED,
        ),
        (
            "a tolerated percentage",
            json!({"canary": {"maxReturned": "0.5%"}}),
            ACCEPTED,
        ),
        (
            "a replay without a token",
            json!({"action": "Replay"}),
            ACCEPTED,
        ),
        (
            "a dismissal with a token",
            json!({"action": "Dismiss", "previewToken": TOKEN}),
            ACCEPTED,
        ),
        (
            "the smallest numbers",
            json!({"canary": {"initialStepSize": 1, "maxStepSize": 1, "stepTimeoutSeconds": 1}, "messagesPerSecond": 1}),
            ACCEPTED,
        ),
        (
            "the largest numbers",
            json!({"canary": {"initialStepSize": 1_000_000, "maxStepSize": 1_000_000, "stepTimeoutSeconds": 86400}, "messagesPerSecond": 1_000_000}),
            ACCEPTED,
        ),
        (
            "maxStepSize below the default initialStepSize",
            json!({"canary": {"maxStepSize": 5}}),
            ACCEPTED,
        ),
        (
            "initialStepSize above the default maxStepSize",
            json!({"canary": {"initialStepSize": 1001}}),
            ACCEPTED,
        ),
        (
            "the largest offset",
            json!({"selection": {"offsets": [{"partition": 0, "ranges": "0-9223372036854775807"}]}}),
            ACCEPTED,
        ),
        (
            "an open-ended time range",
            json!({"selection": {"deadLettered": {"from": "2026-11-01T00:00:00.5Z"}}}),
            ACCEPTED,
        ),
        (
            "an empty target.groupId",
            json!({"target": {"groupId": ""}}),
            ACCEPTED,
        ),
    ];
    objects.check_creates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn immutable_fields_cannot_change() {
    let (_, objects) = objects("api-replay-changes").await;
    let preview = json!({});
    let replay = json!({"action": "Replay"});
    let cancelled = json!({"cancel": true});
    let with_token = json!({"action": "Replay", "previewToken": TOKEN});
    let action_is_final = "action cannot change once it is Replay or Dismiss";
    let rows = vec![
        // These fields are immutable, except that reason can be set until the replay starts.
        (
            "change dlqRef",
            preview.clone(),
            json!({"dlqRef": {"name": "b"}}),
            "dlqRef cannot change",
        ),
        (
            "add a reason at the start",
            preview.clone(),
            json!({"reason": "a", "action": "Replay", "previewToken": TOKEN}),
            ACCEPTED,
        ),
        (
            "add a reason after the start",
            replay.clone(),
            json!({"reason": "a"}),
            "reason cannot change",
        ),
        (
            "change the reason",
            json!({"reason": "a", "action": "Replay"}),
            json!({"reason": "b"}),
            "reason cannot change",
        ),
        (
            "remove the reason",
            json!({"reason": "a", "action": "Replay"}),
            json!({"reason": null}),
            "reason cannot change",
        ),
        (
            "add a selection",
            preview.clone(),
            json!({"selection": {"limit": 1}}),
            "selection cannot change",
        ),
        (
            "change the selection",
            json!({"selection": {"limit": 1}}),
            json!({"selection": {"limit": 2}}),
            "selection cannot change",
        ),
        (
            "remove the selection",
            json!({"selection": {"limit": 1}}),
            json!({"selection": null}),
            "selection cannot change",
        ),
        (
            "add a target",
            preview.clone(),
            json!({"target": {"topic": "a"}}),
            "target cannot change",
        ),
        (
            "change the target",
            json!({"target": {"topic": "a"}}),
            json!({"target": {"topic": "b"}}),
            "target cannot change",
        ),
        (
            "remove the target",
            json!({"target": {"topic": "a"}}),
            json!({"target": null}),
            "target cannot change",
        ),
        (
            "change the strategy",
            preview.clone(),
            json!({"strategy": "AllAtOnce"}),
            "strategy cannot change",
        ),
        (
            "change the step size",
            preview.clone(),
            json!({"canary": {"initialStepSize": 5}}),
            "canary cannot change",
        ),
        (
            "change onInterruption",
            preview.clone(),
            json!({"onInterruption": "Resume"}),
            "onInterruption cannot change",
        ),
        (
            "set the defaults explicitly",
            preview.clone(),
            json!({"strategy": "Canary", "canary": {"maxStepSize": 1000}}),
            ACCEPTED,
        ),
        // These fields can change until action is Replay or Dismiss.
        (
            "replay without a token",
            preview.clone(),
            replay.clone(),
            "requires its token",
        ),
        (
            "dismiss without a token",
            preview.clone(),
            json!({"action": "Dismiss"}),
            "requires its token",
        ),
        (
            "replay with a token",
            preview.clone(),
            with_token.clone(),
            ACCEPTED,
        ),
        (
            "dismiss",
            preview.clone(),
            json!({"action": "Dismiss", "previewToken": TOKEN}),
            ACCEPTED,
        ),
        (
            "back to preview",
            replay.clone(),
            json!({"action": "Preview"}),
            action_is_final,
        ),
        (
            "back to preview by omitting action",
            replay.clone(),
            json!({"action": null}),
            action_is_final,
        ),
        (
            "dismiss after replay",
            replay.clone(),
            json!({"action": "Dismiss"}),
            action_is_final,
        ),
        (
            "replay after dismiss",
            json!({"action": "Dismiss"}),
            replay.clone(),
            action_is_final,
        ),
        (
            "add a token after the start",
            replay.clone(),
            json!({"previewToken": TOKEN}),
            "previewToken cannot change",
        ),
        (
            "change the token",
            with_token.clone(),
            json!({"previewToken": "pv1-fedcba9876543210"}),
            "previewToken cannot change",
        ),
        (
            "remove the token",
            with_token.clone(),
            json!({"previewToken": null}),
            "previewToken cannot change",
        ),
        (
            "allow in a preview",
            preview.clone(),
            json!({"allow": ["HeadersLost"]}),
            ACCEPTED,
        ),
        (
            "allow in a replay",
            replay.clone(),
            json!({"allow": ["HeadersLost"]}),
            "allow cannot change",
        ),
        (
            "other readers in a preview",
            preview.clone(),
            json!({"allowOtherReaders": ["a"]}),
            ACCEPTED,
        ),
        (
            "other readers as the replay starts",
            preview.clone(),
            json!({"action": "Replay", "previewToken": TOKEN, "allowOtherReaders": ["a"]}),
            ACCEPTED,
        ),
        (
            "other readers in a replay",
            replay.clone(),
            json!({"allowOtherReaders": ["a"]}),
            "allowOtherReaders cannot change",
        ),
        (
            "remove other readers in a replay",
            json!({"action": "Replay", "allowOtherReaders": ["a"]}),
            json!({"allowOtherReaders": null}),
            "allowOtherReaders cannot change",
        ),
        (
            "onUnsendable in a preview",
            preview.clone(),
            json!({"onUnsendable": "Skip"}),
            ACCEPTED,
        ),
        (
            "onUnsendable in a replay",
            replay.clone(),
            json!({"onUnsendable": "Skip"}),
            "onUnsendable cannot change",
        ),
        // These fields can change at any time.
        (
            "rate, suspend and TTL of a preview",
            preview.clone(),
            json!({"messagesPerSecond": 5, "suspend": true, "ttlSecondsAfterFinished": 60}),
            ACCEPTED,
        ),
        (
            "rate, suspend and TTL of a replay",
            replay.clone(),
            json!({"messagesPerSecond": 5, "suspend": true, "ttlSecondsAfterFinished": 60}),
            ACCEPTED,
        ),
        (
            "resume",
            json!({"action": "Replay", "suspend": true}),
            json!({"suspend": false}),
            ACCEPTED,
        ),
        // Cancel is final.
        (
            "cancel a preview",
            preview.clone(),
            cancelled.clone(),
            ACCEPTED,
        ),
        (
            "cancel a replay",
            replay.clone(),
            cancelled.clone(),
            ACCEPTED,
        ),
        (
            "undo cancel",
            cancelled.clone(),
            json!({"cancel": false}),
            "cancel cannot be undone; create a new DLQReplay",
        ),
        (
            "undo cancel by omitting it",
            cancelled.clone(),
            json!({"cancel": null}),
            "cancel cannot be undone",
        ),
        (
            "replay a canceled preview",
            cancelled.clone(),
            replay.clone(),
            "action cannot change after cancel",
        ),
        (
            "change the rate after cancel",
            cancelled.clone(),
            json!({"messagesPerSecond": 5}),
            ACCEPTED,
        ),
    ];
    objects.check_updates(&minimal_spec(), rows).await;
}

/// The API server also limits the cost of CEL rules at run time. A selection near the request size
/// limit must stay within that budget, or every later update would be rejected.
#[tokio::test]
async fn replay_with_large_selection_can_be_suspended() {
    let (_, objects) = objects("api-replay-large").await;
    let ranges = vec!["1000000000000-1000000000009"; 2300].join(",");
    let offsets: Vec<_> = (0..10)
        .map(|partition| json!({"partition": partition, "ranges": ranges}))
        .collect();
    let keys: Vec<_> = (0..1000).map(|key| format!("{key:0>256}")).collect();
    let spec = merge_patch(
        &minimal_spec(),
        json!({"selection": {"offsets": offsets, "keys": keys}}),
    );
    objects
        .apply("large", &spec)
        .await
        .expect("a large selection");
    objects
        .apply(
            "large",
            &merge_patch(
                &spec,
                json!({"suspend": true, "action": "Replay", "previewToken": TOKEN}),
            ),
        )
        .await
        .expect("suspend the replay");
    let result = objects
        .dry_run(
            "large",
            &merge_patch(&spec, json!({"selection": {"limit": 1}})),
        )
        .await;
    assert!(result.is_err_and(|error| error.contains("selection cannot change")));
}

#[tokio::test]
async fn defaults_are_applied() {
    let (_, objects) = objects("api-replay-defaults").await;
    let stored = objects
        .apply("orders", &minimal_spec())
        .await
        .expect("a valid object");
    let defaults = json!({
        "action": "Preview", "strategy": "Canary",
        "canary": {"initialStepSize": 10, "maxStepSize": 1000, "stepTimeoutSeconds": 60},
        "messagesPerSecond": 100, "onUnsendable": "Fail", "onInterruption": "Stop", "suspend": false, "cancel": false,
    });
    assert_eq!(stored["spec"], merge_patch(&minimal_spec(), defaults));
    assert_eq!(
        stored["status"],
        json!({"observedGeneration": -1}),
        "kstatus must not report a new object as Current"
    );

    let parts = json!({"selection": {"limit": 5}, "target": {"topic": "scratch"}, "canary": {"initialStepSize": 3}});
    let stored = objects
        .dry_run("other", &merge_patch(&minimal_spec(), parts))
        .await
        .expect("a valid object");
    let spec = &stored["spec"];
    assert_eq!(
        spec["selection"],
        json!({"limit": 5, "includeReplayed": false})
    );
    assert_eq!(
        spec["target"],
        json!({"topic": "scratch", "partitioning": "Source"})
    );
    assert_eq!(
        spec["canary"],
        json!({"initialStepSize": 3, "maxStepSize": 1000, "stepTimeoutSeconds": 60})
    );
}

#[tokio::test]
async fn every_field_round_trips() {
    let (cluster, objects) = objects("api-replay-types").await;
    let spec: DLQReplaySpec = serde_json::from_value(full_spec()).expect("the spec deserializes");
    let status: DLQReplayStatus =
        serde_json::from_value(full_status()).expect("the status deserializes");
    assert_eq!((json!(spec), json!(status)), (full_spec(), full_status()));

    objects
        .apply("orders", &full_spec())
        .await
        .expect("every field");
    let stored = objects
        .apply_status("orders", &full_status())
        .await
        .expect("every field of the status");
    assert_eq!(
        (&stored["spec"], &stored["status"]),
        (&full_spec(), &full_status())
    );

    let api = Api::<DLQReplay>::namespaced(cluster.client().await, "api-replay-types");
    let minimal = DLQReplay::new("minimal", DLQReplaySpec::preview_of("orders"));
    let created = api
        .create(&PostParams::default(), &minimal)
        .await
        .expect("the serialized type is accepted");
    assert_eq!(
        created.spec, minimal.spec,
        "the Rust defaults must match the schema defaults"
    );
}

#[tokio::test]
async fn invalid_status_is_rejected() {
    let (_, objects) = objects("api-replay-status").await;
    objects
        .apply("orders", &minimal_spec())
        .await
        .expect("a valid object");
    let step = json!({"number": 1, "size": 1, "sent": 1, "settled": 1, "returned": 0});
    let condition = &full_status()["conditions"][0];
    let rows = [
        (
            json!({"steps": vec![&step; 21]}),
            "status.steps: Too many: 21: must have at most 20 items",
        ),
        (
            json!({"conditions": [condition, condition]}),
            "duplicate entries for key [type=\"Succeeded\"]",
        ),
        (
            json!({"conditions": [merge_patch(condition, json!({"status": "Maybe"}))]}),
            "status.conditions[0].status: Unsupported value",
        ),
        (
            json!({"conditions": [merge_patch(condition, json!({"reason": null}))]}),
            "status.conditions[0].reason: Required value",
        ),
        (
            json!({"progress": {"selected": -1}}),
            "progress.selected in body should be greater than or equal to 0",
        ),
        (
            json!({"phase": "Running"}),
            ".status.phase: field not declared in schema",
        ),
    ];
    for (status, expected) in rows {
        let error = objects
            .apply_status("orders", &status)
            .await
            .expect_err(expected);
        assert!(
            error.contains(expected),
            "{error:?} instead of {expected:?}"
        );
    }
}

#[tokio::test]
async fn kubectl_prints_columns_and_explains_fields() {
    let (cluster, objects) = objects("api-replay-table").await;
    objects
        .apply("orders-fixed", &full_spec())
        .await
        .expect("a valid object");
    objects
        .apply_status("orders-fixed", &full_status())
        .await
        .expect("a valid status");
    let kubectl_table = async |arguments: &[&str]| {
        let table = cluster
            .kubectl(&[arguments, &["-n", "api-replay-table"]].concat())
            .await
            .expect("a table");
        table
            .lines()
            .map(|line| {
                line.split_whitespace()
                    .map(str::to_owned)
                    .collect::<Vec<_>>()
            })
            .collect::<Vec<_>>()
    };
    let table = kubectl_table(&["get", "replay"]).await;
    assert_eq!(
        table[0],
        [
            "NAME",
            "STATE",
            "STEP",
            "SENT",
            "SETTLED",
            "RETURNED",
            "SELECTED",
            "REMAINING",
            "QUEUE",
            "TO",
            "AGE",
            "WHY"
        ]
    );
    assert_eq!(
        table[1][..10],
        [
            "orders-fixed",
            "MessagesReturned",
            "1",
            "10",
            "8",
            "2",
            "1200",
            "1190",
            "orders",
            "scratch"
        ]
    );
    assert_eq!(table[1][11..].join(" "), "fixed in 1.4.2");
    let wide = kubectl_table(&["get", "dlqreplays", "-o", "wide"]).await;
    assert!(
        wide[0].contains(&"TOKEN".into()) && wide[1].contains(&TOKEN.into()),
        "{wide:?}"
    );
    assert!(
        kubectl_table(&["explain", "replay.spec.messagesPerSecond"])
            .await
            .concat()
            .join(" ")
            .contains("Default: 100.")
    );
    assert_eq!(kubectl_table(&["get", "redrive"]).await.len(), 2);
    for path in [
        "spec.canary.stepTimeoutSeconds",
        "spec.selection.deadLettered",
        "status.preview.problems",
    ] {
        let explained = cluster
            .kubectl(&["explain", &format!("replay.{path}")])
            .await
            .expect("an explanation");
        assert!(explained.contains("DESCRIPTION"), "{explained}");
    }
}

#[tokio::test]
async fn kubectl_wait_returns_for_every_outcome() {
    let (cluster, objects) = objects("api-replay-wait").await;
    let outcomes = [
        Reason::AllSettled,
        Reason::MessagesReturned,
        Reason::Cancelled,
        Reason::Interrupted,
    ];
    for reason in outcomes {
        let name = reason.to_string().to_lowercase();
        objects
            .apply(&name, &minimal_spec())
            .await
            .expect("a valid object");
        let mut conditions = Vec::new();
        let set_reason = async |conditions: &mut Vec<_>, reason| {
            outcome::set(conditions, reason, "why", Some(1), &Time(Timestamp::now()));
            objects
                .apply_status(
                    &name,
                    &json!({"observedGeneration": 1, "conditions": conditions}),
                )
                .await
                .expect("a status");
        };
        set_reason(&mut conditions, Reason::Settling).await;
        let resource = format!("replay/{name}");
        let wait = [
            "wait",
            &resource,
            "-n",
            "api-replay-wait",
            "--for=condition=Finished",
            "--timeout=20s",
        ];
        let (waited, ()) =
            tokio::join!(cluster.kubectl(&wait), set_reason(&mut conditions, reason));
        waited.unwrap_or_else(|error| panic!("{reason}: {error}"));
        assert!(
            find(&conditions, "Finished")
                .is_some_and(|finished| finished.reason == reason.to_string())
        );
    }
}
