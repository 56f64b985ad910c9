//! Encodes Protobuf's tags and scalar types.

use crate::Value;
use crate::decode::protobuf::wire::WireType;
use crate::edit::Cause;
use crate::edit::convert::{self, integer, to_zigzag, write_varint};
use crate::schema::protobuf::{FieldType, ProtobufSchema};

pub const END_GROUP: u64 = 4;

pub fn write_tag(number: u32, wire_type: WireType, out: &mut Vec<u8>) {
    let code = match wire_type {
        WireType::Varint => 0,
        WireType::Fixed64 => 1,
        WireType::Bytes => 2,
        WireType::Group => 3,
        WireType::Fixed32 => 5,
    };
    write_varint(u64::from(number) << 3 | code, out);
}

pub fn write_content(content: &[u8], out: &mut Vec<u8>) {
    write_varint(content.len() as u64, out);
    out.extend(content);
}

pub fn write_number(bits: u64, wire_type: WireType, out: &mut Vec<u8>) {
    match wire_type {
        WireType::Fixed64 => out.extend(bits.to_le_bytes()),
        WireType::Fixed32 => out.extend((bits as u32).to_le_bytes()),
        _ => write_varint(bits, out),
    }
}

/// Writes a value without its tag.
pub fn write(
    schema: &ProtobufSchema,
    field_type: FieldType,
    value: &Value,
    out: &mut Vec<u8>,
) -> Result<(), Cause> {
    match field_type {
        FieldType::String => write_content(convert::string(value)?.as_bytes(), out),
        FieldType::Bytes => write_content(&convert::bytes(value)?, out),
        _ => write_number(
            to_bits(schema, field_type, value)?,
            WireType::of(field_type),
            out,
        ),
    }
    Ok(())
}

fn to_bits(schema: &ProtobufSchema, field_type: FieldType, value: &Value) -> Result<u64, Cause> {
    let int32 = || integer::<i32>(value, "a 32-bit integer").map(i64::from);
    let int64 = || integer::<i64>(value, "a 64-bit integer");
    Ok(match field_type {
        FieldType::Double => convert::double(value)?.to_bits(),
        FieldType::Float => convert::float(value)?.to_bits().into(),
        FieldType::Int32 | FieldType::Sfixed32 => int32()?.cast_unsigned(),
        FieldType::Int64 | FieldType::Sfixed64 => int64()?.cast_unsigned(),
        FieldType::Uint32 | FieldType::Fixed32 => {
            integer::<u32>(value, "an unsigned 32-bit integer")?.into()
        }
        FieldType::Sint32 => to_zigzag(int32()?),
        FieldType::Sint64 => to_zigzag(int64()?),
        FieldType::Bool => convert::boolean(value)?.into(),
        FieldType::Enum(id) => {
            // A number is valid too, because the consumer's version of the enum may have more
            // values.
            let named = schema.enums[id]
                .iter()
                .find(|(_, name)| Some(name.as_str()) == value.as_str());
            let number = named.map_or_else(
                || integer(value, "one of the enum's names"),
                |(number, _)| Ok(*number),
            )?;
            i64::from(number).cast_unsigned()
        }
        _ => integer(value, "an unsigned 64-bit integer")?,
    })
}
