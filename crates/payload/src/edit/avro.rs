//! Writes Avro's binary encoding, copying the bytes of what an edit did not change.

mod scalar;
mod union;

use std::ops::Range;

use super::draft::{Draft, Member};
use super::{Cause, Failure, convert};
use crate::decode::avro::{length_prefixed, value_end};
use crate::decode::cursor::Cursor;
use crate::schema::avro::{AvroSchema, TYPE_FIELD, Type, TypeId};
use crate::{Decoded, Format, MAX_BYTES, Text};
use scalar::{write_bytes, write_long};

pub fn write(
    schema: &AvroSchema,
    decoded: &Decoded,
    body: &[u8],
    draft: &Draft<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Failure> {
    if decoded.schema_id.is_some() && schema.is_raw_bytes() {
        out.extend(convert::bytes(&draft.to_value())?);
        return Ok(());
    }
    let mut writer = Writer { schema, body, out };
    if decoded.value.is_err() {
        return writer.value(schema.root, draft, None);
    }
    let end = value_end(schema, schema.root, body, 0)?;
    writer.value(schema.root, draft, Some(0..end))?;
    out.extend(&body[end..]);
    Ok(())
}

/// Where a value is in the original body, unless it is new.
type Original = Option<Range<usize>>;

/// An item of an array or an entry of a map in the original body.
struct OriginalItem {
    key: Range<usize>,
    value: Range<usize>,
}

struct Writer<'a> {
    schema: &'a AvroSchema,
    body: &'a [u8],
    out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    fn value(&mut self, id: TypeId, draft: &Draft<'_>, original: Original) -> Result<(), Failure> {
        if self.out.len() > MAX_BYTES {
            return Err(Cause::TooLarge.into());
        }
        if let (Draft::Original(_), Some(range)) = (draft, &original) {
            self.out.extend(&self.body[range.clone()]);
            return Ok(());
        }
        let object = || draft.fields().ok_or(Cause::Expected("an object"));
        match resolve(self.schema, id) {
            Type::Union(branches) => self.union(branches, draft, original),
            Type::Record(fields) => self.record(fields, &object()?, original),
            Type::Map(value) => self.blocks(*value, true, &object()?, original),
            Type::Array(item) => self.blocks(
                *item,
                false,
                &draft.items().ok_or(Cause::Expected("an array"))?,
                original,
            ),
            other => Ok(scalar::write(other, &draft.to_value(), self.out)?),
        }
    }

    fn union(
        &mut self,
        branches: &[TypeId],
        draft: &Draft<'_>,
        original: Original,
    ) -> Result<(), Failure> {
        let mut previous = None;
        let mut content = None;
        if let Some(range) = original {
            let mut cursor = Cursor::new(Format::Avro, self.body, range.clone());
            previous = Some(cursor.zigzag()? as usize);
            content = Some(cursor.position()..range.end);
        }

        let index = union::choose(self.schema, branches, draft, previous)?;
        write_long(index as i64, self.out);

        let original = if previous == Some(index) {
            content
        } else {
            None
        };
        self.value(branches[index], draft, original)
    }

    fn record(
        &mut self,
        fields: &[(Text, TypeId)],
        members: &[Member<'_>],
        original: Original,
    ) -> Result<(), Failure> {
        let mut by_field = vec![None; fields.len()];
        for member in members.iter().filter(|member| member.name != TYPE_FIELD) {
            let index = fields.iter().position(|(name, _)| *name == *member.name);
            let index = index.ok_or_else(|| Cause::UnknownField.in_field(&member.name))?;
            if by_field[index].replace(member).is_some() {
                return Err(Cause::DuplicateField.in_field(&member.name));
            }
        }
        let mut position = original.map(|range| range.start);
        for ((name, id), member) in fields.iter().zip(by_field) {
            let mut range = None;
            if let Some(start) = position {
                let end = value_end(self.schema, *id, self.body, start)?;
                range = Some(start..end);
                position = Some(end);
            }
            let result = match member {
                Some(member) => self.value(*id, &member.value, range),
                None if is_nullable(self.schema, *id) => self.value(*id, &Draft::NULL, None),
                None => Err(Cause::MissingField.into()),
            };
            result.map_err(|failure| failure.in_field(name))?;
        }
        Ok(())
    }

    /// Writes an array or a map as one block.
    fn blocks(
        &mut self,
        id: TypeId,
        is_map: bool,
        members: &[Member<'_>],
        original: Original,
    ) -> Result<(), Failure> {
        let entries = original
            .map(|range| self.entries(id, is_map, range))
            .transpose()?
            .unwrap_or_default();
        if !members.is_empty() {
            write_long(members.len() as i64, self.out);
        }
        for (index, member) in members.iter().enumerate() {
            let entry = member.find_in(&entries);
            match entry {
                Some(entry) => self.out.extend(&self.body[entry.key.clone()]),
                None if is_map => write_bytes(member.name.as_bytes(), self.out),
                None => {}
            }
            self.value(id, &member.value, entry.map(|entry| entry.value.clone()))
                .map_err(|failure| {
                    if is_map {
                        failure.in_field(&member.name)
                    } else {
                        failure.in_item(index)
                    }
                })?;
        }
        write_long(0, self.out);
        Ok(())
    }

    fn entries(
        &self,
        id: TypeId,
        is_map: bool,
        range: Range<usize>,
    ) -> Result<Vec<OriginalItem>, Failure> {
        let mut cursor = Cursor::new(Format::Avro, self.body, range);
        let mut entries = Vec::new();
        loop {
            let count = cursor.zigzag()?;
            if count == 0 {
                return Ok(entries);
            }
            // A negative count is followed by the block's size in bytes.
            if count < 0 {
                cursor.zigzag()?;
            }
            for _ in 0..count.unsigned_abs() {
                let start = cursor.position();
                if is_map {
                    length_prefixed(&mut cursor)?;
                }
                let key = start..cursor.position();
                let length = value_end(self.schema, id, self.body, key.end)? - key.end;
                entries.push(OriginalItem {
                    key,
                    value: cursor.range(length as u64)?,
                });
            }
        }
    }
}

fn resolve(schema: &AvroSchema, id: TypeId) -> &Type {
    match &schema.types[id] {
        Type::Reference(target) => &schema.types[*target],
        other => other,
    }
}

fn is_nullable(schema: &AvroSchema, id: TypeId) -> bool {
    match &schema.types[id] {
        Type::Union(branches) => branches.iter().any(|branch| is_nullable(schema, *branch)),
        other => matches!(other, Type::Null),
    }
}
