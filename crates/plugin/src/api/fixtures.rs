//! Objects for unit tests.

use super::QueueView;
use super::queue::QueueObject;
use redrive_api::dlq_query::{Failed, HistoryEntry, MessageAnswer, MessagesAnswer};
use redrive_api::{DLQReplay, DlqRef, Progress, outcome::Reason};
use serde_json::{Value, json};

/// Builds a started replay of the queue `orders`. `spec` and `progress` hold the fields that differ
/// from the defaults.
pub fn replay(name: &str, spec: Value, reason: &str, progress: Value) -> DLQReplay {
    let time = "2026-12-24T12:00:00Z";
    let is_final = reason.parse::<Reason>().expect("a reason").is_final();
    let condition = |type_, status| json!({"type": type_, "status": status, "reason": reason, "message": "", "lastTransitionTime": time});
    let object = json!({
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}")},
        "spec": merge(json!({"dlqRef": {"name": "orders"}, "action": "Replay"}), spec),
        "status": {
            "conditions": [condition("Succeeded", if is_final { "False" } else { "Unknown" }), condition("Finished", if is_final { "True" } else { "False" })],
            "startTime": time,
            "progress": merge(json!(Progress::default()), progress),
        },
    });
    serde_json::from_value(object).expect("a DLQReplay")
}

/// Builds a condition that is true.
pub fn condition(type_: &str, reason: &str, message: &str) -> Value {
    json!({"type": type_, "status": "True", "reason": reason, "message": message, "lastTransitionTime": "2026-12-24T12:00:00Z"})
}

/// Builds a share group's queue, which is ready unless `status` has other conditions.
pub fn queue(name: &str, status: Value) -> QueueView {
    queue_with(name, json!({}), status)
}

/// Builds the queue `orders` with automatic replay.
pub fn automatic_queue(status: Value) -> QueueView {
    queue_with("orders", json!({"autoReplay": {}}), status)
}

fn queue_with(name: &str, spec: Value, status: Value) -> QueueView {
    let object = json!({
        "metadata": {"name": name, "namespace": "shop"},
        "spec": merge(json!({"groupId": name, "kafka": {"bootstrapServers": "kafka.invalid:9092"}}), spec),
        "status": merge(json!({"conditions": [condition("Ready", "Ready", "")]}), status),
    });
    QueueView::new(
        QueueObject::share(serde_json::from_value(object).expect("a ShareGroupDLQ")),
        DlqRef::from(name).into(),
    )
}

pub fn preview(messages: i64, problems: &[Value]) -> redrive_api::Preview {
    let time = "2026-12-24T12:00:00Z";
    let preview = json!({
        "token": "t", "takenAt": time, "evaluationTime": time, "summary": "", "messages": messages,
        "entries": messages, "problems": problems,
    });
    serde_json::from_value(preview).expect("a preview")
}

fn merge(mut base: Value, fields: Value) -> Value {
    for (name, value) in fields.as_object().expect("an object") {
        base[name] = value.clone();
    }
    base
}

/// Builds a message of the queue `orders`. `fields` holds its headers and the fields that differ
/// from the defaults.
pub fn message(fields: Value) -> MessageAnswer {
    let mut answer = json!({"headers": [], "attempts": [], "message": {
        "partition": 0, "offset": 7, "deadLetteredAt": "2026-12-24T12:00:00Z", "cause": "Rejected", "error": "", "returns": 0,
        "source": {"topic": "orders", "partition": 1, "offset": 81}, "state": "Open", "origin": "Source",
    }});
    for (name, value) in fields.as_object().expect("an object") {
        let parent = if name == "headers" {
            &mut answer
        } else {
            &mut answer["message"]
        };
        parent[name] = value.clone();
    }
    let mut answer: MessageAnswer = serde_json::from_value(answer).expect("a message");
    let message = answer.message.clone();
    answer.history = vec![HistoryEntry::Failed(Failed {
        dead_lettered_at: message.dead_lettered_at,
        partition: message.partition,
        offset: message.offset,
        source: message.source,
        error: message.error,
        deliveries: message.deliveries,
    })];
    answer
}

/// Builds a list with the dead letter 0@7, whose message was produced as orders-1@5 and replayed as
/// orders-1@81.
pub fn returned_message_list() -> MessagesAnswer {
    let fields =
        json!({"returns": 1, "firstSource": {"topic": "orders", "partition": 1, "offset": 5}});
    MessagesAnswer {
        messages: vec![message(fields).message],
        ..MessagesAnswer::default()
    }
}

/// The first cause looks fixed, and eleven of its messages match the second too.
pub fn two_causes() -> redrive_api::dlq_query::WhyAnswer {
    let cause = |messages: u64, [class, text, condition, ranges, also, state]: [&str; 6]| {
        json!({
            "messages": messages, "neighbors": 410, "first": "2026-11-30T07:55:00Z", "last": "2026-11-30T08:20:00Z",
            "exception": {"class": class, "failed": messages, "example": {"size": text.len(), "text": text}},
            "condition": {"where": condition, "failed": messages, "others": 0},
            "selection": {"where": [condition], "errorContains": class},
            "offsets": [{"partition": 0, "ranges": ranges}], "alsoMatches": [{"partition": 0, "ranges": also}],
            "recovery": {"state": state, "since": "2026-11-30T08:20:00Z", "checked": 400, "successes": 41},
        })
    };
    let causes = json!([
        cause(
            157,
            [
                "shop.NoRate",
                "No rate for CHF",
                r#".currency == "CHF""#,
                "0-156",
                "249",
                "LooksFixed"
            ]
        ),
        cause(
            93,
            [
                "KeyError",
                "'code'",
                r#".payment.method == "voucher""#,
                "157-249",
                "0-10",
                "StillFailing"
            ]
        ),
    ]);
    let causes = serde_json::from_value(causes).expect("causes");
    redrive_api::dlq_query::WhyAnswer {
        messages: 250,
        failed: 250,
        others: 410,
        causes,
        ..Default::default()
    }
}
