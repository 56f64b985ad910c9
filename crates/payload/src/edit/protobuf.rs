//! Writes Protobuf's binary encoding, copying the bytes of what an edit did not change.

mod scalar;
mod well_known;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;

use super::convert::write_varint;
use super::draft::{Draft, Member};
use super::{Cause, Failure};
use crate::decode::cursor::Cursor;
use crate::decode::limits::Budget;
use crate::decode::protobuf::accepts;
use crate::decode::protobuf::wire::{self, WireField, WireType};
use crate::schema::protobuf::{
    Field, FieldType, MessageDefinition, MessageId, ProtobufSchema, WellKnown,
};
use crate::{Format, Value};
use scalar::{write_content, write_number, write_tag};

/// `body` is the original, unless it is malformed.
pub fn write(
    schema: &ProtobufSchema,
    id: MessageId,
    body: Option<&[u8]>,
    draft: &Draft<'_>,
) -> Result<Vec<u8>, Failure> {
    let writer = Writer {
        schema,
        body: body.unwrap_or_default(),
    };
    let original = body
        .map(|body| writer.split(id, std::iter::once(0..body.len())))
        .transpose()?;
    writer.message(id, draft, original.as_deref())
}

/// One occurrence of a field in the original body.
#[derive(Clone)]
struct Occurrence {
    wire: WireField,
    /// Includes the tag.
    span: Range<usize>,
    is_known: bool,
}

/// The occurrences that a value was read from, unless it is new.
type Original<'o> = Option<&'o [Occurrence]>;

struct Writer<'a> {
    schema: &'a ProtobufSchema,
    body: &'a [u8],
}

/// A field whose original bytes are copied.
#[derive(PartialEq, Eq, Hash)]
struct KeptField {
    number: u32,
    is_known: bool,
}

