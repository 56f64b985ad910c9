//! Compares the status, the lists and a preview with the model.

use super::{ExpectedState, History};
use crate::simulation::actors::Kind;
use crate::simulation::api_server::NAMESPACE;
use crate::simulation::kafka::{DEAD_LETTERS, GROUP};
use bytes::Bytes;
use futures::FutureExt;
use redrive::api::dlq_query::{AnswerKey, DLQQuerySpec, MessagesAnswer, Recipient};
use redrive::controllers::context::Context;
use redrive_core::query;
use redrive_core::queue::Queue;
use serde_json::{Value, json};

impl<K: Kind> History<K> {
    pub(super) fn check(&mut self) {
        let processed = self.processed();
        assert!(
            processed.windows(2).all(|pair| pair[0] != pair[1]),
            "processed twice: {processed:?}"
        );

        let pending = self.values(ExpectedState::Pending);
        let unconfirmed = self.values(ExpectedState::Unconfirmed);
        self.check_status(pending.len() as i64, unconfirmed.len() as i64);
        assert_eq!(self.list(json!({})), pending, "the default list");
        assert_eq!(
            self.list(json!({"unconfirmed": true})),
            unconfirmed,
            "the unconfirmed list"
        );
        assert_eq!(self.preview(), pending.len() as i64, "the preview");
    }

    fn values(&self, state: ExpectedState) -> Vec<Bytes> {
        let mut values: Vec<_> = self
            .in_state(state)
            .map(|(_, message)| message.value.clone())
            .collect();
        values.sort();
        values
    }

    fn check_status(&mut self, pending: i64, unconfirmed: i64) {
        let is_shown = self.world.reaches(|world| {
            let mut backlogs = world
                .statuses()
                .filter_map(|status| status?.backlog.as_ref());
            let shown = backlogs
                .next()
                .map(|backlog| (backlog.not_replayed, backlog.unconfirmed.unwrap_or(0)));
            world.is_counted() && shown == Some((Some(pending + unconfirmed), unconfirmed))
        });
        assert!(
            is_shown,
            "the status never showed {pending} pending and {unconfirmed} unconfirmed"
        );
    }

    fn list(&mut self, selection: Value) -> Vec<Bytes> {
        let spec = json!({"dlqRef": {"kind": K::KIND, "name": GROUP}, "messages": {"selection": selection, "limit": 100}});
        let spec = serde_json::from_value(spec).expect("a query");
        let task = self
            .world
            .operators
            .leader()
            .expect("a leader")
            .spawn(|context| list(context, spec).boxed());
        self.world.wait_until("the list", |_| task.is_finished());

        let mut values = task
            .now_or_never()
            .expect("the task has finished")
            .expect("an answer");
        values.sort();
        values
    }

    fn preview(&mut self) -> i64 {
        let name = self.create(json!({}));
        self.world.wait_until("the preview", |world| {
            world.api.replays.objects[&name]
                .status
                .as_ref()
                .is_some_and(|status| status.preview.is_some())
        });
        self.world
            .api
            .replays
            .delete(&name)
            .status
            .and_then(|status| status.preview)
            .expect("a preview")
            .messages
    }
}

async fn list(context: Context, mut spec: DLQQuerySpec) -> Vec<Bytes> {
    let object = context
        .get_queue(NAMESPACE, &spec.dlq_ref)
        .await
        .expect("the API server")
        .expect("the queue");
    let settings = context
        .connections
        .resolve(&context.client, NAMESPACE, object.kafka())
        .await
        .expect("settings");
    let queue = Queue::resolve(&*object, DEAD_LETTERS.into(), settings, context.services())
        .expect("a status");
    let key = AnswerKey::generate();
    let recipient = Recipient::new(&key.public()).expect("a valid key");
    let (last_count, cache) = Default::default();

    let mut values = Vec::new();
    loop {
        let page = query::answer(
            &spec,
            Some(&recipient),
            &queue,
            &context.backlogs,
            &last_count,
            &cache,
            &context.edit_key,
        );
        let page = page.await.expect("a page");
        let answer: MessagesAnswer =
            serde_json::from_slice(&key.open(&page.answer).expect("it opens")).expect("JSON");
        values.extend(
            answer
                .messages
                .into_iter()
                .map(|message| Bytes::from(message.value.expect("a value").bytes)),
        );
        if page.cursor.is_none() {
            return values;
        }
        spec.messages.as_mut().expect("a list").cursor = page.cursor;
    }
}
