//! Builds the row for one message: its failure, and as much of its decoded payload as the query
//! asked for. Pure.

use super::error::QueryError;
use super::time;
use crate::api::dlq_query::{
    Content, Decoded, Message, MessageAnswer, MessageHeader, Origin, RecordLocation,
};
use crate::api::{MAX_QUOTED_CHARS, clip};
use crate::kafka::Coordinates;
use crate::kafka::record::Record;
use crate::message::resolve::PayloadSource;
use crate::message::{Doubt, State};
use crate::payload::schemas::PayloadError;
use crate::scan::scanner::incremental::ResolvedMessage;
use crate::scan::select::cause;
use redrive_payload::{Column, DecodeError, DecodedMessage, Decoder, Header, Masks, Search, Value};

/// Limits the columns of one message, each of which can repeat its whole value.
const MAX_COLUMN_BYTES: usize = 64 << 20;

/// What a row shows of a payload.
pub struct View {
    pub columns: Vec<Column>,
    pub searches: Vec<Search>,
    pub max_key_bytes: usize,
    /// Applies to the bytes, to the decoded value and to each column. With 0, the value is not
    /// decoded.
    pub max_value_bytes: usize,
}

/// A decoder for some records, and why it lacks schemas that they need.
pub struct Decoding {
    pub decoder: Decoder,
    pub failure: Option<PayloadError>,
    pub masks: Masks,
    /// Whether their dead letters have the timestamps of the original records.
    pub has_original_timestamps: bool,
}

pub fn parse_columns(expressions: &[String]) -> Result<Vec<Column>, QueryError> {
    let parse = |(index, text): (usize, &String)| {
        Column::parse(text).map_err(|source| QueryError::InvalidColumn { index, source })
    };
    expressions.iter().enumerate().map(parse).collect()
}

impl View {
    /// A view that truncates nothing.
    pub fn whole(columns: &[String]) -> Result<Self, QueryError> {
        let columns = parse_columns(columns)?;
        Ok(Self {
            columns,
            searches: Vec::new(),
            max_key_bytes: usize::MAX,
            max_value_bytes: usize::MAX,
        })
    }

    /// Returns the row with the original record's headers and timestamp.
    pub fn message(
        &self,
        resolved: &ResolvedMessage<Record>,
        decoding: &Decoding,
    ) -> Result<MessageAnswer, QueryError> {
        let is_original = resolved.message.resolution.payload == PayloadSource::Original
            && resolved.message.dead_letter.source.is_known();
        let original = if is_original {
            resolved.record.as_ref()
        } else {
            None
        };
        let (message, headers) = self.row_with(resolved, decoding, headers)?;
        Ok(MessageAnswer {
            expired_locks: None,
            message,
            produced_at: original
                .filter(|record| record.timestamp >= 0)
                .map(|record| time(record.timestamp)),
            headers,
            trace: resolved.error.trace.clone(),
            attempts: Vec::new(),
            history: Vec::new(),
            history_incomplete: false,
            draft: None,
            states_unknown: false,
        })
    }

    pub fn row(
        &self,
        resolved: &ResolvedMessage<Record>,
        decoding: &Decoding,
    ) -> Result<Message, QueryError> {
        Ok(self.row_with(resolved, decoding, |_| ())?.0)
    }

    /// Returns the row, and what `extract` takes from the payload. No other code here sees the
    /// record without its masks.
    fn row_with<T: Default>(
        &self,
        resolved: &ResolvedMessage<Record>,
        decoding: &Decoding,
        extract: fn(&DecodedMessage<'_>) -> T,
    ) -> Result<(Message, T), QueryError> {
        let row = Message {
            original_timestamp: decoding.has_original_timestamps,
            masked: !decoding.masks.is_empty(),
            ..without_payload(resolved)
        };
        let Some(record) = &resolved.record else {
            return Ok((
                Message {
                    columns: vec![None; self.columns.len()],
                    ..row
                },
                T::default(),
            ));
        };
        let headers = record
            .headers
            .iter()
            .map(|header| (header.key, header.value));
        let topic = resolved.message.main_topic();
        let real = decoding.decoder.message(
            topic,
            record.key.as_deref(),
            record.value.as_deref(),
            headers,
        );
        decoding.masks.read(&real, |shown| {
            Ok((self.with_payload(row, shown, decoding)?, extract(shown)))
        })
    }

    fn with_payload(
        &self,
        row: Message,
        payload: &DecodedMessage<'_>,
        decoding: &Decoding,
    ) -> Result<Message, QueryError> {
        let (key, value) = (payload.raw_key(), payload.raw_value());
        let found = self
            .searches
            .iter()
            .filter_map(|search| search.find(payload));
        let shows_value = value.is_some() && self.max_value_bytes > 0;
        Ok(Message {
            key: key.map(|key| Content::excerpt(key, self.max_key_bytes)),
            value: value.map(|value| Content::excerpt(value, self.max_value_bytes)),
            decoded_key: key.map(|_| decoding.describe(payload.key(), self.max_key_bytes)),
            decoded_value: shows_value
                .then(|| decoding.describe(payload.value(), self.max_value_bytes)),
            columns: self.cells(payload)?,
            matches: found
                .map(|excerpt| Content::excerpt(excerpt.to_string().as_bytes(), usize::MAX))
                .collect(),
            ..row
        })
    }

    fn cells(&self, payload: &DecodedMessage<'_>) -> Result<Vec<Option<Content>>, QueryError> {
        let mut cells = Vec::new();
        let mut bytes = 0;
        for column in &self.columns {
            let mut values = column.values(payload).map_err(QueryError::SlowColumn)?;
            let value = if column.iterates() && !values.is_empty() {
                Some(Value::Array(values))
            } else {
                values.pop()
            };
            let cell = value.map(|value| json(&value, self.max_value_bytes));
            bytes += cell.as_ref().map_or(0, |cell| cell.bytes.len());
            if bytes > MAX_COLUMN_BYTES {
                return Err(QueryError::ColumnsTooLarge(MAX_COLUMN_BYTES >> 20));
            }
            cells.push(cell);
        }
        Ok(cells)
    }
}

fn headers(payload: &DecodedMessage<'_>) -> Vec<MessageHeader> {
    let header = |(name, value): &Header<'_>| MessageHeader {
        name: String::from_utf8_lossy(name).into(),
        value: value.map(|value| Content::excerpt(value, usize::MAX)),
    };
    payload.raw_headers().iter().map(header).collect()
}

