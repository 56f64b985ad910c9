//! Reads response frames from a stream without trusting their claimed size.

use bytes::Bytes;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Larger responses are treated as garbage. A fetch returns a whole record batch regardless of the
/// requested size, and brokers accept requests of up to 100 MiB by default.
pub const MAX_FETCH_RESPONSE_BYTES: u64 = 128 << 20;

/// The limit during connection setup, when the peer may not be a broker at all.
pub const MAX_HANDSHAKE_RESPONSE_BYTES: u64 = 1 << 20;

/// The most that is allocated for a response before its bytes arrive. A full fetch is slightly over
/// 1 MiB, and must fit, because growing the buffer would copy it.
const MAX_INITIAL_CAPACITY: u64 = 2 << 20;

/// Reads one response and returns its correlation ID and remaining bytes. `max_size` gives the
/// limit for a correlation ID. Memory grows with the bytes received, not with the claimed size.
pub async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin),
    max_size: impl Fn(i32) -> u64,
) -> io::Result<(i32, Bytes)> {
    let not_kafka = || io::Error::other("the response is not in Kafka's protocol");
    // Check the size before reading on, because a TLS alert is shorter than a response header.
    let size = u64::try_from(stream.read_i32().await?)
        .ok()
        .filter(|size| (4..=MAX_FETCH_RESPONSE_BYTES).contains(size));
    let size = size.ok_or_else(not_kafka)? - 4;
    let correlation_id = stream.read_i32().await?;
    if size > max_size(correlation_id) {
        return Err(not_kafka());
    }
    let mut body = Vec::with_capacity(size.min(MAX_INITIAL_CAPACITY) as usize);
    stream.take(size).read_to_end(&mut body).await?;
    if (body.len() as u64) < size {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok((correlation_id, Bytes::from(body)))
}
