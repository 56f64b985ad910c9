//! Compresses a record that would otherwise exceed its topic's size limit.

use super::{BATCH_OVERHEAD, BatchWriter, Codec, Compressed, Headers};
use std::io::{self, Write};

/// The magic bytes of Java's snappy framing. Two version numbers follow, then length-prefixed
/// blocks.
pub(crate) const SNAPPY_MAGIC: &[u8] = b"\x82SNAPPY\0";

/// Higher than producers' defaults, which makes room for the headers that a replay adds.
const LEVEL: u8 = 9;

impl Compressed {
    /// Compresses with the `original` codec, which the record's consumers can read. If the result
    /// exceeds `max_bytes`, also tries gzip, which every client supports.
    pub fn compress(
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &Headers,
        original: Option<Codec>,
        max_bytes: usize,
    ) -> io::Result<Self> {
        let mut writer = BatchWriter::new(0, None, 0);
        writer.push(key, value, headers);
        let uncompressed = writer.finish().slice(BATCH_OVERHEAD..);
        let compress_with = |codec: Codec| {
            codec.compress(&uncompressed).map(|bytes| Self {
                codec,
                bytes: bytes.into(),
            })
        };
        let first = compress_with(original.unwrap_or(Codec::Gzip))?;
        if first.bytes.len() <= max_bytes || first.codec == Codec::Gzip {
            return Ok(first);
        }
        Ok(std::cmp::min_by_key(
            first,
            compress_with(Codec::Gzip)?,
            |candidate| candidate.bytes.len(),
        ))
    }
}

impl Codec {
    const ALL: [Self; 4] = [Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    pub(crate) fn from_code(code: u16) -> Option<Self> {
        Self::ALL.into_iter().find(|codec| *codec as u16 == code)
    }

    pub(super) fn compress(self, uncompressed: &[u8]) -> io::Result<Vec<u8>> {
        match self {
            Self::Gzip => gzip(uncompressed),
            Self::Snappy => snappy(uncompressed),
            Self::Lz4 => lz4(uncompressed),
            Self::Zstd => zstd::bulk::compress(uncompressed, LEVEL.into()),
        }
    }
}

fn gzip(uncompressed: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(LEVEL.into()));
    out.write_all(uncompressed)?;
    out.finish()
}

fn snappy(uncompressed: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = [SNAPPY_MAGIC, &1_u32.to_be_bytes(), &1_u32.to_be_bytes()].concat();
    for block in uncompressed.chunks(64 << 10) {
        let block = snap::raw::Encoder::new().compress_vec(block)?;
        out.extend((block.len() as u32).to_be_bytes());
        out.extend(block);
    }
    Ok(out)
}

/// Kafka cannot read dependent LZ4 blocks.
fn lz4(uncompressed: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = lz4::EncoderBuilder::new()
        .level(LEVEL.into())
        .block_mode(lz4::BlockMode::Independent)
        .block_checksum(lz4::liblz4::BlockChecksum::NoBlockChecksum)
        .checksum(lz4::ContentChecksum::NoChecksum)
        .build(Vec::new())?;
    out.write_all(uncompressed)?;
    let (bytes, finished) = out.finish();
    finished.map(|()| bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::records::RecordBatchDecoder;

    #[test]
    fn keeps_original_codec_if_it_fits() {
        let value = b"order ".repeat(30_000);
        for original in Codec::ALL.map(Some).into_iter().chain([None]) {
            let compressed =
                Compressed::compress(None, Some(&value), &Headers::default(), original, 20_000)
                    .expect("compressed");
            assert_eq!(compressed.codec, original.unwrap_or(Codec::Gzip));
            let mut writer = BatchWriter::new(5, None, 0);
            writer.put_compressed(&compressed);
            let read = RecordBatchDecoder::decode(&mut writer.finish())
                .expect("a batch")
                .records;
            assert_eq!(
                (read.len(), read[0].timestamp, read[0].value.as_deref()),
                (1, 5, Some(&value[..]))
            );
        }
        let tight = Compressed::compress(
            None,
            Some(&value),
            &Headers::default(),
            Some(Codec::Snappy),
            1_000,
        )
        .expect("compressed");
        assert_eq!(tight.codec, Codec::Gzip);
    }
}
