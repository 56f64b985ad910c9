//! Proving who we are on a connection that was just opened: SaslHandshake, then the mechanism's messages.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{ApiKey, SaslAuthenticateRequest, SaslAuthenticateResponse};
use std::time::Duration;
use tokio::io::AsyncWriteExt;

use super::ConnectionError;
use super::call::{Call, frame, read_answer};
use super::frame::{MOST_AT_FIRST, read_frame};
use super::scram::{First, Hash};
use super::transport::{Address, Transport};
use crate::oauth::Token;
use crate::settings::{Credentials, Mechanism, OAUTHBEARER, Sasl, slips};

/// The only version of SaslHandshake that is followed by SaslAuthenticate. It is older than flexible versions (KIP-482).
const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;

/// What is shown to a broker.
pub enum Proof<'s> {
    Password(&'s Credentials),
    Token(Token),
}

impl<'s> Proof<'s> {
    /// Asks for a token where one is needed.
    pub async fn find(sasl: &'s Sasl) -> Result<Self, ConnectionError> {
        match sasl {
            Sasl::Password(credentials) => Ok(Self::Password(credentials)),
            Sasl::Token(issuer) => Ok(Self::Token(issuer.token().await?)),
        }
    }

    fn mechanism(&self) -> &'static str {
        match self {
            Self::Password(of) => of.mechanism.name(),
            Self::Token(_) => OAUTHBEARER,
        }
    }
}

/// For how long the broker takes it on this connection; None: for good (KIP-368).
pub async fn authenticate(
    stream: &mut Box<dyn Transport>,
    address: &Address,
    client_id: &str,
    proof: &Proof<'_>,
) -> Result<Option<Duration>, ConnectionError> {
    let mut exchange = Exchange { stream, address, client_id, lifetime: None };
    exchange.agree(proof.mechanism()).await?;
    match proof {
        Proof::Token(token) => exchange.bearer(token).await,
        Proof::Password(of) => exchange.password(of).await,
    }?;
    Ok(exchange.lifetime)
}

struct Exchange<'a> {
    stream: &'a mut Box<dyn Transport>,
    address: &'a Address,
    client_id: &'a str,
    /// As the broker's last answer tells it.
    lifetime: Option<Duration>,
}

