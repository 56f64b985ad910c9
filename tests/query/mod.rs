//! Tests DLQQuery through the same client code that the plugin uses.

pub mod confidentiality;
mod history;
mod lifecycle;
mod lists;
mod slow_expressions;

use crate::support::{Scenario, WAIT_TIMEOUT, base64};
use kube::runtime::wait::await_condition;
use kube::{Api, ResourceExt};
use redrive::api::dlq_query::*;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

fn queries(scenario: &Scenario) -> Api<DLQQuery> {
    Api::namespaced(scenario.dlqs().into_client(), &scenario.namespace)
}

async fn wait_until_finished(api: &Api<DLQQuery>, name: &str) -> DLQQuery {
    let finished = await_condition(api.clone(), name, |query: Option<&DLQQuery>| {
        query.is_some_and(DLQQuery::is_finished)
    });
    let result = tokio::time::timeout(WAIT_TIMEOUT, finished)
        .await
        .expect("the query finishes in time");
    result
        .expect("the watch succeeds")
        .expect("the query exists")
}

/// Creates the query, waits for it to finish, and deletes it.
pub async fn round_trip(scenario: &Scenario, query: &DLQQuery) -> DLQQuery {
    let api = queries(scenario);
    let name = api
        .create(&Default::default(), query)
        .await
        .expect("the query is created")
        .name_any();
    let query = wait_until_finished(&api, &name).await;
    api.delete(&name, &Default::default())
        .await
        .expect("the query is deleted");
    query
}

pub fn new_pager<Q: Question + DeserializeOwned>(
    scenario: &Scenario,
    question: Value,
) -> QueryPager<Q> {
    QueryPager::new(
        &scenario.name,
        serde_json::from_value(question).expect("the question is valid"),
    )
}

/// Runs queries until the pager has a complete result, and returns the pager.
async fn run_pager<Q: Question + DeserializeOwned>(
    scenario: &Scenario,
    question: Value,
) -> QueryPager<Q> {
    let mut pager = new_pager(scenario, question);
    while let Some(query) = pager.next_query() {
        pager
            .take(&round_trip(scenario, &query).await)
            .expect("the query succeeds");
    }
    pager
}

pub async fn run_query<Q: Question + DeserializeOwned>(
    scenario: &Scenario,
    question: Value,
) -> Q::Answer {
    run_pager::<Q>(scenario, question)
        .await
        .answer
        .expect("the query has a result")
}

async fn list(scenario: &Scenario, question: Value) -> Vec<Message> {
    run_query::<MessagesQuestion>(scenario, question)
        .await
        .messages
}

async fn read_message(scenario: &Scenario, row: &Message) -> MessageAnswer {
    run_query::<MessageQuestion>(
        scenario,
        json!({"partition": row.partition, "offset": row.offset}),
    )
    .await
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

/// Sets up a queue whose consumer has rejected these records.
async fn queue_with_rejected(name: &str, dlq: Value, records: &[Value]) -> Scenario {
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(dlq).await;
    scenario.until_dlq("Ready", "True").await;
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(records.len()).await;
    scenario
}

/// Builds a query. Its result is unencrypted unless `spec` sets `answerTo`.
fn new_query(dlq: &str, spec: Value) -> DLQQuery {
    let spec = crate::support::apply::merge_patch(&json!({"dlqRef": {"name": dlq}}), spec);
    serde_json::from_value(json!({"metadata": {"generateName": "q-"}, "spec": spec}))
        .expect("the query is valid")
}
