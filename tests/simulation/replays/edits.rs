//! The user's edits, and the invariants about them. An edit only appends a mark, so a value still
//! identifies its message.

use super::Replays;
use super::messages::Messages;
use super::oracle::WrittenRecord;
use crate::api_server::NAMESPACE;
use crate::kafka::{DEAD_LETTERS, GROUP, NEW_VALUE_MARK, RULE_MARK, SOURCE};
use crate::system::trace;
use crate::world::World;
use redrive::api::dlq_query::NewValue;
use redrive::ledger::Start;
use redrive_core::payload::edit::queue_name;
use serde_json::{Value, json};

impl World<Replays> {
    /// Returns `spec.edit`, which is usually null. A new value narrows `selection` to its message.
    pub fn choose_edit(&mut self, selection: &mut Value) -> Value {
        match self.rng.index(8) {
            0 | 1 => json!({"rules": [format!(r#". |= sub("$"; "{RULE_MARK}")"#)]}),
            2 => self.new_value(selection).unwrap_or_default(),
            _ => Value::Null,
        }
    }

    fn new_value(&mut self, selection: &mut Value) -> Option<Value> {
        let key = self.operators.leader()?.edit_key();
        let dead_letter = self.kafka.group.dead_letters.last()?;
        let (partition, offset) = dead_letter.location;
        let document = format!(
            "{}{NEW_VALUE_MARK}",
            str::from_utf8(dead_letter.value.as_ref()?).expect("text")
        );
        let queue = queue_name(NAMESPACE, dead_letter.topic, GROUP);
        let sealed = NewValue {
            salt: "salt".into(),
            queue,
            partition,
            offset,
            document,
        }
        .seal(&key);
        selection["offsets"] = json!([{"partition": partition, "ranges": offset.to_string()}]);
        Some(json!({"sealedValue": sealed.expect("a valid key")}))
    }
}

/// A replay with an edit sends nothing unedited, one without changes nothing, and no rule is
/// applied twice.
pub fn check_edits_are_applied(messages: &Messages<'_>) {
    let kafka = messages.kafka;
    let starts = kafka.entries::<Start>("start");
    for written in kafka.messages() {
        let Some(start) = starts
            .iter()
            .find(|start| start.value.uid == written.replay())
        else {
            continue;
        };
        let failed = kafka
            .dead_letter_of(&written)
            .expect("payload integrity was checked");
        let before = text(&failed.payload);
        let sent = text(&written.record.value);
        // Only the record's header shows that a rule was applied two or more replays ago.
        let may_lack_header =
            kafka.was_recreated(SOURCE) || messages.is_deleted(messages.origin(&failed.value));
        let is_expected = match start
            .value
            .edit
            .as_ref()
            .map(|edit| edit.description.as_str())
        {
            None => sent == before,
            Some("a new value") => sent == format!("{}{NEW_VALUE_MARK}", text(&failed.value)),
            Some(_) if before.ends_with(RULE_MARK) && sent == before => true,
            Some(_) => {
                sent == format!("{before}{RULE_MARK}")
                    && (!before.ends_with(RULE_MARK) || may_lack_header)
            }
        };
        assert!(
            is_expected,
            "faithful edits: {} sent {sent} for {before}",
            written.replay()
        );
        assert!(
            sent == before || written.is_marked_as_edited(),
            "faithful edits: {sent} has no redrive.edited header"
        );
        if sent != before {
            trace(if sent.ends_with(RULE_MARK) {
                "END a rule was applied"
            } else {
                "END a new value was sent"
            });
        }
    }
}

/// Once an edit may have reached a topic, its original is never sent there. "No duplicates" covers
/// the opposite order. Nothing can stop an uncertain record that a user has resent meanwhile.
pub fn check_no_original_after_edit(messages: &Messages<'_>) {
    let kafka = messages.kafka;
    // Without the evidence that links its dead letters, the user decides about each.
    if kafka.was_recreated(SOURCE) || kafka.was_recreated(DEAD_LETTERS) {
        return;
    }
    let is_edited = |written: &&WrittenRecord<'_>| written.record.value != *written.value;
    let all = kafka.messages();
    for edited in all
        .iter()
        .filter(is_edited)
        .filter(|edited| messages.is_traceable(edited.value))
    {
        let is_later_original = |other: &&WrittenRecord<'_>| {
            other.record.value == *edited.value
                && other.position.0 == edited.position.0
                && other.origin.at > edited.origin.at
                && !other.is_late()
        };
        let original = all
            .iter()
            .find(is_later_original)
            .map(WrittenRecord::replay);
        assert_eq!(
            original,
            None,
            "one version: {} had sent an edit of {:?}",
            edited.replay(),
            edited.value
        );
    }
}

fn text(value: &Option<bytes::Bytes>) -> &str {
    str::from_utf8(value.as_deref().unwrap_or_default()).expect("text")
}
