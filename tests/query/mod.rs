//! DLQQuery, asked as the plugin asks it.

mod history;
mod lifecycle;
mod lists;
mod confidentiality;

use crate::support::{PATIENCE, Story, base64};
use kube::runtime::wait::await_condition;
use kube::{Api, ResourceExt};
use redrive::api::dlq_query::*;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

fn queries(story: &Story) -> Api<DLQQuery> {
    Api::namespaced(story.dlqs().into_client(), &story.namespace)
}

async fn over(api: &Api<DLQQuery>, name: &str) -> DLQQuery {
    let over = await_condition(api.clone(), name, |query: Option<&DLQQuery>| query.is_some_and(DLQQuery::is_over));
    tokio::time::timeout(PATIENCE, over).await.expect("an answer").expect("a watch").expect("the query")
}

/// Creates it, waits for its end and deletes it.
pub async fn round_trip(story: &Story, query: &DLQQuery) -> DLQQuery {
    let api = queries(story);
    let name = api.create(&Default::default(), query).await.expect("it is taken").name_any();
    let query = over(&api, &name).await;
    api.delete(&name, &Default::default()).await.expect("it is deleted");
    query
}

pub fn asking<Q: Question + DeserializeOwned>(story: &Story, question: Value) -> Asking<Q> {
    Asking::new(&story.name, serde_json::from_value(question).expect("a question"))
}

async fn try_ask<Q: Question + DeserializeOwned>(story: &Story, question: Value) -> Result<Asking<Q>, AskError> {
    let mut asking = asking(story, question);
    while let Some(query) = asking.next_query() {
        asking.take(&round_trip(story, &query).await)?;
    }
    Ok(asking)
}

pub async fn ask<Q: Question + DeserializeOwned>(story: &Story, question: Value) -> Q::Answer {
    try_ask::<Q>(story, question).await.expect("it is answered").answer.expect("a page")
}

async fn list(story: &Story, question: Value) -> Vec<Message> {
    ask::<MessagesQuestion>(story, question).await.messages
}

async fn whole(story: &Story, of: &Message) -> MessageAnswer {
    ask::<MessageQuestion>(story, json!({"partition": of.partition, "offset": of.offset})).await
}

fn text(content: &Option<Content>) -> &str {
    content.as_ref().and_then(Content::text).unwrap_or("-")
}

fn keys(messages: &[Message]) -> Vec<&str> {
    messages.iter().map(|message| text(&message.key)).collect()
}

fn record(key: &str, value: &str, header: &str) -> Value {
    json!({"key": base64(key), "value": base64(value), "partition": 0, "headers": [["h", base64(header)]]})
}

/// A story in which a consumer has rejected these records.
async fn rejected(name: &str, dlq: Value, records: &[Value]) -> Story {
    let story = Story::begin(name).await;
    story.apply_dlq(dlq).await;
    story.until_dlq("Ready", "True").await;
    story.clients.ask("produce", json!({"topic": name, "records": records})).await;
    story.reject_until(records.len()).await;
    story
}

/// In clear, unless the spec says otherwise.
fn query(dlq: &str, spec: Value) -> DLQQuery {
    let spec = crate::support::apply::with(&json!({"dlqRef": {"name": dlq}}), spec);
    serde_json::from_value(json!({"metadata": {"generateName": "q-"}, "spec": spec})).expect("a DLQQuery")
}
