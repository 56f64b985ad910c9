//! Serializes an offset set as base64 of the portable 64-bit Roaring format, with run compression.
//!
//! Most sets in the ledger of a busy service have one member, and a restart reads millions of them.
//! A set with one member is therefore encoded and decoded without building a bitmap.

use super::OffsetSet;
use super::members::Members;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use roaring::RoaringTreemap;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::fmt;

/// The encoding of the set that holds only 0.
const SINGLE: [u8; 30] = [
    1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 58, 48, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 16, 0, 0, 0, 0, 0,
];
/// Where that encoding has the bytes of its member, least significant first.
const MEMBER_POSITIONS: [usize; 8] = [28, 29, 20, 21, 8, 9, 10, 11];

impl Serialize for OffsetSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.len() == 1
            && let Some(member) = self.0.first()
        {
            return serializer.serialize_str(&STANDARD.encode(encode_single(member)));
        }

        let mut compact = self.0.bitmap().into_owned();
        compact.optimize();
        let mut bytes = Vec::with_capacity(compact.serialized_size());
        compact
            .serialize_into(&mut bytes)
            .map_err(ser::Error::custom)?;
        serializer.serialize_str(&STANDARD.encode(bytes))
    }
}

impl<'de> Deserialize<'de> for OffsetSet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(SetVisitor)
    }
}

struct SetVisitor;

impl de::Visitor<'_> for SetVisitor {
    type Value = OffsetSet;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<OffsetSet, E> {
        let members = match decode_single(text) {
            Some(member) => Members::Ranges([(member, member)].into()),
            None => decode_bitmap(text)?,
        };
        if members
            .last()
            .is_some_and(|last| i64::try_from(last).is_err())
        {
            return Err(E::custom(
                "the set contains a number that is too large for an offset",
            ));
        }
        Ok(OffsetSet(members))
    }
}

/// The result is shrunk, because the ledger's history keeps it.
fn decode_bitmap<E: de::Error>(text: &str) -> Result<Members, E> {
    let bytes = STANDARD.decode(text).map_err(E::custom)?;
    let mut members =
        Members::from(RoaringTreemap::deserialize_from(bytes.as_slice()).map_err(E::custom)?);
    members.shrink_to_fit();
    Ok(members)
}

fn encode_single(member: u64) -> [u8; SINGLE.len()] {
    let mut bytes = SINGLE;
    for (position, byte) in MEMBER_POSITIONS.into_iter().zip(member.to_le_bytes()) {
        bytes[position] = byte;
    }
    bytes
}

fn decode_single(text: &str) -> Option<u64> {
    let mut bytes = [0; SINGLE.len()];
    let length = STANDARD.decode_slice(text, &mut bytes).ok()?;
    let member = u64::from_le_bytes(MEMBER_POSITIONS.map(|position| bytes[position]));
    (bytes[..length] == encode_single(member)).then_some(member)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Preview tokens hash this encoding, so it must not differ by a byte.
        #[test]
        fn single_member_is_encoded_as_roaring_does(member in 0..u64::MAX - 9) {
            let mut trimmed = RoaringTreemap::new();
            trimmed.insert_range(member..=member + 9);
            trimmed.remove_range(member + 1..);
            for mut bitmap in [RoaringTreemap::from([member]), trimmed] {
                bitmap.optimize();
                let mut bytes = Vec::new();
                bitmap.serialize_into(&mut bytes).unwrap();
                prop_assert_eq!(&bytes, &encode_single(member));
                prop_assert_eq!(decode_single(&STANDARD.encode(&bytes)), Some(member));
                prop_assert_eq!(decode_single(&STANDARD.encode(&bytes[..29])), None);
            }
        }
    }
}
