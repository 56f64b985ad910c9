//! Records who read which queue's messages. No line or Event has payload data or a filter.

use crate::api::dlq_query::DLQQuerySpec;
use crate::api::{QUERIED_BY, QueueResource};
use crate::controllers::context::Context;
use crate::controllers::policies;
use crate::runtime::telemetry::AUDIT_TARGET;
use kube::core::ObjectMeta;
use parking_lot::Mutex;
use redrive_core::query::Contents;
use std::collections::HashMap;
use tokio::time::{Duration, Instant};

/// An export has many pages. They share one Event and one check of the policies for this long.
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// A query that is about to be answered.
pub struct Read<'a> {
    pub query: &'a ObjectMeta,
    pub spec: &'a DLQQuerySpec,
    pub dlq: &'a dyn QueueResource,
    pub contents: &'a Contents,
}

#[derive(PartialEq, Eq, Hash)]
struct AuditEventKey {
    queue_uid: Option<String>,
    note: String,
}

struct NameCheck {
    checked_at: Instant,
    is_verified: bool,
}

#[derive(Default)]
pub struct Audit {
    /// When each Event was last published.
    events: Mutex<HashMap<AuditEventKey, Instant>>,
    /// Whether the API server verifies names, by namespace.
    verified: Mutex<HashMap<String, NameCheck>>,
}

impl Audit {
    pub async fn record(
        &self,
        context: &Context,
        Read {
            query,
            spec,
            dlq,
            contents,
        }: Read<'_>,
    ) {
        let messages = contents.messages;
        let unmask = if dlq.masks().is_empty() {
            None
        } else {
            spec.unmask.as_ref()
        };
        if messages == 0 && unmask.is_none() {
            return;
        }

        let user = query
            .annotations
            .as_ref()
            .and_then(|annotations| annotations.get(QUERIED_BY));
        let verified =
            user.is_some() && (unmask.is_some() || self.are_names_verified(context, dlq).await);

        let kind = spec.query_type();
        tracing::info!(
            target: AUDIT_TARGET,
            parent: None,
            user = user.map(String::as_str),
            verified,
            namespace = dlq.queue_namespace(),
            queue_kind = %dlq.queue_kind(),
            queue = dlq.queue_name(),
            query = query.name.as_deref(),
            kind,
            messages,
            position = spec.message.as_ref().map(|message| format!("{}@{}", message.partition, message.offset)),
            positions = unmask.map(|_| positions(contents)),
            unmasked = unmask.is_some(),
            reason = unmask.map(|unmask| unmask.reason.as_str()),
            "messages were read"
        );
        context
            .metrics
            .messages_read(kind, unmask.is_some(), messages);

        let who = match user {
            Some(user) if verified => user.clone(),
            Some(user) => format!("{user} (not verified)"),
            None => "a user whose client sent no name".into(),
        };
        match unmask {
            Some(unmask) => self.publish(
                context,
                dlq,
                "Unmasked",
                format!(
                    "{who} unmasked values in a query of type {kind}, with the reason: {}",
                    unmask.reason
                ),
            ),
            None if spec.export.is_some() => {
                self.publish(context, dlq, "Exported", format!("{who} exported messages"))
            }
            None => {}
        }
    }

    fn publish(&self, context: &Context, dlq: &dyn QueueResource, reason: &str, note: String) {
        let mut events = self.events.lock();
        events.retain(|_, published_at| published_at.elapsed() < REPEAT_AFTER);

        let key = AuditEventKey {
            queue_uid: dlq.object_meta().uid.clone(),
            note: note.clone(),
        };
        events.entry(key).or_insert_with(|| {
            context
                .events
                .normal(&dlq.object_reference(), reason, "Read", note);
            Instant::now()
        });
    }

    async fn are_names_verified(&self, context: &Context, dlq: &dyn QueueResource) -> bool {
        self.verified
            .lock()
            .retain(|_, check| check.checked_at.elapsed() < REPEAT_AFTER);
        if let Some(check) = self.verified.lock().get(dlq.queue_namespace()) {
            return check.is_verified;
        }

        let is_verified = policies::check(context, dlq).await.is_ok();
        let check = NameCheck {
            checked_at: Instant::now(),
            is_verified,
        };
        self.verified
            .lock()
            .insert(dlq.queue_namespace().into(), check);
        is_verified
    }
}

/// Names each dead letter on its own, because a search of the log would not find one inside a
/// range.
fn positions(contents: &Contents) -> String {
    let partitions = contents.dead_letters.iter();
    let positions = partitions.flat_map(|(partition, offsets)| {
        offsets
            .iter()
            .map(move |offset| format!("{partition}@{offset}"))
    });
    Vec::from_iter(positions).join(",")
}
