//! Turns the displayed form of a well-known type back into its fields.

use super::{Occurrence, Original, Writer, occurrences_of};
use crate::decode::logical::base64;
use crate::edit::convert::{self, NANOS_PER_SECOND, Unscaled};
use crate::edit::draft::{Draft, Member};
use crate::edit::{Cause, Failure};
use crate::schema::protobuf::{MessageDefinition, WellKnown};
use crate::{Number, Value};

/// Returns `None` if the draft holds the message's own fields already.
pub fn to_fields<'a>(
    writer: &Writer<'_>,
    message: &MessageDefinition,
    draft: &Draft<'a>,
    original: Original<'_>,
) -> Result<Option<Vec<Member<'a>>>, Failure> {
    let Some(well_known) = message.well_known else {
        return Ok(None);
    };
    let fields = draft.fields();
    // A message with unknown fields is displayed as a plain object.
    if fields.is_some()
        && original
            .unwrap_or_default()
            .iter()
            .any(|occurrence| !occurrence.is_known)
    {
        return Ok(None);
    }
    let members = match (well_known, draft.scalar()) {
        (WellKnown::Any, _) => any(
            writer,
            &fields.ok_or(Cause::Expected("an object with @type"))?,
            original,
        )?,
        (WellKnown::Value, Some(Value::Null)) => vec![scalar("null_value", 0)],
        (WellKnown::Value, value) => vec![Member::new(
            value_field(value, fields.is_some()),
            draft.clone(),
        )],
        (_, Some(Value::Null)) => return Err(Cause::Expected("a value other than null").into()),
        (WellKnown::Wrapper, _) => message
            .fields
            .iter()
            .take(1)
            .map(|only| Member::new(&only.name, draft.clone()))
            .collect(),
        (_, None) => return Ok(None),
        (WellKnown::Timestamp, Some(value)) => {
            let nanos = convert::utc_timestamp_nanos(value)?;
            seconds_and_nanos(
                nanos.div_euclid(NANOS_PER_SECOND),
                nanos.rem_euclid(NANOS_PER_SECOND),
            )?
        }
        (WellKnown::Duration, Some(value)) => {
            let nanos = value
                .as_str()
                .and_then(convert::duration_nanos)
                .ok_or(Cause::Expected("a duration such as 1.5s"))?;
            seconds_and_nanos(nanos / NANOS_PER_SECOND, nanos % NANOS_PER_SECOND)?
        }
        (WellKnown::ConfluentDecimal, Some(Value::Number(number))) => {
            decimal(number, original.unwrap_or_default())?
        }
        (WellKnown::ConfluentDecimal, Some(_)) => return Err(Cause::Expected("a number").into()),
    };
    Ok(Some(members))
}

fn scalar<'a>(name: &str, value: impl Into<Value>) -> Member<'a> {
    Member::new(name, Draft::Scalar(value.into()))
}

fn value_field(scalar: Option<&Value>, is_object: bool) -> &'static str {
    match scalar {
        Some(Value::Bool(_)) => "bool_value",
        Some(Value::Number(_)) => "number_value",
        Some(_) => "string_value",
        None if is_object => "struct_value",
        None => "list_value",
    }
}

fn seconds_and_nanos<'a>(seconds: i128, nanos: i128) -> Result<Vec<Member<'a>>, Cause> {
    let seconds = i64::try_from(seconds).map_err(|_| Cause::TooPrecise)?;
    Ok(vec![
        scalar("seconds", seconds),
        scalar("nanos", nanos as i32),
    ])
}

/// Keeps the original's scale and precision unless the number needs more, because consumers may
/// depend on them.
fn decimal<'a>(number: &Number, original: &[Occurrence]) -> Result<Vec<Member<'a>>, Cause> {
    let previous = |field| {
        occurrences_of(field, original)
            .last()
            .map_or(0, |last| i64::from(last.wire.bits as i32))
    };
    let scale = if Unscaled::new(number, previous(3)).is_ok() {
        previous(3)
    } else {
        convert::written_scale(number)
    };
    let unscaled = Unscaled::new(number, scale)?;
    let precision = previous(2).max(unscaled.precision() as i64);
    Ok(vec![
        scalar("value", base64(&unscaled.to_bytes(0))),
        scalar("precision", precision),
        scalar("scale", scale),
    ])
}

fn any<'a>(
    writer: &Writer<'_>,
    fields: &[Member<'a>],
    original: Original<'_>,
) -> Result<Vec<Member<'a>>, Failure> {
    let (type_urls, mut rest): (Vec<_>, Vec<_>) = fields
        .iter()
        .cloned()
        .partition(|field| field.name == "@type");
    let [type_url] = &type_urls[..] else {
        return Err(Cause::MissingField.in_field("@type"));
    };
    let url = type_url
        .value
        .scalar()
        .and_then(Value::as_str)
        .ok_or_else(|| Cause::Expected("a string").in_field("@type"))?;
    let Some(id) = url
        .rsplit('/')
        .next()
        .and_then(|name| writer.schema.by_full_name(name))
    else {
        rest.push(scalar("type_url", url));
        return Ok(rest);
    };

    let contents = match original {
        Some(all) if type_url.value.is_original() => Some(occurrences_of(2, all)),
        _ => None,
    };
    let last = contents
        .as_deref()
        .map(|contents| &contents[contents.len().saturating_sub(1)..]);
    let content = match &rest[..] {
        [only] if only.name == "value" && writer.schema.messages[id].well_known.is_some() => writer
            .nested(id, &only.value, last)
            .map_err(|failure| failure.in_field("value"))?,
        _ => writer.nested(id, &Draft::Object(rest), last)?,
    };
    Ok(vec![
        scalar("type_url", url),
        scalar("value", base64(&content)),
    ])
}