fn json(value: &Value, max_bytes: usize) -> Content {
    Content::excerpt(value.to_json().as_bytes(), max_bytes)
}

impl Decoding {
    fn describe(&self, part: &redrive_payload::Decoded, max_bytes: usize) -> Decoded {
        let error = part.value.as_ref().err();
        // Without its schema, a sound record looks like binary data.
        let may_lack_schema = !matches!(
            error,
            None | Some(
                DecodeError::Malformed { .. }
                    | DecodeError::MalformedAndHidden { .. }
                    | DecodeError::SchemaMissing(_)
                    | DecodeError::Limit(_)
            )
        );
        let failure = if may_lack_schema {
            self.failure.as_ref()
        } else {
            None
        };
        Decoded {
            format: part.format.to_string(),
            schema_id: part.schema_id.map(|id| id.to_string()),
            json: part.value.as_ref().ok().map(|value| json(value, max_bytes)),
            error: failure
                .map(PayloadError::cause)
                .or_else(|| error.map(ToString::to_string)),
            error_position: match error {
                Some(DecodeError::Malformed { position, .. }) => Some(*position),
                _ => None,
            },
            schema_unavailable: failure.is_some(),
            notes: part.warnings().map(ToString::to_string).collect(),
        }
    }
}

fn without_payload(resolved: &ResolvedMessage<Record>) -> Message {
    let message = &resolved.message;
    let dead_letter = &message.dead_letter;
    let replayed = message.replayed.as_ref();
    let (state, unconfirmed) = message.state.to_answer();
    Message {
        partition: dead_letter.partition,
        offset: dead_letter.offset,
        dead_lettered_at: time(dead_letter.timestamp),
        source: record_location(dead_letter.source.stored_at()),
        source_topic: dead_letter.source.topic_alone().map(Into::into),
        first_source: replayed.map(|replayed| record_location(&replayed.origin.at)),
        origin_ambiguous: !dead_letter.source.is_known()
            || dead_letter.source.is_found()
            || message.resolution.replaced
            || message.facts.is_misplaced
            || replayed.is_some_and(|replayed| !replayed.is_origin_known),
        first_failed_at: replayed
            .and_then(|replayed| replayed.first_failed_at)
            .map(time),
        cause: cause(dead_letter.cause),
        error: clip(&dead_letter.message, MAX_QUOTED_CHARS),
        error_message: resolved.error.message.clone(),
        original_timestamp: false,
        deliveries: dead_letter.deliveries,
        returns: message.returns(),
        state,
        unconfirmed,
        redelivery: message
            .state
            .redelivery()
            .map(|redelivery| redelivery.cause),
        wrong_record_sent: message.state == State::Unconfirmed(Doubt::WrongRecord),
        closed_by: None,
        next_attempt: None,
        origin: match message.resolution.payload {
            PayloadSource::Original => Origin::Source,
            PayloadSource::Embedded => Origin::Copy,
            PayloadSource::Unavailable if resolved.is_read_denied => Origin::Forbidden,
            PayloadSource::Unavailable => Origin::Gone,
        },
        masked: false,
        key: None,
        value: None,
        decoded_key: None,
        decoded_value: None,
        columns: Vec::new(),
        matches: Vec::new(),
        edit: None,
    }
}

pub fn record_location(at: &Coordinates) -> RecordLocation {
    RecordLocation {
        topic: at.topic.clone(),
        partition: at.partition,
        offset: at.offset,
    }
}
