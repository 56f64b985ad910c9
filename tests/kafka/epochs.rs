//! Every automatic run takes a new producer epoch, and a producer ID has only 32,767 of them.

use crate::support::Kafka;
use crate::support::proxy::INIT_PRODUCER_ID;
use bytes::{Buf, BufMut};
use redrive::kafka::TopicPartition;
use redrive::kafka::sender::{OutgoingRecord, TransactionalProducer};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const NAME: &str = "epochs-run-out";

/// Takes the next epoch, and returns the producer ID with it. A producer for each would open tens
/// of thousands of connections.
async fn next_epoch(broker: &mut TcpStream) -> (i64, i16) {
    const VERSION: i16 = 1;
    const CONCURRENT_TRANSACTIONS: i16 = 51;
    let mut request = Vec::new();
    request.put_i16(INIT_PRODUCER_ID);
    request.put_i16(VERSION);
    request.put_i32(0);
    // The name serves as the client ID and as the transactional ID.
    for _ in 0..2 {
        request.put_i16(NAME.len() as i16);
        request.put_slice(NAME.as_bytes());
    }
    request.put_i32(20_000);
    let frame = [&(request.len() as i32).to_be_bytes()[..], &request].concat();

    loop {
        broker.write_all(&frame).await.unwrap();
        let mut response = [0; 24];
        broker.read_exact(&mut response).await.unwrap();
        // The length, the correlation ID and the throttle time come first.
        let mut fields = &response[12..];
        match fields.get_i16() {
            0 => return (fields.get_i64(), fields.get_i16()),
            code => assert_eq!(code, CONCURRENT_TRANSACTIONS),
        }
    }
}

#[tokio::test]
async fn fencing_holds_when_the_epochs_run_out() {
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(NAME, 1, json!({})).await;
    let take_over = async || {
        TransactionalProducer::take_over(&kafka.settings(), NAME)
            .await
            .unwrap()
    };
    let send = async |producer: TransactionalProducer| {
        let record = OutgoingRecord::new(TopicPartition::new(NAME, 0).into(), None, None);
        producer
            .transact(vec![record])
            .await
            .map(|(producer, _)| producer)
    };

    let mut previous = take_over().await;
    let mut broker = TcpStream::connect(kafka.direct()).await.unwrap();
    let (first_id, _) = next_epoch(&mut broker).await;
    while next_epoch(&mut broker).await.1 < i16::MAX - 4 {}

    for _ in 0..8 {
        let next = send(take_over().await).await.unwrap();
        assert!(send(previous).await.is_err());
        previous = next;
    }
    assert_ne!(next_epoch(&mut broker).await.0, first_id);
    assert_eq!(
        kafka.clients().read(NAME, "read_uncommitted").await.len(),
        8
    );
}
