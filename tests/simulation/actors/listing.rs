//! Asks the leader which messages a queue holds, as the plugin does with a DLQQuery.

use super::{Actors, Kind};
use crate::api_server::NAMESPACE;
use crate::world::World;
use futures::FutureExt;
use redrive::api::DlqRef;
use redrive::api::dlq_query::{AnswerKey, DLQQuerySpec, Message, MessagesAnswer, Recipient};
use redrive::controllers::context::Context;
use redrive::ledger::Ledger;
use redrive_core::query;
use redrive_core::queue::Queue;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

/// Listing can fail during a fault.
type Listed<T> = Result<T, String>;

/// The dead letters of the messages that a queue lists as open or unsettled.
pub struct QueueListing {
    /// The ID of the dead-letter topic.
    pub topic: Uuid,
    /// One partition and offset for each message, including the unconfirmed ones.
    pub open: Vec<(i32, i64)>,
    pub unsettled: Vec<(i32, i64)>,
}

impl<K: Kind> World<Actors<K>> {
    pub(super) fn list_messages(&mut self, name: &str, selection: Value) -> Listed<Vec<Message>> {
        let topic = self.workload.facts.queues[name];
        let spec = json!({
            "dlqRef": {"kind": K::KIND, "name": name},
            "messages": {"selection": selection, "limit": 100},
        });
        let spec = serde_json::from_value(spec).expect("a query");
        self.ask_leader(|context| list_messages(context, topic, spec).boxed())
    }

    /// Returns the only page of a `groups` or `why` query.
    pub(super) fn ask<A: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &str,
        query_type: &str,
    ) -> Listed<A> {
        let topic = self.workload.facts.queues[name];
        let spec = json!({"dlqRef": {"kind": K::KIND, "name": name}, query_type: {}});
        let spec = serde_json::from_value(spec).expect("a query");
        self.ask_leader(|context| {
            async move { Ok(read_page(&context, topic, &spec).await?.0) }.boxed()
        })
    }

    pub(super) fn list_queue(&mut self, name: &str) -> Listed<QueueListing> {
        let mut open = Vec::new();
        for selection in [json!({}), json!({"unconfirmed": true})] {
            for message in self.list_messages(name, selection)? {
                open.push((message.partition, message.offset));
            }
        }

        let topic = self.workload.facts.queues[name];
        let dlq_ref = json!({"kind": K::KIND, "name": name});
        let dlq_ref = serde_json::from_value(dlq_ref).expect("a reference");
        let unsettled =
            self.ask_leader(|context| list_unsettled(context, topic, dlq_ref).boxed())?;
        Ok(QueueListing {
            topic: self.kafka.topics[topic].id,
            open,
            unsettled,
        })
    }

    fn ask_leader<T: Send + 'static>(
        &mut self,
        question: impl FnOnce(Context) -> futures::future::BoxFuture<'static, Listed<T>>,
    ) -> Listed<T> {
        let task = self.operators.leader().ok_or("no leader")?.spawn(question);
        self.wait_until("the list", |_| task.is_finished());
        let answer = task.now_or_never().expect("the task has finished");
        answer.map_err(describe)?
    }
}

async fn list_messages(
    context: Context,
    topic: &'static str,
    mut spec: DLQQuerySpec,
) -> Listed<Vec<Message>> {
    let mut messages = Vec::new();
    loop {
        let (answer, cursor): (MessagesAnswer, _) = read_page(&context, topic, &spec).await?;
        messages.extend(answer.messages);
        if cursor.is_none() {
            return Ok(messages);
        }
        spec.messages.as_mut().expect("a list").cursor = cursor;
    }
}

/// Returns an answer and its cursor.
async fn read_page<A: DeserializeOwned>(
    context: &Context,
    topic: &str,
    spec: &DLQQuerySpec,
) -> Listed<(A, Option<String>)> {
    let queue = resolve(context, topic, &spec.dlq_ref).await?;
    let key = AnswerKey::generate();
    let recipient = Recipient::new(&key.public()).expect("a valid key");
    let (last_count, cache) = Default::default();
    let page = query::answer(
        spec,
        Some(&recipient),
        &queue,
        &context.backlogs,
        &last_count,
        &cache,
        &context.edit_key,
    );
    let page = page.await.map_err(describe)?;
    let answer = serde_json::from_slice(&key.open(&page.answer).expect("it opens"));
    Ok((answer.expect("JSON"), page.cursor))
}

/// No query lists the unsettled messages, so this asks for the set that `status.backlog.unsettled`
/// counts.
async fn list_unsettled(
    context: Context,
    topic: &'static str,
    dlq_ref: DlqRef,
) -> Listed<Vec<(i32, i64)>> {
    let queue = resolve(&context, topic, &dlq_ref).await?;
    let ledger = Ledger::find(&queue.admin, &context.config.ledger_topic).await;
    let Some(ledger) = ledger.map_err(describe)? else {
        return Ok(Vec::new());
    };
    let topic = queue.admin.topic(topic).await.map_err(describe)?;
    let handle = queue.bind(ledger, topic.found().ok_or("no topic")?.id);
    let history = handle.history().await.map_err(describe)?;

    let mut unsettled = Vec::new();
    for (partition, offsets) in &history.unsettled(&queue.group) {
        unsettled.extend(offsets.iter().map(|offset| (*partition, offset)));
    }
    Ok(unsettled)
}

async fn resolve(context: &Context, topic: &str, dlq_ref: &DlqRef) -> Listed<Queue> {
    let object = context.get_queue(NAMESPACE, dlq_ref).await;
    let object = object.map_err(describe)?.ok_or("no queue")?;
    let settings = context
        .connections
        .resolve(&context.client, NAMESPACE, object.kafka())
        .await
        .expect("no Secret is needed");
    let queue = Queue::resolve(&*object, topic.into(), settings, context.services());
    Ok(queue.ok_or("no status")?)
}

fn describe(error: impl ToString) -> String {
    error.to_string()
}
