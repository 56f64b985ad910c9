//! Chooses a union's branch, on which a consumer may act. The displayed value names it only among
//! several records.

use super::{is_nullable, resolve, scalar};
use crate::edit::Cause;
use crate::edit::draft::{Draft, Member};
use crate::schema::avro::{AvroSchema, BytesMeaning, TYPE_FIELD, Type, TypeId};
use crate::{Text, Value};

/// Returns the index of the branch, which is the `previous` one whenever that fits. If none fits,
/// it returns the likeliest one, so that writing it reports the cause.
pub fn choose(
    schema: &AvroSchema,
    branches: &[TypeId],
    draft: &Draft<'_>,
    previous: Option<usize>,
) -> Result<usize, Cause> {
    let branch = |index: usize| resolve(schema, branches[index]);
    let fields = draft.fields();
    if let Some(named) = fields
        .iter()
        .flat_map(|fields| fields.iter())
        .find(|field| field.name == TYPE_FIELD)
        && branches
            .iter()
            .any(|branch| schema.branch_name(branches, *branch).is_some())
    {
        let wanted = named.value.scalar().and_then(Value::as_str);
        let is_named = |branch: &TypeId| {
            schema
                .record_name(*branch)
                .is_some_and(|name| Some(name.as_str()) == wanted)
        };
        return branches
            .iter()
            .position(is_named)
            .ok_or(Cause::UnknownBranch);
    }
    // A record that keeps any of its fields must not turn into another record type that happens to
    // fit.
    if let (Some(previous), Some(fields)) = (previous, &fields)
        && fields.iter().any(|field| field.origin.is_some())
    {
        return Ok(previous);
    }
    let fits = |index: &usize| match (branch(*index), &fields, draft.scalar()) {
        (Type::Record(declared), Some(fields), _) => has_fields_of(schema, declared, fields),
        (Type::Map(_), Some(_), _) => true,
        (
            duration @ Type::Bytes {
                meaning: BytesMeaning::Duration,
                ..
            },
            Some(_),
            _,
        ) => accepts(duration, &draft.to_value()),
        (Type::Array(_), None, None) => true,
        (other, _, Some(value)) => accepts(other, value),
        _ => false,
    };
    if let Some(previous) = previous.filter(fits) {
        return Ok(previous);
    }
    let fitting: Vec<_> = (0..branches.len()).filter(fits).collect();
    if fitting.len() > 1 && fields.is_some() {
        return Err(Cause::AmbiguousUnion);
    }
    // Text can be valid base64 by chance.
    let is_raw = |index: &usize| {
        matches!(
            branch(*index),
            Type::Bytes {
                meaning: BytesMeaning::Raw,
                ..
            }
        )
    };
    let likeliest = || {
        previous
            .into_iter()
            .chain(0..branches.len())
            .find(|index| !matches!(branch(*index), Type::Null))
    };
    fitting
        .into_iter()
        .min_by_key(is_raw)
        .or_else(likeliest)
        .ok_or(Cause::Expected("null"))
}

fn accepts(avro_type: &Type, value: &Value) -> bool {
    scalar::write(avro_type, value, &mut Vec::new()).is_ok()
}

/// Compares only the names, because trying each branch in depth would take exponential time.
fn has_fields_of(schema: &AvroSchema, declared: &[(Text, TypeId)], fields: &[Member<'_>]) -> bool {
    let is_given = |name: &str| fields.iter().any(|field| field.name == name);
    fields
        .iter()
        .all(|field| declared.iter().any(|(name, _)| *name == *field.name))
        && declared
            .iter()
            .all(|(name, id)| is_nullable(schema, *id) || is_given(name))
}
