//! Fixtures for the Kafka client tests. They use librdkafka, as an implementation that is
//! independent of Redrive's.

use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};
use redrive::kafka::reader::{Order, ReadError, Reader};
use redrive::kafka::record::Record;
use redrive::kafka::settings::Settings;
use redrive::kafka::{Isolation, Span};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub const TIMEOUT: Duration = Duration::from_secs(30);

/// A uniquely named topic for one test.
pub struct TestTopic {
    pub name: String,
    pub settings: Settings,
}

/// Returns the key and value of the test record with this number.
pub fn numbered(number: usize) -> (String, String) {
    (format!("key-{number}"), format!("value-{number}"))
}

fn unique(prefix: &str) -> String {
    format!(
        "{prefix}.{}",
        &uuid::Uuid::new_v4().simple().to_string()[..8]
    )
}

impl TestTopic {
    pub async fn create(
        settings: &Settings,
        prefix: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Self {
        let topic = Self {
            name: unique(prefix),
            settings: settings.clone(),
        };
        topic.create_with(partitions, configs).await;
        topic
    }

    pub async fn create_with(&self, partitions: i32, configs: &[(&str, &str)]) {
        let mut new = NewTopic::new(&self.name, partitions, TopicReplication::Fixed(1));
        for (name, value) in configs {
            new = new.set(name, value);
        }
        let created = self
            .admin()
            .create_topics([&new], &AdminOptions::new())
            .await
            .unwrap();
        created[0].as_ref().unwrap();
        self.wait_for_leaders(partitions);
    }

    fn wait_for_leaders(&self, partitions: i32) {
        let producer: BaseProducer = rdkafka(&self.settings).create().unwrap();
        let started = Instant::now();
        for partition in 0..partitions {
            // Metadata may name a leader before that broker knows that it leads.
            while let Err(error) = producer
                .client()
                .fetch_watermarks(&self.name, partition, TIMEOUT)
            {
                assert!(started.elapsed() < TIMEOUT, "{error}");
                std::thread::sleep(Duration::from_millis(20));
            }
        }
    }

    fn admin(&self) -> AdminClient<DefaultClientContext> {
        rdkafka(&self.settings).create().unwrap()
    }

    pub async fn delete(&self) {
        let deleted = self
            .admin()
            .delete_topics(&[&self.name], &AdminOptions::new())
            .await
            .unwrap();
        deleted[0].as_ref().unwrap();
    }

    pub async fn delete_before(&self, partition: i32, offset: i64) {
        let mut offsets = TopicPartitionList::new();
        offsets
            .add_partition_offset(&self.name, partition, Offset::Offset(offset))
            .unwrap();
        self.admin()
            .delete_records(&offsets, &AdminOptions::new())
            .await
            .unwrap();
    }

    /// Returns the high watermark, which counts uncommitted records and transaction markers.
    pub fn end(&self, partition: i32) -> i64 {
        let mut config = rdkafka(&self.settings);
        let consumer: BaseConsumer = config
            .set("isolation.level", "read_uncommitted")
            .create()
            .unwrap();
        consumer
            .client()
            .fetch_watermarks(&self.name, partition, TIMEOUT)
            .unwrap()
            .1
    }

    pub fn producer(&self, configs: &[(&str, &str)]) -> BaseProducer {
        producer(&self.settings, configs)
    }

    /// Sends numbered records and waits for their acknowledgments.
    pub fn send(&self, producer: &BaseProducer, partition: i32, numbers: std::ops::Range<usize>) {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_millis() as i64;
        self.send_at(producer, partition, numbers, |_| now);
    }

    pub fn send_at(
        &self,
        producer: &BaseProducer,
        partition: i32,
        numbers: std::ops::Range<usize>,
        time: impl Fn(usize) -> i64,
    ) {
        for number in numbers {
            let (key, value) = numbered(number);
            let headers = OwnedHeaders::new().insert(Header {
                key: "number",
                value: Some(&number.to_string()),
            });
            let record = BaseRecord::to(&self.name)
                .partition(partition)
                .key(&key)
                .payload(&value)
                .headers(headers);
            let mut record = record.timestamp(time(number));
            while let Err((_, unsent)) = producer.send(record) {
                producer.poll(Duration::from_millis(10));
                record = unsent;
            }
        }
        producer.flush(TIMEOUT).unwrap();
    }

    pub fn span(&self, partition: i32, from: i64, until: i64) -> Vec<Span> {
        vec![Span {
            partition,
            from,
            until,
        }]
    }

    pub async fn read(
        &self,
        spans: Vec<Span>,
        isolation: Isolation,
    ) -> Result<Vec<Record>, ReadError> {
        let reader = Reader::open(
            &self.settings,
            &self.name,
            spans,
            isolation,
            Order::ByPartition,
        );
        collect(reader).await
    }

    /// Reads a partition up to its current end.
    pub async fn read_all(&self, partition: i32, isolation: Isolation) -> Vec<Record> {
        self.read(self.span(partition, 0, self.end(partition)), isolation)
            .await
            .unwrap()
    }
}

/// Returns a librdkafka config for the same brokers, without authentication.
pub fn rdkafka(settings: &Settings) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", &settings.bootstrap_servers);
    config
}

pub async fn collect(mut reader: Reader) -> Result<Vec<Record>, ReadError> {
    let mut records = Vec::new();
    while let Some(batch) = reader.next_batch().await {
        records.extend(batch?);
    }
    Ok(records)
}

pub fn producer(settings: &Settings, configs: &[(&str, &str)]) -> BaseProducer {
    let mut config: ClientConfig = rdkafka(settings);
    for (name, value) in configs {
        config.set(*name, *value);
    }
    config.create().unwrap()
}

/// Returns a producer with an open transaction.
pub fn in_transaction(settings: &Settings, id: &str) -> BaseProducer {
    let producer = producer(
        settings,
        &[
            ("transactional.id", &unique(id)),
            ("transaction.timeout.ms", "60000"),
        ],
    );
    producer.init_transactions(TIMEOUT).unwrap();
    producer.begin_transaction().unwrap();
    producer
}

pub fn offsets(records: &[Record]) -> Vec<i64> {
    records.iter().map(|record| record.offset).collect()
}

pub fn values(records: &[Record]) -> Vec<String> {
    let text = |record: &Record| {
        String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into_owned()
    };
    records.iter().map(text).collect()
}

/// Lists all groups in the cluster, in any state.
pub fn groups(settings: &Settings) -> Vec<String> {
    let consumer: BaseConsumer = rdkafka(settings).create().unwrap();
    let groups = consumer.fetch_group_list(None, TIMEOUT).unwrap();
    groups
        .groups()
        .iter()
        .map(|group| group.name().to_owned())
        .collect()
}
