//! Splits a Protobuf message into fields, without a schema.

use std::ops::Range;

use crate::decode::DecodeError;
use crate::decode::cursor::Cursor;
use crate::decode::limits::Budget;
use crate::schema::protobuf::FieldType;

const MAX_FIELD_NUMBER: u64 = (1 << 29) - 1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WireType {
    Varint,
    Fixed64,
    Fixed32,
    Bytes,
    Group,
}

impl WireType {
    pub fn of(field_type: FieldType) -> Self {
        match field_type {
            FieldType::Double | FieldType::Fixed64 | FieldType::Sfixed64 => Self::Fixed64,
            FieldType::Float | FieldType::Fixed32 | FieldType::Sfixed32 => Self::Fixed32,
            FieldType::String | FieldType::Bytes | FieldType::Message(_) => Self::Bytes,
            FieldType::Group(_) => Self::Group,
            _ => Self::Varint,
        }
    }

    pub fn is_number(self) -> bool {
        !matches!(self, Self::Bytes | Self::Group)
    }
}

/// One occurrence of a field.
#[derive(Clone)]
pub struct WireField {
    pub number: u32,
    pub wire_type: WireType,
    /// The value, if it is a number.
    pub bits: u64,
    /// Where the content is in the payload, if it is not a number.
    pub range: Range<usize>,
}

pub fn read_field(cursor: &mut Cursor<'_>, budget: &mut Budget) -> Result<WireField, DecodeError> {
    let start = cursor.position();
    read_field_or_group_end(cursor, budget, None)?.ok_or_else(|| cursor.invalid("field tag", start))
}

/// Returns `None` at the tag that ends `open_group`.
fn read_field_or_group_end(
    cursor: &mut Cursor<'_>,
    budget: &mut Budget,
    open_group: Option<u32>,
) -> Result<Option<WireField>, DecodeError> {
    let start = cursor.position();
    let tag = cursor.varint()?;
    if !(1..=MAX_FIELD_NUMBER).contains(&(tag >> 3)) {
        return Err(cursor.invalid("field tag", start));
    }
    let number = (tag >> 3) as u32;
    let wire_type = match tag & 7 {
        0 => WireType::Varint,
        1 => WireType::Fixed64,
        2 => WireType::Bytes,
        3 => WireType::Group,
        4 if open_group == Some(number) => return Ok(None),
        5 => WireType::Fixed32,
        _ => return Err(cursor.invalid("field tag", start)),
    };
    budget.add_items(1)?;
    let mut field = WireField {
        number,
        wire_type,
        bits: 0,
        range: 0..0,
    };
    match wire_type {
        WireType::Bytes => {
            let length = cursor.varint()?;
            field.range = cursor.range(length)?;
        }
        WireType::Group => field.range = skip_group(cursor, budget, number)?,
        _ => field.bits = read_number(cursor, wire_type)?,
    }
    Ok(Some(field))
}

pub fn read_number(cursor: &mut Cursor<'_>, wire_type: WireType) -> Result<u64, DecodeError> {
    match wire_type {
        WireType::Fixed64 => cursor.array().map(u64::from_le_bytes),
        WireType::Fixed32 => cursor.array().map(|bytes| u32::from_le_bytes(bytes).into()),
        _ => cursor.varint(),
    }
}

/// Returns the range of the group's fields.
fn skip_group(
    cursor: &mut Cursor<'_>,
    budget: &mut Budget,
    number: u32,
) -> Result<Range<usize>, DecodeError> {
    budget.enter()?;
    let mut range = cursor.position()..cursor.position();
    while read_field_or_group_end(cursor, budget, Some(number))?.is_some() {
        range.end = cursor.position();
    }
    budget.leave();
    Ok(range)
}
