//! Reads Protobuf's binary encoding.
//!
//! prost-reflect's `DynamicMessage` cannot limit the number of items, shuffles maps and does not
//! say where a broken message fails, so it is used only in tests.

mod message_type;
mod well_known;
pub mod wire;

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;

use smol_str::format_smolstr;

use super::cursor::{Cursor, from_zigzag};
use super::framing::Frame;
use super::limits::Budget;
use super::{Body, DecodeError, Decoded, Format, Note, logical, text};
use crate::schema::protobuf::{
    Field, FieldType, MessageDefinition, MessageId, ProtobufSchema, WellKnown,
};
use crate::{Text, Value};
use wire::{WireField, WireType};

pub fn decode_framed(schema: &ProtobufSchema, bytes: &[u8], frame: &Frame<'_>) -> Decoded {
    let resolved = match message_type::resolve(schema, bytes, frame) {
        Ok(resolved) => resolved,
        Err(error) => return Decoded::new(Format::Protobuf, Err(error)),
    };
    let decode_as = |id| decode(schema, id, bytes, resolved.body_start);
    let fits = |decoded: &Decoded| decoded.value.is_ok() && decoded.notes.is_empty();
    match resolved.candidates {
        [None, None] => Decoded::new(
            Format::Protobuf,
            Err(DecodeError::UnknownMessageType(frame.id)),
        ),
        [Some(likelier), Some(other)] if likelier != other => {
            let decoded = decode_as(likelier);
            if fits(&decoded) {
                decoded
            } else {
                Some(decode_as(other)).filter(fits).unwrap_or(decoded)
            }
        }
        [Some(id), _] | [None, Some(id)] => decode_as(id),
    }
}

pub fn decode(schema: &ProtobufSchema, id: MessageId, payload: &[u8], start: usize) -> Decoded {
    let mut reader = ProtobufReader {
        schema,
        payload,
        budget: Budget::default(),
        unknown_fields: 0,
        has_invalid_utf8: false,
    };
    let mut decoded = Decoded::new(
        Format::Protobuf,
        reader.whole_message(id, start..payload.len()),
    );
    decoded.body = Body {
        start,
        message: Some(id),
    };

    if decoded.value.is_ok() {
        if reader.unknown_fields > 0 {
            decoded
                .notes
                .push(Note::UnknownFields(reader.unknown_fields));
        }
        if reader.has_invalid_utf8 {
            decoded.notes.push(Note::InvalidUtf8);
        }
    }
    decoded
}

struct ProtobufReader<'a> {
    schema: &'a ProtobufSchema,
    payload: &'a [u8],
    budget: Budget,
    unknown_fields: usize,
    has_invalid_utf8: bool,
}

/// The occurrences of a message's fields, each list sorted by field number and otherwise in wire
/// order.
struct Occurrences {
    known: Vec<WireField>,
    unknown: Vec<WireField>,
}

impl<'a> ProtobufReader<'a> {
    fn whole_message(&mut self, id: MessageId, range: Range<usize>) -> Result<Value, DecodeError> {
        self.message(
            id,
            &[WireField {
                number: 0,
                wire_type: WireType::Bytes,
                bits: 0,
                range,
            }],
        )
    }

    /// A message that occurs several times is merged, as if its `parts` were concatenated.
    fn message(&mut self, id: MessageId, parts: &[WireField]) -> Result<Value, DecodeError> {
        let message = &self.schema.messages[id];
        self.budget.enter()?;
        let occurrences = self.split(message, parts)?;
        let value = match message.well_known {
            Some(WellKnown::Any) if occurrences.unknown.is_empty() => {
                self.any(message, &occurrences.known)?
            }
            Some(well_known) if occurrences.unknown.is_empty() => {
                let value = well_known::simplify(well_known, self.fields(message, &occurrences)?);
                self.budget.add_scalar(&value)?;
                value
            }
            _ => Value::Object(self.fields(message, &occurrences)?.into()),
        };
        self.budget.leave();
        Ok(value)
    }

    fn split(
        &mut self,
        message: &MessageDefinition,
        parts: &[WireField],
    ) -> Result<Occurrences, DecodeError> {
        let mut known = Vec::new();
        let mut unknown = Vec::new();
        let mut oneof_occurrences = 0;
        for part in parts {
            let mut cursor = self.cursor(part);
            while cursor.remaining() > 0 {
                let occurrence = wire::read_field(&mut cursor, &mut self.budget)?;
                match message.field(occurrence.number) {
                    Some(field) if accepts(field, occurrence.wire_type) => {
                        oneof_occurrences += usize::from(field.oneof.is_some());
                        known.push(occurrence);
                    }
                    // Like other parsers, treat a field with the wrong wire type as unknown.
                    _ => unknown.push(occurrence),
                }
            }
        }
        if oneof_occurrences > 1 {
            drop_replaced_oneof_members(message, &mut known);
        }
        known.sort_by_key(|occurrence| occurrence.number);
        unknown.sort_by_key(|occurrence| occurrence.number);
        Ok(Occurrences { known, unknown })
    }

