//! Takes records out of their compression, up to a size: a few bytes can stand for gigabytes.

use super::batch_error::BatchError;
use super::limit;
use crate::record::SNAPPY_BLOCKS;
use bytes::Bytes;
use std::io::{self, Read};

pub(super) fn decompress(codec: u16, bytes: Bytes) -> Result<Bytes, BatchError> {
    let packed = &bytes[..];
    match codec {
        0 => Ok(bytes),
        1 => unpack(Ok(flate2::read::GzDecoder::new(packed))),
        2 => snappy(packed),
        3 => unpack(lz4::Decoder::new(packed)),
        4 => unpack(zstd::Decoder::new(packed)),
        other => Err(BatchError::KnowCodec(other)),
    }
}

fn unpack(from: io::Result<impl Read>) -> Result<Bytes, BatchError> {
    let mut plain = Vec::new();
    let read = from.and_then(|from| from.take(limit::unpacked() as u64 + 1).read_to_end(&mut plain));
    match read.map_err(|error| BatchError::Decompress(error.to_string()))? {
        size if size > limit::unpacked() => Err(BatchError::BoundSize),
        _ => Ok(plain.into()),
    }
}

/// Each block says its size first.
fn snappy(packed: &[u8]) -> Result<Bytes, BatchError> {
    let failed = |error: snap::Error| BatchError::Decompress(error.to_string());
    let mut plain = Vec::new();
    for block in blocks(packed).ok_or(BatchError::ReadLength)? {
        if plain.len() + snap::raw::decompress_len(block).map_err(failed)? > limit::unpacked() {
            return Err(BatchError::BoundSize);
        }
        plain.extend(snap::raw::Decoder::new().decompress_vec(block).map_err(failed)?);
    }
    Ok(plain.into())
}

fn blocks(packed: &[u8]) -> Option<Vec<&[u8]>> {
    if !packed.starts_with(SNAPPY_BLOCKS) {
        return Some(vec![packed]);
    }
    let (mut rest, mut blocks) = (packed.get(SNAPPY_BLOCKS.len() + 8..)?, Vec::new());
    while let Some((size, more)) = rest.split_first_chunk::<4>() {
        let (block, after) = more.split_at_checked(u32::from_be_bytes(*size) as usize)?;
        blocks.push(block);
        rest = after;
    }
    Some(blocks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn what_grows_beyond_measure_is_refused() {
        let zeros = vec![0; limit::unpacked() + 1];
        let zstd = zstd::encode_all(&zeros[..], 1).expect("compressed");
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&zeros).expect("compressed");
        let snappy = snap::raw::Encoder::new().compress_vec(&zeros).expect("compressed");
        for (codec, packed) in [(1, gzip.finish().expect("compressed")), (2, snappy), (4, zstd)] {
            assert_eq!(decompress(codec, packed.into()), Err(BatchError::BoundSize), "{codec}");
        }
        assert_eq!(decompress(7, Bytes::new()), Err(BatchError::KnowCodec(7)));
    }
}
