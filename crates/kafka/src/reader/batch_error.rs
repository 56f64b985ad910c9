//! Why a batch of records could not be read.

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    #[error("it is in a format from before Kafka 0.11 (magic {magic}), which this version does not read")]
    KnowFormat { magic: u8 },
    #[error("its checksum is wrong, so it is not what was written")]
    MatchChecksum,
    #[error("it can't be decompressed: {0}")]
    Decompress(String),
    #[error("it is compressed with codec {0}, which is not known here")]
    KnowCodec(u16),
    #[error(
        "it unpacks to more than {} MiB. If records of that size are meant, raise the operator's --max-unpacked-mib and its memory limit",
        super::limit::unpacked() >> 20
    )]
    BoundSize,
    #[error("a length in it is impossible")]
    ReadLength,
}