    /// Returns the known fields by number, including absent ones that have a default, and then the
    /// unknown ones.
    fn fields(
        &mut self,
        message: &MessageDefinition,
        occurrences: &Occurrences,
    ) -> Result<Vec<(Text, Value)>, DecodeError> {
        let mut fields = Vec::with_capacity(message.defaulted.len());
        let mut defaulted = message
            .defaulted
            .iter()
            .map(|index| &message.fields[*index])
            .peekable();
        for same_field in occurrences.known.chunk_by(|a, b| a.number == b.number) {
            let number = same_field[0].number;
            while let Some(field) = defaulted.next_if(|field| field.number <= number) {
                if field.number < number {
                    fields.push(self.field(message, field, &[])?);
                }
            }
            let field = message.field(number).expect("the field is known");
            fields.push(self.field(message, field, same_field)?);
        }
        for field in defaulted {
            fields.push(self.field(message, field, &[])?);
        }
        for same_field in occurrences.unknown.chunk_by(|a, b| a.number == b.number) {
            fields.push(self.unknown_field(same_field)?);
        }
        fields.shrink_to_fit();
        Ok(fields)
    }

    fn field(
        &mut self,
        message: &MessageDefinition,
        field: &Field,
        occurrences: &[WireField],
    ) -> Result<(Text, Value), DecodeError> {
        self.budget.add_text(field.name.len())?;
        self.budget.add_items(usize::from(occurrences.is_empty()))?;
        let value = match field.field_type {
            FieldType::Message(id)
                if field.is_repeated && self.schema.messages[id].is_map_entry =>
            {
                self.map(&self.schema.messages[id], occurrences)?
            }
            field_type if field.is_repeated => self.list(message, field_type, occurrences)?,
            field_type => self.singular(message, field_type, occurrences)?,
        };
        Ok((field.name.clone(), value))
    }

    /// The last occurrence wins. Without any, the value is the type's default.
    fn singular(
        &mut self,
        message: &MessageDefinition,
        field_type: FieldType,
        occurrences: &[WireField],
    ) -> Result<Value, DecodeError> {
        let last = occurrences.last();
        let range = last.map_or(0..0, |last| last.range.clone());
        let value = match field_type {
            FieldType::Message(id) | FieldType::Group(id) => return self.message(id, occurrences),
            FieldType::String => self.string(range, message.requires_utf8)?,
            FieldType::Bytes => logical::base64(&self.payload[range]),
            _ => self.number(field_type, last.map_or(0, |last| last.bits)),
        };
        self.budget.add_scalar(&value)?;
        Ok(value)
    }

    fn list(
        &mut self,
        message: &MessageDefinition,
        field_type: FieldType,
        occurrences: &[WireField],
    ) -> Result<Value, DecodeError> {
        let wire_type = WireType::of(field_type);
        let mut items = Vec::with_capacity(occurrences.len());
        for occurrence in occurrences {
            if occurrence.wire_type == wire_type {
                items.push(self.singular(message, field_type, std::slice::from_ref(occurrence))?);
                continue;
            }
            let mut packed = self.cursor(occurrence);
            while packed.remaining() > 0 {
                let item = self.number(field_type, wire::read_number(&mut packed, wire_type)?);
                self.budget.add_items(1)?;
                self.budget.add_scalar(&item)?;
                items.push(item);
            }
        }
        Ok(Value::Array(items))
    }

    fn map(
        &mut self,
        entry_type: &MessageDefinition,
        entries: &[WireField],
    ) -> Result<Value, DecodeError> {
        self.budget.enter()?;
        let mut map = Vec::with_capacity(entries.len());
        for entry in entries {
            let occurrences = self.split(entry_type, std::slice::from_ref(entry))?;
            let mut fields = self
                .fields(entry_type, &occurrences)?
                .into_iter()
                .map(|(_, value)| value);
            let key = match fields.next().unwrap_or_default() {
                Value::String(key) => key,
                other => other.to_json().into(),
            };
            map.push((key, fields.next().unwrap_or_default()));
        }
        self.budget.leave();
        Ok(Value::Object(map.into()))
    }

