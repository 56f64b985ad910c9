//! A selected dead letter, reduced to what a replay needs to find, order and send its message.

use crate::kafka::record::Headers;
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::dead_letter::{DeadLetterId, Source};
use crate::ledger::{Origin, Position};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedDeadLetter {
    /// The partition and offset in the dead-letter topic.
    pub partition: i32,
    pub offset: i64,
    pub source: Source,
    /// Nil unless the dead letter is known to come from the current topic of that name.
    pub source_id: TopicId,
    /// Set if the record that failed is a replayed one.
    pub replayed_from: Option<Box<Origin>>,
    /// Whether that record is in a replay topic.
    pub is_from_replay_topic: bool,
    /// The attempt number that a replay would have: 1, unless the message was replayed before and
    /// returned.
    pub attempt: u32,
    /// The dead letter's context headers, if the replay forwards them.
    pub error_headers: Headers,
}

impl SelectedDeadLetter {
    /// A dead letter whose record a producer wrote.
    pub fn new(partition: i32, offset: i64, source: Source, source_id: TopicId) -> Self {
        Self {
            partition,
            offset,
            source,
            source_id,
            replayed_from: None,
            is_from_replay_topic: false,
            attempt: 1,
            error_headers: Headers::default(),
        }
    }

    /// See [`super::Message::main_source`].
    pub fn main_source(&self) -> &Coordinates {
        match &self.replayed_from {
            Some(origin) if self.is_from_replay_topic => &origin.at,
            _ => self.source.stored_at(),
        }
    }

    /// See [`super::Message::main_topic`].
    pub fn main_topic(&self) -> &str {
        match &self.source {
            Source::Unknown {
                topic: Some(topic), ..
            } => topic,
            _ => &self.main_source().topic,
        }
    }

    pub fn id(&self) -> DeadLetterId {
        DeadLetterId {
            partition: self.partition,
            offset: self.offset,
        }
    }

    /// The position by which a replay sorts.
    pub fn sort_position(&self) -> Position<'_> {
        if self.source.is_found() {
            Position::new(self.source.stored_at(), self.source_id)
        } else {
            self.origin()
        }
    }

    pub fn origin(&self) -> Position<'_> {
        self.replayed_from.as_ref().map_or(
            Position::new(self.source.record(), self.source_id),
            |origin| origin.position(),
        )
    }
}
