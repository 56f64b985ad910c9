//! The client side of SCRAM (RFC 5802, RFC 7677), without channel binding. The caller supplies the
//! nonce, so this is deterministic.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use parking_lot::Mutex;
use sha2::digest::Digest;
use sha2::{Sha256, Sha512};
use std::fmt;
use std::sync::Arc;

/// The minimum is Kafka's. The maximum stops a server from making the client burn CPU.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4096..=1_000_000;
/// The GS2 header: no channel binding and no authorization identity.
const GS2_HEADER: &str = "n,,";

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    #[error("its SCRAM challenge is malformed")]
    InvalidChallenge,
    #[error("cannot derive a key from the password")]
    KeyDerivationFailed,
    #[error("it requests {0} SCRAM iterations, which is out of range")]
    InvalidIterations(u32),
    #[error(
        "it failed to prove that it knows the password, so another server may be impersonating \
         the broker"
    )]
    InvalidServerSignature,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hash {
    Sha256,
    Sha512,
}

/// The client-first message and the state needed to compute the client-final message.
pub struct ClientFirst {
    hash: Hash,
    nonce: String,
    message_bare: String,
}

/// The client-final message and the expected server signature.
pub struct ClientFinal {
    pub message: String,
    signature: Vec<u8>,
}

impl ClientFirst {
    pub fn new(hash: Hash, username: &str, nonce: String) -> Self {
        let username = username.replace('=', "=3D").replace(',', "=2C");
        Self {
            hash,
            message_bare: format!("n={username},r={nonce}"),
            nonce,
        }
    }

    pub fn message(&self) -> String {
        format!("{GS2_HEADER}{}", self.message_bare)
    }

    /// Computes the client-final message for the server's challenge.
    pub fn respond(
        &self,
        challenge: &[u8],
        password: &str,
        cache: &KeyCache,
    ) -> Result<ClientFinal, ScramError> {
        let challenge = std::str::from_utf8(challenge).map_err(|_| ScramError::InvalidChallenge)?;
        let field = |name: &str| {
            challenge
                .split(',')
                .find_map(|part| part.strip_prefix(name))
        };
        let (nonce, salt, iterations) = match (field("r="), field("s="), field("i=")) {
            (Some(nonce), Some(salt), Some(iterations)) if nonce.starts_with(&self.nonce) => {
                (nonce, salt, iterations)
            }
            _ => return Err(ScramError::InvalidChallenge),
        };
        let salt = BASE64_STANDARD
            .decode(salt)
            .map_err(|_| ScramError::InvalidChallenge)?;
        let iterations: u32 = iterations
            .parse()
            .map_err(|_| ScramError::InvalidChallenge)?;
        if !ITERATIONS.contains(&iterations) {
            return Err(ScramError::InvalidIterations(iterations));
        }
        let without_proof = format!("c={},r={nonce}", BASE64_STANDARD.encode(GS2_HEADER));
        let auth_message = format!("{},{challenge},{without_proof}", self.message_bare);
        let salted = cache.salted_password(KeyInputs {
            hash: self.hash,
            password: password.into(),
            salt,
            iterations,
        })?;
        let (proof, signature) = match self.hash {
            Hash::Sha256 => prove::<Hmac<Sha256>, Sha256>(&salted, auth_message.as_bytes())?,
            Hash::Sha512 => prove::<Hmac<Sha512>, Sha512>(&salted, auth_message.as_bytes())?,
        };
        Ok(ClientFinal {
            message: format!("{without_proof},p={}", BASE64_STANDARD.encode(proof)),
            signature,
        })
    }
}

impl ClientFinal {
    pub fn check(&self, response: &[u8]) -> Result<(), ScramError> {
        let received = std::str::from_utf8(response)
            .ok()
            .and_then(|response| response.split(',').next()?.strip_prefix("v="));
        let received = received.and_then(|signature| BASE64_STANDARD.decode(signature).ok());
        if received.as_ref() == Some(&self.signature) {
            Ok(())
        } else {
            Err(ScramError::InvalidServerSignature)
        }
    }
}

/// Keeps the last salted password, because deriving it takes milliseconds for each connection.
/// Clones share it.
#[derive(Clone, Default)]
pub struct KeyCache(Arc<Mutex<Option<DerivedKey>>>);

struct DerivedKey {
    inputs: KeyInputs,
    salted: Vec<u8>,
}

#[derive(PartialEq, Eq)]
struct KeyInputs {
    hash: Hash,
    password: Vec<u8>,
    salt: Vec<u8>,
    iterations: u32,
}

