//! Decodes an edited value again and compares it with the draft, so that no fault of a writer
//! reaches a topic.

use std::collections::HashMap;

use super::draft::{Draft, Member};
use super::{Cause, Failure, convert};
use crate::decode::Comparison;
use crate::{Decoded, DecodedMessage, Format, Object, Value};

pub fn read_back(
    message: &DecodedMessage<'_>,
    bytes: &[u8],
    draft: &Draft<'_>,
) -> Result<(), Failure> {
    let before = message.value();
    if is_plain_json_of(before, &bytes[before.body.start..], draft) {
        return Ok(());
    }
    let after = message.decode_as_value(bytes);
    let value = after.value.map_err(Cause::InvalidResult)?;
    require(
        (after.format, after.schema_id, after.body)
            == (before.format, before.schema_id, before.body),
    )?;
    match after.format {
        Format::Avro | Format::Protobuf => compare(draft, &value, after.format),
        _ => require(draft.is_identical_to(&value)),
    }
}

/// The fast path for a JSON object in UTF-8, which cannot be mistaken for another format.
fn is_plain_json_of(before: &Decoded, body: &[u8], draft: &Draft<'_>) -> bool {
    if before.format != Format::Json
        || !before.notes.is_empty()
        || !matches!(draft, Draft::Object(_))
    {
        return false;
    }
    let Ok(text) = str::from_utf8(body) else {
        return false;
    };
    let mut json = Comparison::new(text);
    compare_json(&mut json, draft) && json.is_at_end()
}

fn compare_json(json: &mut Comparison<'_>, draft: &Draft<'_>) -> bool {
    match draft {
        Draft::Original(value) => json.value(value),
        Draft::Scalar(value) => json.value(value),
        Draft::Array(items) => json.array(items.iter().map(|item| &item.value), compare_json),
        Draft::Object(fields) => json.object(
            fields.iter().map(|field| (&*field.name, &field.value)),
            compare_json,
        ),
    }
}

fn require(is_same: bool) -> Result<(), Failure> {
    if is_same {
        Ok(())
    } else {
        Err(Cause::ReadsBackDifferently.into())
    }
}

/// A schema decides the order of fields and the spelling of what was written, but not of what was
/// kept.
fn compare(draft: &Draft<'_>, read: &Value, format: Format) -> Result<(), Failure> {
    match (draft, read) {
        (Draft::Original(original), _) => require(*original == read),
        // In Protobuf, null resets a field to its default.
        (Draft::Scalar(Value::Null), _) if format == Format::Protobuf => Ok(()),
        (Draft::Scalar(written), _) => require(written == read || is_respelled(written, read)),
        (Draft::Array(items), Value::Array(read)) if items.len() == read.len() => {
            let mut pairs = items.iter().zip(read).enumerate();
            pairs.try_for_each(|(index, (item, read))| {
                compare(&item.value, read, format).map_err(|failure| failure.in_item(index))
            })
        }
        (Draft::Object(fields), Value::Object(read)) => compare_fields(fields, read, format),
        // A well-known type, such as a timestamp, is displayed as an object only while it is out of
        // range.
        (Draft::Object(_), Value::String(_) | Value::Number(_)) => {
            require(format == Format::Protobuf)
        }
        _ => require(false),
    }
}

/// The result may have more fields, because the schema fills in the ones that were left out.
fn compare_fields(fields: &[Member<'_>], read: &Object, format: Format) -> Result<(), Failure> {
    let mut by_name = HashMap::<&str, Vec<&Value>>::with_capacity(read.len());
    for (name, value) in read.iter().rev() {
        by_name.entry(name).or_default().push(value);
    }
    fields.iter().try_for_each(|field| {
        let result = match by_name.get_mut(&*field.name).and_then(Vec::pop) {
            Some(read) => compare(&field.value, read, format),
            None => require(field.value.is_null()),
        };
        result.map_err(|failure| failure.in_field(&field.name))
    })
}

fn is_respelled(written: &Value, read: &Value) -> bool {
    let Value::String(read) = read else {
        return false;
    };
    let Value::String(written) = written else {
        // An enum or a time was given by its number.
        return matches!(written, Value::Number(_));
    };
    let is_same = |parse: fn(&str) -> Option<i128>| {
        parse(written).is_some_and(|value| parse(read) == Some(value))
    };
    is_same(|text| Some(convert::parse_timestamp(text)?.nanos))
        || is_same(convert::time_of_day_nanos)
        || is_same(convert::duration_nanos)
        || is_same(|text| Some(uuid::Uuid::try_parse(text).ok()?.as_u128().cast_signed()))
}
