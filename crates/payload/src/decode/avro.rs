//! Reads Avro's binary encoding.
//!
//! The apache-avro crate cannot limit one message, rejects a whole record for one invalid UUID, and
//! does not say where a broken record fails, so it is used only in tests.

use std::borrow::Cow;

use uuid::Uuid;

use super::cursor::Cursor;
use super::limits::Budget;
use super::{DecodeError, Decoded, Defect, Format, Note, logical};
use crate::schema::avro::{AvroSchema, BytesMeaning, TYPE_FIELD, Type, TypeId};
use crate::{Text, Value};

/// A block's count is only a claim, so no more items than this are allocated before they have been
/// read.
const MAX_RESERVED_ITEMS: u64 = 256;

/// Decodes a payload that names its schema. Consumers ignore bytes after the value, so they are
/// only noted.
pub fn decode_framed(schema: &AvroSchema, bytes: &[u8], start: usize) -> Decoded {
    if schema.is_raw_bytes() {
        return Decoded::new(Format::Avro, Ok(logical::base64(&bytes[start..]))).starting_at(start);
    }
    let (mut decoded, end) = read(schema, bytes, start);
    if decoded.value.is_ok() && end < bytes.len() {
        decoded.notes.push(Note::TrailingBytes(bytes.len() - end));
    }
    decoded
}

/// Decodes a payload that does not name its schema. Bytes after the value mean that it was written
/// with another one.
pub fn decode_bare(schema: &AvroSchema, bytes: &[u8], start: usize) -> Decoded {
    let (decoded, end) = read(schema, bytes, start);
    if decoded.value.is_ok() && end < bytes.len() {
        let error = DecodeError::Malformed {
            format: Format::Avro,
            defect: Defect::TrailingData,
            position: end,
        };
        return Decoded::new(Format::Avro, Err(error)).starting_at(start);
    }
    decoded
}

/// Returns the value and the position of its end.
fn read(schema: &AvroSchema, bytes: &[u8], start: usize) -> (Decoded, usize) {
    let mut reader = AvroReader::new(schema, bytes, start);
    let mut decoded = Decoded::new(Format::Avro, reader.value(schema.root))
        .with_whitespace_notes()
        .starting_at(start);
    if decoded.value.is_ok() && reader.has_invalid_utf8 {
        decoded.notes.push(Note::InvalidUtf8);
    }
    (decoded, reader.cursor.position())
}

/// Returns the position at which the value of type `id` that begins at `start` ends.
pub fn value_end(
    schema: &AvroSchema,
    id: TypeId,
    bytes: &[u8],
    start: usize,
) -> Result<usize, DecodeError> {
    let mut reader = AvroReader::new(schema, bytes, start);
    reader.value(id)?;
    Ok(reader.cursor.position())
}

/// Returns the position up to which a malformed body holds complete values.
pub fn intact_end(schema: &AvroSchema, bytes: &[u8], start: usize) -> usize {
    let mut reader = AvroReader::new(schema, bytes, start);
    // The caller knows the defect already.
    let (Ok(_) | Err(_)) = reader.value(schema.root);
    reader.intact_end
}

struct AvroReader<'a> {
    schema: &'a AvroSchema,
    cursor: Cursor<'a>,
    budget: Budget,
    has_invalid_utf8: bool,
    /// Where the last value that could be read ends.
    intact_end: usize,
}

impl<'a> AvroReader<'a> {
    fn new(schema: &'a AvroSchema, bytes: &'a [u8], start: usize) -> Self {
        let cursor = Cursor::new(Format::Avro, bytes, start..bytes.len());
        Self {
            schema,
            cursor,
            budget: Budget::default(),
            has_invalid_utf8: false,
            intact_end: start,
        }
    }

    fn value(&mut self, id: TypeId) -> Result<Value, DecodeError> {
        self.resolve_and_read(id)
            .inspect(|_| self.intact_end = self.cursor.position())
    }

    fn resolve_and_read(&mut self, mut id: TypeId) -> Result<Value, DecodeError> {
        let schema = self.schema;
        let mut branch_name = None;
        loop {
            match &schema.types[id] {
                Type::Reference(target) => id = *target,
                Type::Union(branches) => {
                    id = *self.choose(branches, "union branch")?;
                    branch_name = schema.branch_name(branches, id);
                }
                Type::Record(fields) => return self.record(fields, branch_name),
                Type::Array(item) => {
                    return self.blocks(|reader| reader.value(*item)).map(Value::Array);
                }
                Type::Map(value) => {
                    let entries =
                        self.blocks(|reader| Ok((reader.string()?, reader.value(*value)?)))?;
                    return Ok(Value::Object(entries.into()));
                }
                scalar => return self.scalar(scalar),
            }
        }
    }

