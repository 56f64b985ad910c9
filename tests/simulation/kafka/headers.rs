//! Repeated record headers. `kafka-protocol` keeps headers in a map, so a repeat has an alias until
//! it is encoded: its name with one letter in upper case.

use super::wire::text;
use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::Record;
use std::ops::Range;

/// Where a record batch has its checksum, which covers everything after it.
const CHECKSUM: Range<usize> = 17..21;

pub fn append(record: &mut Record, name: &str, value: Bytes) {
    record
        .headers
        .insert(unused_alias(record, name), Some(value));
}

pub fn prepend(record: &mut Record, name: &str, value: Bytes) {
    record
        .headers
        .shift_insert(0, unused_alias(record, name), Some(value));
}

fn unused_alias(record: &Record, name: &str) -> StrBytes {
    let aliases = (0..name.len()).map(|index| {
        let mut alias = name.to_owned();
        alias[index..=index].make_ascii_uppercase();
        text(&alias)
    });
    let mut names = [text(name)].into_iter().chain(aliases);
    names
        .find(|name| !record.headers.contains_key(name))
        .expect("fewer repeats than letters")
}

/// Replaces the aliases in the encoded batch of `records`.
pub(super) fn restore_names(batch: &mut [u8], records: &[Record]) {
    let names = records.iter().flat_map(|record| record.headers.keys());
    for alias in names.filter(|name| name.bytes().any(|byte| byte.is_ascii_uppercase())) {
        let start = memchr::memmem::find(batch, alias.as_bytes()).expect("the header was encoded");
        batch[start..start + alias.len()].make_ascii_lowercase();
        let checksum = crc32c::crc32c(&batch[CHECKSUM.end..]);
        batch[CHECKSUM].copy_from_slice(&checksum.to_be_bytes());
    }
}