impl Exchange<'_> {
    async fn agree(&mut self, mechanism: &str) -> Result<(), ConnectionError> {
        let answer = self.ask(&handshake(self.client_id, mechanism)).await?;
        let (code, offered) = read_handshake(&answer).ok_or_else(|| self.broken("an answer that can't be read"))?;
        if code == 0 {
            return Ok(());
        }
        Err(self.refused(match offered.is_empty() {
            true => {
                "this listener wants no SASL: leave out spec.kafka.sasl, or name the port of another listener".into()
            }
            false => format!(
                "this listener does not offer {mechanism}, but {} (spec.kafka.sasl.mechanism)",
                offered.join(", ")
            ),
        }))
    }

    async fn password(&mut self, of: &Credentials) -> Result<(), ConnectionError> {
        let mut outcome = match of.mechanism {
            Mechanism::Plain => self.plain(of).await,
            Mechanism::ScramSha256 => self.scram(of, Hash::Sha256).await,
            Mechanism::ScramSha512 => self.scram(of, Hash::Sha512).await,
        };
        if let Err(ConnectionError::Authenticate { reason, .. }) = &mut outcome {
            reason.push_str(&slips::of([("user name", &of.username), ("password", of.password.reveal())]));
        }
        outcome
    }

    async fn plain(&mut self, of: &Credentials) -> Result<(), ConnectionError> {
        let message = format!("\0{}\0{}", of.username, of.password.reveal());
        self.send(message.into_bytes()).await.map(drop)
    }

    /// RFC 7628. What is wrong comes as an answer of its own, which the client has to confirm before it is refused.
    async fn bearer(&mut self, token: &Token) -> Result<(), ConnectionError> {
        let message = format!("n,,\x01auth=Bearer {}\x01\x01", token.value.reveal());
        let trouble = self.send(message.into_bytes()).await?;
        if trouble.is_empty() {
            return Ok(());
        }
        let trouble = String::from_utf8_lossy(&trouble).into_owned();
        match self.send(b"\x01".to_vec()).await {
            Err(lost) if lost.is_passing() => Err(lost),
            _ => Err(self.refused(format!("it does not take the token: {trouble}"))),
        }
    }

    async fn scram(&mut self, of: &Credentials, hash: Hash) -> Result<(), ConnectionError> {
        let first = First::new(hash, &of.username, uuid::Uuid::new_v4().simple().to_string());
        let challenge = self.send(first.message().into_bytes()).await?;
        let last = first.answer(&challenge, of.password.reveal()).map_err(|error| self.distrusted(error))?;
        let answer = self.send(last.message.clone().into_bytes()).await?;
        last.check(&answer).map_err(|error| self.distrusted(error))
    }

    /// One message of the mechanism and the broker's answer to it.
    async fn send(&mut self, message: Vec<u8>) -> Result<Bytes, ConnectionError> {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
        let mut body = BytesMut::new();
        request.write(&mut body, AUTHENTICATE_VERSION).map_err(|reason| self.broken(&reason))?;
        let framed = frame(SaslAuthenticateRequest::API as i16, AUTHENTICATE_VERSION, 0, self.client_id, &body);
        let answer = self.ask(&framed.map_err(|reason| self.broken(&reason))?).await?;
        let answer: SaslAuthenticateResponse = read_answer::<SaslAuthenticateRequest>(answer, AUTHENTICATE_VERSION)
            .map_err(|reason| self.broken(&reason))?;
        match answer.error_code {
            0 => {
                let lifetime = u64::try_from(answer.session_lifetime_ms).unwrap_or(0);
                self.lifetime = (lifetime > 0).then(|| Duration::from_millis(lifetime));
                Ok(answer.auth_bytes)
            }
            code => {
                let reason =
                    answer.error_message.map_or_else(|| format!("error {code}"), |message| message.to_string());
                Err(self.refused(reason))
            }
        }
    }

    async fn ask(&mut self, framed: &[u8]) -> Result<Bytes, ConnectionError> {
        let broken = |error: std::io::Error| ConnectionError::ReachBroker {
            address: self.address.to_string(),
            reason: format!("while authenticating: {error}"),
        };
        self.stream.write_all(framed).await.map_err(broken)?;
        self.stream.flush().await.map_err(broken)?;
        let (_, answer) = read_frame(self.stream, |_| MOST_AT_FIRST).await.map_err(broken)?;
        Ok(answer)
    }

    fn refused(&self, reason: String) -> ConnectionError {
        ConnectionError::Authenticate { address: self.address.to_string(), reason }
    }

    fn distrusted(&self, error: impl ToString) -> ConnectionError {
        ConnectionError::TrustBroker { address: self.address.to_string(), reason: error.to_string() }
    }

    fn broken(&self, reason: &str) -> ConnectionError {
        ConnectionError::ReachBroker {
            address: self.address.to_string(),
            reason: format!("while authenticating: {reason}"),
        }
    }
}

/// With its size in front and version 1 of the request header, which is not flexible.
fn handshake(client_id: &str, mechanism: &str) -> BytesMut {
    let mut out = BytesMut::new();
    let size = 2 + 2 + 4 + 2 + client_id.len() + 2 + mechanism.len();
    out.put_u32(size as u32);
    out.put_i16(ApiKey::SaslHandshake as i16);
    out.put_i16(HANDSHAKE_VERSION);
    out.put_i32(0);
    for text in [client_id, mechanism] {
        out.put_u16(text.len() as u16);
        out.put_slice(text.as_bytes());
    }
    out
}

/// The error code, and the mechanisms that the listener offers.
fn read_handshake(answer: &[u8]) -> Option<(i16, Vec<String>)> {
    let (code, rest) = answer.split_first_chunk::<2>()?;
    let (count, mut rest) = rest.split_first_chunk::<4>()?;
    let mut offered = Vec::new();
    for _ in 0..i32::from_be_bytes(*count).clamp(0, 100) {
        let (size, text) = rest.split_first_chunk::<2>()?;
        let (text, after) = text.split_at_checked(usize::from(u16::from_be_bytes(*size)))?;
        offered.push(String::from_utf8_lossy(text).into_owned());
        rest = after;
    }
    Some((i16::from_be_bytes(*code), offered))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handshake_names_the_mechanism() {
        let framed = handshake("me", "PLAIN");
        assert_eq!(&framed[..], b"\0\0\0\x13\0\x11\0\x01\0\0\0\0\0\x02me\0\x05PLAIN");
    }

    #[test]
    fn its_answer_tells_what_is_offered() {
        let answer = b"\0\x21\0\0\0\x02\0\x05PLAIN\0\x01X";
        assert_eq!(read_handshake(answer), Some((33, vec!["PLAIN".into(), "X".into()])));
        for cut in 0..answer.len() {
            assert_eq!(read_handshake(&answer[..cut]), None, "{cut}");
        }
    }
}
