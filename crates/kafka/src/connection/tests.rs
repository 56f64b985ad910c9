//! Tests the connection against a fake broker with scripted faults.

use futures::FutureExt;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::*;

const API_VERSIONS: [u8; 2] = [0, 18];
const LIST_GROUPS: [u8; 2] = [0, 16];

/// The broker's side of one connection.
struct Peer(TcpStream);

impl Peer {
    /// Returns the correlation ID of the next request, or `None` if the client has disconnected.
    async fn request(&mut self) -> Option<i32> {
        let size = self.0.read_i32().await.ok()?;
        let mut request = vec![0; usize::try_from(size).unwrap()];
        self.0.read_exact(&mut request).await.ok()?;
        Some(i32::from_be_bytes(request[4..8].try_into().unwrap()))
    }

    async fn send(&mut self, bytes: &[u8]) {
        // Some tests deliberately disconnect the client first.
        drop(self.0.write_all(bytes).await);
    }

    async fn frame(&mut self, correlation_id: i32, body: &[u8]) {
        let size = i32::try_from(4 + body.len()).unwrap();
        self.send(&[&size.to_be_bytes(), &correlation_id.to_be_bytes(), body].concat())
            .await;
    }

    /// Responds to ApiVersions. The only other API that this broker supports is ListGroups
    /// version 5.
    async fn negotiate(&mut self) {
        if let Some(correlation_id) = self.request().await {
            let supported = [
                &LIST_GROUPS[..],
                &[0, 5, 0, 5, 0],
                &API_VERSIONS,
                &[0, 0, 0, 3, 0],
            ]
            .concat();
            self.frame(
                correlation_id,
                &[&[0, 0, 3], &supported[..], &[0, 0, 0, 0, 0]].concat(),
            )
            .await;
        }
    }

    /// Responds with an empty group list and the given error code.
    async fn response(&mut self, correlation_id: i32, code: i16) {
        let [high, low] = code.to_be_bytes();
        self.frame(correlation_id, &[0, 0, 0, 0, 0, high, low, 1, 0])
            .await;
    }
}

struct FakeBroker {
    connection: Connection,
    address: String,
    connections: Arc<AtomicUsize>,
}

/// Starts a broker that calls `serve` with the number and stream of each connection.
async fn fake<F>(serve: impl Fn(usize, Peer) -> F + Send + Sync + 'static) -> FakeBroker
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let connections = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&connections);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(counted.fetch_add(1, Ordering::SeqCst), Peer(stream)));
        }
    });
    FakeBroker {
        connection: Connection::new(&Settings::plaintext(&address)),
        address,
        connections,
    }
}

impl FakeBroker {
    async fn request_within(&self, time: Duration) -> Result<ListGroupsResponse, ConnectionError> {
        self.connection
            .request(
                Route::Any,
                &ListGroupsRequest::default(),
                Deadline::within(time),
            )
            .await
    }

    async fn request(&self) -> Result<ListGroupsResponse, ConnectionError> {
        self.request_within(Duration::from_secs(10)).await
    }
}