    fn scalar(&mut self, scalar: &Type) -> Result<Value, DecodeError> {
        let value = match scalar {
            Type::Null => Value::Null,
            Type::Boolean => match self.cursor.array()? {
                [byte @ (0 | 1)] => Value::Bool(byte == 1),
                _ => return Err(self.cursor.invalid("boolean", self.cursor.position() - 1)),
            },
            Type::Int => self.int()?.into(),
            Type::Long => self.cursor.zigzag()?.into(),
            Type::Float => logical::float(f32::from_le_bytes(self.cursor.array()?)),
            Type::Double => logical::double(f64::from_le_bytes(self.cursor.array()?)),
            Type::String | Type::UuidString => return self.string().map(Value::String),
            Type::Bytes { size, meaning } => self.bytes(*size, *meaning)?,
            Type::Enum(symbols) => Value::String(self.choose(symbols, "enum symbol")?.clone()),
            // A date or time that is out of range stays a number, because it may be what broke the
            // consumer.
            Type::Date => {
                let days = self.int()?;
                logical::date(days).unwrap_or_else(|| days.into())
            }
            Type::TimeOfDay(unit) => {
                let count = self.cursor.zigzag()?;
                logical::time_of_day(unit.times(count)).unwrap_or_else(|| count.into())
            }
            Type::Timestamp { unit, is_utc } => {
                let count = self.cursor.zigzag()?;
                logical::timestamp(unit.times(count), *is_utc).unwrap_or_else(|| count.into())
            }
            Type::Reference(_)
            | Type::Union(_)
            | Type::Record(_)
            | Type::Array(_)
            | Type::Map(_) => {
                unreachable!("`resolve_and_read` reads these")
            }
        };
        self.budget.add_scalar(&value)?;
        Ok(value)
    }

    fn record(
        &mut self,
        fields: &[(Text, TypeId)],
        branch_name: Option<&Text>,
    ) -> Result<Value, DecodeError> {
        self.budget.enter()?;
        self.budget.add_items(fields.len())?;
        let mut values = Vec::with_capacity(fields.len() + usize::from(branch_name.is_some()));
        if let Some(name) = branch_name {
            self.budget.add_items(1)?;
            self.budget.add_text(TYPE_FIELD.len() + name.len())?;
            values.push((Text::new_inline(TYPE_FIELD), Value::String(name.clone())));
        }
        for (name, id) in fields {
            self.budget.add_text(name.len())?;
            values.push((name.clone(), self.value(*id)?));
        }
        self.budget.leave();
        Ok(Value::Object(values.into()))
    }

    /// Reads the items of an array or map, which come in blocks that each start with a count.
    fn blocks<T>(
        &mut self,
        read_item: impl Fn(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        self.budget.enter()?;
        let mut items = Vec::new();
        loop {
            let count = self.cursor.zigzag()?;
            if count == 0 {
                break;
            }
            // A negative count is followed by the block's size in bytes.
            if count < 0 {
                self.cursor.zigzag()?;
            }
            let count = count.unsigned_abs();
            items.reserve(count.min(MAX_RESERVED_ITEMS) as usize);
            for remaining in (0..count).rev() {
                let start = self.cursor.position();
                self.budget.add_items(1)?;
                items.push(read_item(self)?);
                // Items that take no bytes never reach the end of the payload, so too many are
                // refused at once.
                if self.cursor.position() == start {
                    self.budget
                        .check_items(usize::try_from(remaining).unwrap_or(usize::MAX))?;
                }
            }
        }
        self.budget.leave();
        Ok(items)
    }

    /// Reads the index of a union's branch or an enum's symbol.
    fn choose<'o, T>(
        &mut self,
        options: &'o [T],
        what: &'static str,
    ) -> Result<&'o T, DecodeError> {
        let start = self.cursor.position();
        let index = usize::try_from(self.cursor.zigzag()?).ok();
        index
            .and_then(|index| options.get(index))
            .ok_or_else(|| self.cursor.invalid(what, start))
    }

    fn int(&mut self) -> Result<i32, DecodeError> {
        let start = self.cursor.position();
        i32::try_from(self.cursor.zigzag()?)
            .map_err(|_| self.cursor.invalid("32-bit integer", start))
    }

    /// Java consumers replace invalid UTF-8 instead of failing, so it does not make a record
    /// malformed.
    fn string(&mut self) -> Result<Text, DecodeError> {
        let bytes = length_prefixed(&mut self.cursor)?;
        let text =
            str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
        self.has_invalid_utf8 |= matches!(text, Cow::Owned(_));
        self.budget.add_text(text.len())?;
        Ok(Text::new(text))
    }

    fn bytes(&mut self, size: Option<u64>, meaning: BytesMeaning) -> Result<Value, DecodeError> {
        let bytes = match size {
            Some(size) => self.cursor.bytes(size)?,
            None => length_prefixed(&mut self.cursor)?,
        };
        let value = match meaning {
            BytesMeaning::Raw => None,
            BytesMeaning::Decimal { scale, .. } => Some(logical::decimal(bytes, scale)),
            BytesMeaning::BigDecimal => big_decimal(bytes).ok(),
            BytesMeaning::Uuid => Uuid::from_slice(bytes)
                .ok()
                .map(|uuid| uuid.to_string().into()),
            BytesMeaning::Duration => {
                self.budget.add_items(3)?;
                let amounts = bytes
                    .as_chunks()
                    .0
                    .iter()
                    .map(|amount| u32::from_le_bytes(*amount).into());
                Some(Value::Object(
                    ["months", "days", "milliseconds"]
                        .into_iter()
                        .zip(amounts)
                        .collect(),
                ))
            }
        };
        Ok(value.unwrap_or_else(|| logical::base64(bytes)))
    }
}

pub fn length_prefixed<'a>(cursor: &mut Cursor<'a>) -> Result<&'a [u8], DecodeError> {
    let start = cursor.position();
    let length = u64::try_from(cursor.zigzag()?).map_err(|_| cursor.invalid("length", start))?;
    cursor.bytes(length)
}

fn big_decimal(bytes: &[u8]) -> Result<Value, DecodeError> {
    let mut cursor = Cursor::new(Format::Avro, bytes, 0..bytes.len());
    let unscaled = length_prefixed(&mut cursor)?;
    Ok(logical::decimal(unscaled, cursor.zigzag()?))
}