    /// Unpacks the embedded message if the schema has its type. Otherwise, it stays bytes.
    fn any(
        &mut self,
        any: &MessageDefinition,
        occurrences: &[WireField],
    ) -> Result<Value, DecodeError> {
        let (type_urls, contents) =
            occurrences.split_at(occurrences.partition_point(|field| field.number == 1));
        let type_url = self.singular(any, FieldType::String, type_urls)?;
        let id = type_url
            .as_str()
            .and_then(|url| self.schema.by_full_name(url.rsplit('/').next()?));
        let content = match id {
            Some(id) => {
                self.whole_message(id, contents.last().map_or(0..0, |last| last.range.clone()))?
            }
            None => self.singular(any, FieldType::Bytes, contents)?,
        };
        self.budget.add_items(2)?;
        let mut fields = vec![(Text::new_inline("@type"), type_url)];
        match content {
            Value::Object(object)
                if id.is_some_and(|id| self.schema.messages[id].well_known.is_none()) =>
            {
                fields.extend(object);
            }
            content => fields.push((Text::new_inline("value"), content)),
        }
        Ok(Value::Object(fields.into()))
    }

    /// Names the field `#` and its number. Its type is unknown, so content is text if it can be,
    /// and base64 otherwise.
    fn unknown_field(&mut self, occurrences: &[WireField]) -> Result<(Text, Value), DecodeError> {
        self.unknown_fields += 1;
        let mut values = Vec::with_capacity(occurrences.len());
        for occurrence in occurrences {
            let content = &self.payload[occurrence.range.clone()];
            let value = match str::from_utf8(content) {
                _ if occurrence.wire_type.is_number() => occurrence.bits.into(),
                Ok(content) if !content.contains(text::is_binary) => content.into(),
                _ => logical::base64(content),
            };
            self.budget.add_scalar(&value)?;
            values.push(value);
        }
        let value = if values.len() == 1 {
            values.remove(0)
        } else {
            Value::Array(values)
        };
        Ok((format_smolstr!("#{}", occurrences[0].number), value))
    }

    fn string(&mut self, range: Range<usize>, requires_utf8: bool) -> Result<Value, DecodeError> {
        let bytes = &self.payload[range.clone()];
        let text = match str::from_utf8(bytes) {
            Ok(text) => Cow::Borrowed(text),
            Err(error) if requires_utf8 => {
                let cursor = Cursor::new(Format::Protobuf, self.payload, range.clone());
                return Err(cursor.invalid("UTF-8 sequence", range.start + error.valid_up_to()));
            }
            Err(_) => {
                self.has_invalid_utf8 = true;
                String::from_utf8_lossy(bytes)
            }
        };
        Ok(Value::String(Text::new(text)))
    }

    /// The casts truncate and reinterpret bits as the encoding specifies.
    fn number(&self, field_type: FieldType, bits: u64) -> Value {
        match field_type {
            FieldType::Double => logical::double(f64::from_bits(bits)),
            FieldType::Float => logical::float(f32::from_bits(bits as u32)),
            FieldType::Int32 | FieldType::Sfixed32 => (bits as i32).into(),
            FieldType::Int64 | FieldType::Sfixed64 => (bits as i64).into(),
            FieldType::Uint32 | FieldType::Fixed32 => (bits as u32).into(),
            FieldType::Sint32 => from_zigzag(u64::from(bits as u32)).into(),
            FieldType::Sint64 => from_zigzag(bits).into(),
            FieldType::Bool => Value::Bool(bits != 0),
            FieldType::Enum(id) => {
                let number = bits as i32;
                self.schema.enums[id]
                    .get(&number)
                    .map_or_else(|| number.into(), |name| Value::String(name.clone()))
            }
            _ => bits.into(),
        }
    }

    fn cursor(&self, field: &WireField) -> Cursor<'a> {
        Cursor::new(Format::Protobuf, self.payload, field.range.clone())
    }
}

/// A repeated number may be packed or not, whatever the schema says.
pub fn accepts(field: &Field, wire_type: WireType) -> bool {
    let expected = WireType::of(field.field_type);
    wire_type == expected
        || (field.is_repeated && expected.is_number() && wire_type == WireType::Bytes)
}

/// Setting a member of a oneof clears the others, so only the last run of occurrences of one member
/// counts.
fn drop_replaced_oneof_members(message: &MessageDefinition, occurrences: &mut Vec<WireField>) {
    let oneof = |occurrence: &WireField| message.field(occurrence.number)?.oneof;
    // For each oneof, the member that was set last and the index at which its run starts.
    let mut last_runs = HashMap::new();
    for (index, occurrence) in occurrences.iter().enumerate() {
        let Some(oneof) = oneof(occurrence) else {
            continue;
        };
        if last_runs
            .get(&oneof)
            .is_none_or(|(number, _)| *number != occurrence.number)
        {
            last_runs.insert(oneof, (occurrence.number, index));
        }
    }
    let mut index = 0;
    occurrences.retain(|occurrence| {
        let is_current = oneof(occurrence).is_none_or(|oneof| index >= last_runs[&oneof].1);
        index += 1;
        is_current
    });
}