impl KeyCache {
    fn salted_password(&self, inputs: KeyInputs) -> Result<Vec<u8>, ScramError> {
        if let Some(last) = &*self.0.lock()
            && last.inputs == inputs
        {
            return Ok(last.salted.clone());
        }

        let salted = inputs.derive()?;
        *self.0.lock() = Some(DerivedKey {
            inputs,
            salted: salted.clone(),
        });
        Ok(salted)
    }
}

impl fmt::Debug for KeyCache {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("KeyCache").finish_non_exhaustive()
    }
}

impl KeyInputs {
    fn derive(&self) -> Result<Vec<u8>, ScramError> {
        let Self {
            hash,
            password,
            salt,
            iterations,
        } = self;
        let salted = match hash {
            Hash::Sha256 => {
                pbkdf2::pbkdf2_array::<Hmac<Sha256>, 32>(password, salt, *iterations).map(Vec::from)
            }
            Hash::Sha512 => {
                pbkdf2::pbkdf2_array::<Hmac<Sha512>, 64>(password, salt, *iterations).map(Vec::from)
            }
        };
        salted.map_err(|_| ScramError::KeyDerivationFailed)
    }
}

/// Computes the client proof and the server signature.
fn prove<M: Mac + KeyInit, H: Digest>(
    salted: &[u8],
    auth_message: &[u8],
) -> Result<(Vec<u8>, Vec<u8>), ScramError> {
    let client_key = sign::<M>(salted, b"Client Key")?;
    let signature = sign::<M>(&H::digest(&client_key), auth_message)?;
    let proof = client_key
        .iter()
        .zip(signature)
        .map(|(key, signature)| key ^ signature)
        .collect();
    let server_key = sign::<M>(salted, b"Server Key")?;
    Ok((proof, sign::<M>(&server_key, auth_message)?))
}

fn sign<M: Mac + KeyInit>(key: &[u8], text: &[u8]) -> Result<Vec<u8>, ScramError> {
    let mac = <M as KeyInit>::new_from_slice(key).map_err(|_| ScramError::KeyDerivationFailed)?;
    Ok(mac.chain_update(text).finalize().into_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example exchange from RFC 7677.
    fn first() -> ClientFirst {
        ClientFirst::new(Hash::Sha256, "user", "rOprNGfwEbeRWgbNEkqO".into())
    }

    const CHALLENGE: &str =
        "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";

    #[test]
    fn matches_rfc_example() {
        assert_eq!(first().message(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let response = first()
            .respond(CHALLENGE.as_bytes(), "pencil", &KeyCache::default())
            .unwrap();
        let expected = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                        p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(response.message, expected);
        assert_eq!(
            response.check(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="),
            Ok(())
        );
        assert_eq!(
            response.check(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G5="),
            Err(ScramError::InvalidServerSignature)
        );
        assert_eq!(
            response.check(b"e=invalid-proof"),
            Err(ScramError::InvalidServerSignature)
        );
    }

    #[test]
    fn invalid_challenge_is_rejected() {
        for challenge in [
            "",
            "r=other,s=AA==,i=4096",
            "r=rOprNGfwEbeRWgbNEkqO,s=?,i=4096",
            "r=rOprNGfwEbeRWgbNEkqO,s=AA==,i=x",
        ] {
            assert_eq!(
                first()
                    .respond(challenge.as_bytes(), "x", &KeyCache::default())
                    .err(),
                Some(ScramError::InvalidChallenge),
                "{challenge}"
            );
        }
        let few = b"r=rOprNGfwEbeRWgbNEkqO1,s=AA==,i=1";
        assert_eq!(
            first().respond(few, "x", &KeyCache::default()).err(),
            Some(ScramError::InvalidIterations(1))
        );
    }

    #[test]
    fn cached_key_is_used_only_for_the_same_password_and_salt() {
        let shared = KeyCache::default();
        let resalted = CHALLENGE.replace("s=W", "s=X");
        for (challenge, password) in [
            (CHALLENGE, "a"),
            (CHALLENGE, "a"),
            (CHALLENGE, "b"),
            (&resalted, "b"),
        ] {
            let respond = |cache: &KeyCache| {
                first()
                    .respond(challenge.as_bytes(), password, cache)
                    .unwrap()
                    .message
            };
            assert_eq!(respond(&shared), respond(&KeyCache::default()));
        }
    }

    #[test]
    fn names_are_escaped() {
        assert_eq!(
            ClientFirst::new(Hash::Sha512, "a=b,c", "n".into()).message(),
            "n,,n=a=3Db=2Cc,r=n"
        );
    }
}
