//! Compares the status, the counts, the causes, the lists and a preview with the model.

use super::{ExpectedState, History};
use crate::actors::Kind;
use crate::kafka::GROUP;
use bytes::Bytes;
use redrive::api::Preview;
use redrive::api::dlq_query::{GroupsAnswer, WhyAnswer};
use redrive::kafka::offset_set::PartitionSets;
use redrive_core::backlog::parse_offsets;
use serde_json::{Value, json};
use std::collections::BTreeSet;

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
        self.check_totals(pending.len() as u64, unconfirmed.len() as u64);
        assert_eq!(self.list(json!({})), pending, "the default list");
        assert_eq!(
            self.list(json!({"unconfirmed": true})),
            unconfirmed,
            "the unconfirmed list"
        );
        // Dead letters without a position are listed one by one, but each original is sent once.
        let distinct = BTreeSet::from_iter(&pending).len();
        assert_eq!(
            self.preview(json!({})).messages,
            distinct as i64,
            "the preview"
        );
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

    /// The answers that the screens are built from must divide the same messages.
    fn check_totals(&mut self, pending: u64, unconfirmed: u64) {
        let table: GroupsAnswer = self.world.ask(GROUP, "groups").expect("a count");
        let open = table.open.expect("a live count");
        let listed = parse_offsets(&table.offsets.expect("the offsets"));
        assert_eq!(
            [open.messages, open.unconfirmed, table.messages],
            [pending + unconfirmed, unconfirmed, pending],
            "the count"
        );
        if let Some(parts) = open.auto_replay {
            let total = parts.waiting - parts.unconfirmed + parts.parked + parts.outside_selection;
            assert_eq!(total, pending as i64, "{parts:?}");
        }

        let why: WhyAnswer = self.world.ask(GROUP, "why").expect("an analysis");
        let mut explained = PartitionSets::new();
        for cause in &why.causes {
            explained.add(&parse_offsets(&cause.offsets));
        }
        let causes: u64 = why.causes.iter().map(|cause| cause.messages).sum();
        assert_eq!(
            [causes, why.unconfirmed.unwrap_or(0)],
            [pending, unconfirmed],
            "the causes"
        );
        assert_eq!(
            explained.intersection(&listed).count(),
            pending,
            "the causes that a screen shows"
        );
    }

    fn list(&mut self, selection: Value) -> Vec<Bytes> {
        let messages = self.world.list_messages(GROUP, selection).expect("a list");
        let mut values: Vec<_> = messages
            .into_iter()
            .map(|message| Bytes::from(message.value.expect("a value").bytes))
            .collect();
        values.sort();
        values
    }

    pub(super) fn preview(&mut self, fields: Value) -> Preview {
        let name = self.create(fields);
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
    }
}