#[tokio::test]
async fn out_of_order_responses_reach_their_callers() {
    let fake = fake(|_, mut peer| async move {
        peer.negotiate().await;
        let (first, second) = (peer.request().await.unwrap(), peer.request().await.unwrap());
        peer.response(second, 2).await;
        peer.response(first, 1).await;
    })
    .await;
    let (first, second) = tokio::join!(fake.request(), fake.request());
    assert_eq!(
        (first.unwrap().error_code, second.unwrap().error_code),
        (1, 2)
    );
    assert_eq!(fake.connections.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn dropped_caller_keeps_connection_usable() {
    let received = Arc::new(Notify::new());
    let seen = Arc::clone(&received);
    let fake = fake(move |_, mut peer| {
        let seen = Arc::clone(&seen);
        async move {
            peer.negotiate().await;
            let abandoned = peer.request().await.unwrap();
            seen.notify_one();
            let kept = peer.request().await.unwrap();
            peer.response(abandoned, 1).await;
            peer.response(kept, 2).await;
        }
    })
    .await;
    tokio::select! {
        _ = fake.request() => panic!("the broker has not responded yet"),
        () = received.notified() => {}
    }
    assert_eq!(fake.request().await.unwrap().error_code, 2);
    assert_eq!(fake.connections.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn reconnects_after_truncated_response() {
    let fake = fake(|number, mut peer| async move {
        peer.negotiate().await;
        let correlation_id = peer.request().await.unwrap();
        match number {
            0 => peer.send(&[0, 0, 0, 100, 0, 0]).await,
            _ => peer.response(correlation_id, 0).await,
        }
    })
    .await;
    assert!(fake.request().await.is_ok());
    assert_eq!(fake.connections.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn timeout_names_the_broker() {
    let fake = fake(|_, mut peer| async move {
        peer.negotiate().await;
        while peer.request().await.is_some() {}
    })
    .await;
    let started = Instant::now();
    let error = fake
        .request_within(Duration::from_millis(1500))
        .await
        .unwrap_err();
    assert!(started.elapsed() < Duration::from_secs(2));
    assert!(
        matches!(error, ConnectionError::TimedOut { .. }) && error.address() == fake.address,
        "{error}"
    );
}

#[tokio::test]
async fn falls_back_to_last_seen_brokers() {
    let fake = fake(|_, mut peer| async move {
        peer.negotiate().await;
        let correlation_id = peer.request().await.unwrap();
        peer.response(correlation_id, 0).await;
    })
    .await;
    let Address { host, port } = bootstrap::parse_servers(&fake.address).unwrap().remove(0);
    let broker = MetadataResponseBroker::default()
        .with_host(text(&host))
        .with_port(port.into());
    let settings = Settings::plaintext("127.0.0.1:1");
    let existing = Connection::new(&settings);
    existing.cache_brokers(&MetadataResponse::default().with_brokers(vec![broker]));
    existing.cache_brokers(&MetadataResponse::default());
    for connection in [existing, Connection::new(&settings)] {
        let deadline = Deadline::within(Duration::from_secs(10));
        assert!(
            connection
                .request(Route::Any, &ListGroupsRequest::default(), deadline)
                .await
                .is_ok()
        );
    }
}

#[tokio::test]
async fn error_names_first_bootstrap_server() {
    let connection = Connection::new(&Settings::plaintext("127.0.0.1:1,127.0.0.1:2"));
    for _ in 0..3 {
        // The deadline allows one attempt, and successive attempts alternate between the servers.
        let deadline = Deadline::within(Duration::from_millis(500));
        let error = connection
            .request(Route::Any, &ListGroupsRequest::default(), deadline)
            .await
            .unwrap_err();
        assert_eq!(error.address(), "127.0.0.1:1");
    }
}

#[tokio::test]
async fn non_kafka_port_is_an_error() {
    let fake =
        fake(|_, mut peer| async move { peer.send(b"HTTP/1.1 400 Bad Request\r\n\r\n").await })
            .await;
    let error = fake
        .request_within(Duration::from_millis(1500))
        .await
        .unwrap_err();
    assert_eq!(error.reason(), "the response is not in Kafka's protocol");
    assert_eq!(error.address(), fake.address);
}

#[tokio::test]
async fn malformed_response_is_not_retried() {
    let fake = fake(|_, mut peer| async move {
        peer.negotiate().await;
        let correlation_id = peer.request().await.unwrap();
        peer.frame(
            correlation_id,
            &[0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f],
        )
        .await;
    })
    .await;
    let error = fake.request().await.unwrap_err();
    assert!(
        matches!(error, ConnectionError::MalformedResponse { .. }),
        "{error}"
    );
}

#[tokio::test]
async fn unknown_correlation_id_closes_connection() {
    let fake = fake(|number, mut peer| async move {
        peer.negotiate().await;
        let correlation_id = peer.request().await.unwrap();
        peer.response(
            if number == 0 {
                correlation_id + 7
            } else {
                correlation_id
            },
            0,
        )
        .await;
        peer.request().await;
    })
    .await;
    assert!(fake.request().await.is_ok());
    assert_eq!(fake.connections.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn retries_retriable_error_codes() {
    let fake = fake(|_, mut peer| async move {
        peer.negotiate().await;
        for code in [15, 14, 0] {
            let correlation_id = peer.request().await.unwrap();
            peer.response(correlation_id, code).await;
        }
    })
    .await;
    let deadline = Deadline::within(Duration::from_secs(10));
    let is_final = |response: &ListGroupsResponse| is_final_code(response.error_code);
    let response = fake
        .connection
        .request_until(
            Route::Any,
            &ListGroupsRequest::default(),
            deadline,
            is_final,
        )
        .await;
    assert_eq!(response.unwrap().error_code, 0);
}

#[tokio::test]
async fn dropped_request_is_not_sent() {
    let requests = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&requests);
    let fake = fake(move |_, mut peer| {
        let counted = Arc::clone(&counted);
        async move {
            peer.negotiate().await;
            while let Some(correlation_id) = peer.request().await {
                *counted.lock().unwrap() += 1;
                peer.response(correlation_id, 0).await;
            }
        }
    })
    .await;
    fake.request().await.unwrap();
    // The test is single-threaded, so the writer task cannot run before the caller is dropped.
    assert!(fake.request().now_or_never().is_none());
    fake.request().await.unwrap();
    assert_eq!(*requests.lock().unwrap(), 2);
}
