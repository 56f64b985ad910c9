//! Errors from decoding a record batch.

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    #[error(
        "it is in a format from before Kafka 0.11 (magic {magic}), which this version does not \
         read"
    )]
    UnsupportedFormat { magic: u8 },
    #[error("its checksum does not match, so it is corrupt")]
    ChecksumMismatch,
    #[error("it cannot be decompressed: {0}")]
    DecompressionFailed(String),
    #[error("it is compressed with the unknown codec {0}")]
    UnknownCodec(u16),
    #[error(
        "it decompresses to more than {} MiB. If records of that size are expected, raise the operator's --max-unpacked-mib and its memory limit",
        super::limit::max_decompressed_bytes() >> 20
    )]
    TooLarge,
    #[error("it contains an invalid length")]
    InvalidLength,
}
