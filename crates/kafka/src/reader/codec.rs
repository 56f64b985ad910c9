//! Decompresses records up to a size limit, because a few bytes can expand to gigabytes.

use super::batch_error::BatchError;
use super::limit;
use crate::record::SNAPPY_MAGIC;
use bytes::Bytes;
use std::io::{self, Read};

pub(super) fn decompress(codec: u16, bytes: Bytes) -> Result<Bytes, BatchError> {
    let compressed = &bytes[..];
    match codec {
        0 => Ok(bytes),
        1 => read_limited(Ok(flate2::read::GzDecoder::new(compressed))),
        2 => snappy(compressed),
        3 => read_limited(lz4::Decoder::new(compressed)),
        4 => read_limited(zstd::Decoder::new(compressed)),
        other => Err(BatchError::UnknownCodec(other)),
    }
}

fn read_limited(decoder: io::Result<impl Read>) -> Result<Bytes, BatchError> {
    let mut uncompressed = Vec::new();
    let read = decoder.and_then(|decoder| {
        decoder
            .take(limit::max_decompressed_bytes() as u64 + 1)
            .read_to_end(&mut uncompressed)
    });
    match read.map_err(|error| BatchError::DecompressionFailed(error.to_string()))? {
        size if size > limit::max_decompressed_bytes() => Err(BatchError::TooLarge),
        _ => Ok(uncompressed.into()),
    }
}

/// Decompresses Snappy data. Each block declares its decompressed size, which is checked before
/// allocating.
fn snappy(compressed: &[u8]) -> Result<Bytes, BatchError> {
    let failed = |error: snap::Error| BatchError::DecompressionFailed(error.to_string());
    let mut uncompressed = Vec::new();
    for block in blocks(compressed).ok_or(BatchError::InvalidLength)? {
        if uncompressed.len() + snap::raw::decompress_len(block).map_err(failed)?
            > limit::max_decompressed_bytes()
        {
            return Err(BatchError::TooLarge);
        }
        uncompressed.extend(
            snap::raw::Decoder::new()
                .decompress_vec(block)
                .map_err(failed)?,
        );
    }
    Ok(uncompressed.into())
}

fn blocks(compressed: &[u8]) -> Option<Vec<&[u8]>> {
    if !compressed.starts_with(SNAPPY_MAGIC) {
        return Some(vec![compressed]);
    }
    let mut rest = compressed.get(SNAPPY_MAGIC.len() + 8..)?;
    let mut blocks = Vec::new();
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
    fn oversized_output_is_rejected() {
        let zeros = vec![0; limit::max_decompressed_bytes() + 1];
        let zstd = zstd::encode_all(&zeros[..], 1).expect("compressed");
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&zeros).expect("compressed");
        let snappy = snap::raw::Encoder::new()
            .compress_vec(&zeros)
            .expect("compressed");
        for (codec, compressed) in [
            (1, gzip.finish().expect("compressed")),
            (2, snappy),
            (4, zstd),
        ] {
            assert_eq!(
                decompress(codec, compressed.into()),
                Err(BatchError::TooLarge),
                "{codec}"
            );
        }
        assert_eq!(
            decompress(7, Bytes::new()),
            Err(BatchError::UnknownCodec(7))
        );
    }
}
