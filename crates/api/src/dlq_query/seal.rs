//! Encrypts an answer so that only the requester can read it: gzip, then HPKE (RFC 9180) in base
//! mode, then base64.

use base64::{Engine, prelude::BASE64_STANDARD};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable};
use hpke::{
    aead::ChaCha20Poly1305 as Aead, kdf::HkdfSha256 as Kdf, kem::X25519HkdfSha256 as X25519,
};
use std::io::{Read, Write};

const INFO: &[u8] = b"redrive.dev/v1alpha1 DLQQuery";
const KEY_BYTES: usize = 32;
/// Guards against decompression bombs. Real pages are far smaller.
const MAX_DECOMPRESSED_BYTES: u64 = 16 << 20;

#[derive(Debug, thiserror::Error)]
pub enum SealError {
    #[error("invalid base64: {0}")]
    Decode(#[from] base64::DecodeError),
    #[error("wrong or invalid key: {0}")]
    UseKey(hpke::HpkeError),
    #[error("invalid gzip: {0}")]
    Compress(#[from] std::io::Error),
}

/// The private key that matches `spec.answerTo`. It never leaves the requester's memory.
pub struct AnswerKey(<X25519 as Kem>::PrivateKey);

impl AnswerKey {
    pub fn generate() -> Self {
        Self(X25519::gen_keypair().0)
    }

    /// Returns the value for `spec.answerTo`.
    pub fn public(&self) -> String {
        BASE64_STANDARD.encode(X25519::sk_to_pk(&self.0).to_bytes())
    }

    pub fn open(&self, answer: &str) -> Result<Vec<u8>, SealError> {
        let bytes = BASE64_STANDARD.decode(answer)?;
        let (sender, sealed) = bytes.split_at(KEY_BYTES.min(bytes.len()));
        let sender = <X25519 as Kem>::EncappedKey::from_bytes(sender).map_err(SealError::UseKey)?;
        let compressed = hpke::single_shot_open::<Aead, Kdf, X25519>(
            &OpModeR::Base,
            &self.0,
            &sender,
            INFO,
            sealed,
            &[],
        )
        .map_err(SealError::UseKey)?;
        let mut json = Vec::new();
        GzDecoder::new(compressed.as_slice())
            .take(MAX_DECOMPRESSED_BYTES)
            .read_to_end(&mut json)?;
        Ok(json)
    }
}

/// The public key that an answer is encrypted to.
pub struct Recipient(<X25519 as Kem>::PublicKey);

impl Recipient {
    pub fn new(answer_to: &str) -> Result<Self, SealError> {
        Deserializable::from_bytes(&BASE64_STANDARD.decode(answer_to)?)
            .map(Self)
            .map_err(SealError::UseKey)
    }

    pub fn seal(&self, json: &[u8]) -> Result<String, SealError> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(json)?;
        let (sender, sealed) = hpke::single_shot_seal::<Aead, Kdf, X25519>(
            &OpModeS::Base,
            &self.0,
            INFO,
            &encoder.finish()?,
            &[],
        )
        .map_err(SealError::UseKey)?;
        Ok(BASE64_STANDARD.encode([sender.to_bytes().as_slice(), &sealed].concat()))
    }
}

#[cfg(test)]
mod tests {
    use super::{AnswerKey, Recipient};

    #[test]
    fn opening_needs_matching_key_and_complete_answer() {
        let key = AnswerKey::generate();
        let sealed = Recipient::new(&key.public()).unwrap().seal(b"{}").unwrap();
        assert_eq!(key.open(&sealed).unwrap(), b"{}");
        assert!(AnswerKey::generate().open(&sealed).is_err());
        assert!((0..sealed.len()).all(|cut| key.open(&sealed[..cut]).is_err()));
    }
}