impl Writer<'_> {
    /// Returns the fields of a message in wire order. A message that occurs several times has
    /// several `parts`.
    fn split(
        &self,
        id: MessageId,
        parts: impl Iterator<Item = Range<usize>>,
    ) -> Result<Vec<Occurrence>, Failure> {
        let mut occurrences = Vec::new();
        for part in parts {
            let mut cursor = Cursor::new(Format::Protobuf, self.body, part);
            while cursor.remaining() > 0 {
                let start = cursor.position();
                let wire = wire::read_field(&mut cursor, &mut Budget::default())?;
                let is_known = self.schema.messages[id]
                    .field(wire.number)
                    .is_some_and(|field| accepts(field, wire.wire_type));
                occurrences.push(Occurrence {
                    wire,
                    span: start..cursor.position(),
                    is_known,
                });
            }
        }
        Ok(occurrences)
    }

    /// Encodes a message that was read from the contents of the `original` occurrences.
    fn nested(
        &self,
        id: MessageId,
        draft: &Draft<'_>,
        original: Original<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let fields =
            original.map(|parts| self.split(id, parts.iter().map(|part| part.wire.range.clone())));
        self.message(id, draft, fields.transpose()?.as_deref())
    }

    fn message(
        &self,
        id: MessageId,
        draft: &Draft<'_>,
        original: Original<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let message = &self.schema.messages[id];
        if let Some(members) = well_known::to_fields(self, message, draft, original)? {
            return self
                .fields(message, &members, original)
                .map_err(Failure::without_first_step);
        }
        self.fields(
            message,
            &draft.fields().ok_or(Cause::Expected("an object"))?,
            original,
        )
    }

    fn fields(
        &self,
        message: &MessageDefinition,
        members: &[Member<'_>],
        original: Original<'_>,
    ) -> Result<Vec<u8>, Failure> {
        // A field number can occur both as a known field and, with the wrong wire type, as an
        // unknown one.
        let mut kept = HashSet::new();
        let mut written = BTreeMap::new();
        let mut present = Presence::default();
        for member in members {
            let is_kept = original.is_some() && member.value.is_original();
            if let Some(number) = member
                .name
                .strip_prefix('#')
                .and_then(|number| number.parse().ok())
            {
                if !is_kept {
                    return Err(Cause::UnknownFieldChanged.in_field(&member.name));
                }
                kept.insert(KeptField {
                    number,
                    is_known: false,
                });
                continue;
            }
            let field = message
                .fields
                .iter()
                .find(|field| field.name == *member.name);
            let field = field.ok_or_else(|| Cause::UnknownField.in_field(&member.name))?;
            if member.value.is_null() && !message.is_map_entry && !self.holds_null(field) {
                continue;
            }
            present
                .insert(field)
                .map_err(|cause| cause.in_field(&member.name))?;
            if is_kept {
                kept.insert(KeptField {
                    number: field.number,
                    is_known: true,
                });
                continue;
            }
            let own = original.map(|all| occurrences_of(field.number, all));
            let bytes = self.field(message, field, &member.value, own.as_deref());
            written.insert(
                field.number,
                bytes.map_err(|failure| failure.in_field(&member.name))?,
            );
        }
        if let Some(missing) = message
            .fields
            .iter()
            .find(|field| field.is_required && !present.numbers.contains(&field.number))
        {
            return Err(Cause::MissingField.in_field(&missing.name));
        }
        Ok(self.splice(original.unwrap_or_default(), &kept, written))
    }

    /// Puts a written field where it first occurred. A new one goes before the first field with a
    /// higher number.
    fn splice(
        &self,
        original: &[Occurrence],
        kept: &HashSet<KeptField>,
        mut written: BTreeMap<u32, Vec<u8>>,
    ) -> Vec<u8> {
        let known = original
            .iter()
            .filter(|occurrence| occurrence.is_known)
            .map(|occurrence| occurrence.wire.number);
        let mut replaced: HashMap<_, _> = known
            .filter_map(|number| written.remove_entry(&number))
            .collect();
        let mut added = written.into_iter().peekable();
        let mut out = Vec::new();
        for Occurrence {
            wire,
            span,
            is_known,
        } in original
        {
            while let Some((_, bytes)) = added.next_if(|(number, _)| *number < wire.number) {
                out.extend(bytes);
            }
            let field = KeptField {
                number: wire.number,
                is_known: *is_known,
            };
            if kept.contains(&field) {
                out.extend(&self.body[span.clone()]);
            } else if *is_known && let Some(bytes) = replaced.remove(&wire.number) {
                out.extend(bytes);
            }
        }
        added.for_each(|(_, bytes)| out.extend(bytes));
        out
    }

    /// Whether null is a value of the field, instead of clearing it.
    fn holds_null(&self, field: &Field) -> bool {
        let FieldType::Message(id) = field.field_type else {
            return false;
        };
        !field.is_repeated && self.schema.messages[id].well_known == Some(WellKnown::Value)
    }

    fn field(
        &self,
        message: &MessageDefinition,
        field: &Field,
        draft: &Draft<'_>,
        original: Original<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let mut out = Vec::new();
        match field.field_type {
            FieldType::Message(id)
                if field.is_repeated && self.schema.messages[id].is_map_entry =>
            {
                let entries = draft.fields().ok_or(Cause::Expected("an object"))?;
                for entry in entries.iter() {
                    let original = entry.find_in(original.unwrap_or_default());
                    self.map_entry(field, id, entry, original, &mut out)
                        .map_err(|failure| failure.in_field(&entry.name))?;
                }
            }
            _ if field.is_repeated => {
                let items = draft.items().ok_or(Cause::Expected("an array"))?;
                self.list(field, &items, original.unwrap_or_default(), &mut out)?;
            }
            _ => {
                self.single(field, draft, original, &mut out)?;
                if is_implicit_default(message, field, &out) {
                    out.clear();
                }
            }
        }
        Ok(out)
    }

    fn single(
        &self,
        field: &Field,
        draft: &Draft<'_>,
        original: Original<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        write_tag(field.number, WireType::of(field.field_type), out);
        match field.field_type {
            FieldType::Message(id) => write_content(&self.nested(id, draft, original)?, out),
            FieldType::Group(id) => {
                out.extend(self.nested(id, draft, original)?);
                write_varint(u64::from(field.number) << 3 | scalar::END_GROUP, out);
            }
            other => scalar::write(self.schema, other, &draft.to_value(), out)?,
        }
        Ok(())
    }

    fn list(
        &self,
        field: &Field,
        items: &[Member<'_>],
        original: &[Occurrence],
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        let wire_type = WireType::of(field.field_type);
        if wire_type.is_number() {
            return self.number_list(field, items, original, out);
        }
        for (index, item) in items.iter().enumerate() {
            match item.find_in(original) {
                Some(occurrence) if item.value.is_original() => {
                    out.extend(&self.body[occurrence.span.clone()])
                }
                occurrence => self
                    .single(
                        field,
                        &item.value,
                        occurrence.map(std::slice::from_ref),
                        out,
                    )
                    .map_err(|failure| failure.in_item(index))?,
            }
        }
        Ok(())
    }

    /// Packs the numbers if the original did.
    fn number_list(
        &self,
        field: &Field,
        items: &[Member<'_>],
        original: &[Occurrence],
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        let wire_type = WireType::of(field.field_type);
        let mut numbers = Vec::new();
        for Occurrence { wire, .. } in original {
            if wire.wire_type == wire_type {
                numbers.push(wire.bits);
            }
            let mut packed = Cursor::new(Format::Protobuf, self.body, wire.range.clone());
            while packed.remaining() > 0 {
                numbers.push(wire::read_number(&mut packed, wire_type)?);
            }
        }

        let is_packed = original
            .first()
            .map_or(field.is_packed, |first| first.wire.wire_type != wire_type);
        let mut content = Vec::new();
        for (index, item) in items.iter().enumerate() {
            if !is_packed {
                write_tag(field.number, wire_type, &mut content);
            }
            match item.find_in(&numbers) {
                Some(bits) if item.value.is_original() => {
                    write_number(*bits, wire_type, &mut content)
                }
                _ => scalar::write(
                    self.schema,
                    field.field_type,
                    &item.value.to_value(),
                    &mut content,
                )
                .map_err(|cause| Failure::from(cause).in_item(index))?,
            }
        }

        if is_packed && !items.is_empty() {
            write_tag(field.number, WireType::Bytes, out);
            write_varint(content.len() as u64, out);
        }
        out.extend(content);
        Ok(())
    }

    fn map_entry(
        &self,
        field: &Field,
        id: MessageId,
        entry: &Member<'_>,
        original: Option<&Occurrence>,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        if let Some(occurrence) = original
            && entry.value.is_original()
        {
            out.extend(&self.body[occurrence.span.clone()]);
            return Ok(());
        }

        let [key_field, value_field] = &self.schema.messages[id].fields[..] else {
            return Err(Cause::UnknownField.into());
        };
        let key = match key_field.field_type {
            FieldType::String => Value::from(&*entry.name),
            _ => Value::parse_json(&entry.name).unwrap_or_default(),
        };
        let members = vec![
            Member::new(&key_field.name, Draft::Scalar(key)),
            Member::new(&value_field.name, entry.value.clone()),
        ];
        self.single(
            field,
            &Draft::Object(members),
            original.map(std::slice::from_ref),
            out,
        )
        .map_err(Failure::without_first_step)
    }
}

/// The fields that a message has been given so far.
#[derive(Default)]
struct Presence {
    numbers: HashSet<u32>,
    oneofs: HashSet<i32>,
}

impl Presence {
    fn insert(&mut self, field: &Field) -> Result<(), Cause> {
        if !self.numbers.insert(field.number) {
            return Err(Cause::DuplicateField);
        }
        if field.oneof.is_some_and(|oneof| !self.oneofs.insert(oneof)) {
            return Err(Cause::OneofConflict);
        }
        Ok(())
    }
}

fn occurrences_of(number: u32, all: &[Occurrence]) -> Vec<Occurrence> {
    all.iter()
        .filter(|occurrence| occurrence.is_known && occurrence.wire.number == number)
        .cloned()
        .collect()
}

/// Serializers omit a field without presence if it has its default, which is encoded as zeros after
/// the tag.
fn is_implicit_default(message: &MessageDefinition, field: &Field, encoded: &[u8]) -> bool {
    let mut after_tag = encoded.iter().skip_while(|byte| **byte >= 0x80).skip(1);
    !message.is_map_entry
        && after_tag.all(|byte| *byte == 0)
        && message
            .defaulted
            .iter()
            .any(|index| message.fields[*index].number == field.number)
}
