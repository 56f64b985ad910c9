//! Compares the dead letters, locks, start offset and lag of a share group.

use super::begin;
use super::pair::{BrokerResult, Pair};
use crate::kafka::configs::LOCK_DURATION;
use crate::kafka::share_group::{ConsumerBehavior, DELIVERY_LIMIT};
use crate::kafka::{DEAD_LETTERS, GROUP, SOURCE};
use crate::support::until;
use kafka_protocol::records::Record;
use redrive::kafka::admin::Admin;
use redrive::kafka::config::{DLQ_ENABLED, TOPIC_NAME};
use serde_json::json;

#[tokio::test]
async fn aborted_records_fail_unless_read_committed() -> BrokerResult<()> {
    assert_eq!(
        dead_letters("model-rejects", ConsumerBehavior::Rejects, false, true).await?,
        2
    );
    assert_eq!(
        dead_letters("model-releases", ConsumerBehavior::Releases, true, true).await?,
        1
    );
    Ok(())
}

#[tokio::test]
async fn dropped_dead_letter_still_clears_lag() -> BrokerResult<()> {
    assert_eq!(
        dead_letters("model-drops", ConsumerBehavior::Rejects, false, false).await?,
        0
    );
    Ok(())
}

#[tokio::test]
async fn expired_locks_produce_dead_letter() -> BrokerResult<()> {
    let mut pair = Pair::new("model-locks").await;
    pair.write_plain().await?;
    pair.set_up_group(ConsumerBehavior::Hangs, false, true)
        .await;
    assert_eq!(pair.dead_letters().await, 1);
    Ok(())
}

#[tokio::test]
async fn start_offset_lags_by_one_state_write() -> BrokerResult<()> {
    let mut pair = Pair::new("model-start").await;
    pair.write_plain().await?;
    pair.model.logs(SOURCE)[0].start = 1;
    pair.real
        .clients()
        .request(
            "deleteRecords",
            json!({"topic": pair.name(), "partition": 0, "before": 1}),
        )
        .await;
    pair.set_up_group(ConsumerBehavior::Accepts, false, true)
        .await;
    for _ in 0..3 {
        let offset = pair.write_plain().await?;
        assert_eq!(pair.model_offsets(), (offset, 0));
        pair.until_real_offsets(|start, lag| (start, lag) == (offset, 0))
            .await;
    }
    Ok(())
}

#[tokio::test]
async fn altered_start_offset_redelivers_or_skips() -> BrokerResult<()> {
    let mut pair = Pair::new("model-rewind").await;
    let clients = pair.real.clients();
    let name = pair.name();
    for _ in 0..3 {
        pair.write_plain().await?;
    }
    pair.set_up_group(ConsumerBehavior::Rejects, false, true)
        .await;
    assert_eq!(pair.dead_letters().await, 3);

    pair.model.group.set_empty(true);
    clients.stop_share_consumer(&format!("{name}-0")).await;
    let group = || clients.request("shareGroup", json!({"group": name}));
    until("an empty group", group, |group| {
        group["members"] == json!([])
    })
    .await;
    for offset in [0, 3, 1] {
        pair.model.alter_share_offset(SOURCE, 0, offset);
        clients
            .request(
                "alterShareOffsets",
                json!({"group": name, "topic": name, "partition": 0, "offset": offset}),
            )
            .await;
        let model = pair.model_offsets();
        pair.until_real_offsets(|start, lag| (start, lag) == model)
            .await;
    }

    pair.model.group.set_empty(false);
    clients
        .start_share_consumer(
            &format!("{name}-1"),
            name,
            name,
            json!({"default": "REJECT"}),
        )
        .await;
    assert_eq!(pair.dead_letters().await, 5);
    Ok(())
}

/// Makes a group fail on one aborted and one committed record, and returns the number of dead
/// letters.
async fn dead_letters(
    name: &'static str,
    behavior: ConsumerBehavior,
    read_committed: bool,
    dlq_enabled: bool,
) -> BrokerResult<usize> {
    let mut pair = Pair::new(name).await;
    begin(&mut pair).await?;
    let epoch = begin(&mut pair).await?;
    pair.commit(epoch).await?;
    pair.fetch(0, true).await?;
    pair.set_up_group(behavior, read_committed, dlq_enabled)
        .await;
    Ok(pair.dead_letters().await)
}

impl Pair {
    async fn set_up_group(
        &mut self,
        behavior: ConsumerBehavior,
        read_committed: bool,
        dlq_enabled: bool,
    ) {
        self.model.create_topic(DEAD_LETTERS, 1);
        self.model.enable_dead_letters(GROUP, read_committed, true);
        self.model
            .configure_topic(DEAD_LETTERS, DLQ_ENABLED, dlq_enabled);
        self.model.group.behavior = behavior;
        self.model.group.set_empty(false);
        self.configure_real_group().await;
        let (acknowledgement, consumers) = match behavior {
            ConsumerBehavior::Accepts => ("ACCEPT", 1),
            ConsumerBehavior::Rejects => ("REJECT", 1),
            ConsumerBehavior::Releases => ("RELEASE", 1),
            // A hung consumer stops polling, so each delivery needs another consumer.
            ConsumerBehavior::Hangs => ("HOLD", DELIVERY_LIMIT),
            ConsumerBehavior::AcceptsLate | ConsumerBehavior::Random => {
                panic!("the real consumer does not support {behavior:?}")
            }
        };
        let clients = self.real.clients();
        let name = self.name();
        for consumer in 0..consumers {
            clients
                .start_share_consumer(
                    &format!("{name}-{consumer}"),
                    name,
                    name,
                    json!({"default": acknowledgement}),
                )
                .await;
        }
    }

    async fn configure_real_group(&self) {
        let clients = self.real.clients();
        let name = self.name();
        let mut configs = self.model.group_configs[GROUP].clone();
        configs.insert(TOPIC_NAME.into(), format!("dlq.{name}"));
        // On a busy machine, the model's short lock would expire even for a consumer that does not
        // hang.
        configs.retain(|config, _| {
            config != LOCK_DURATION || self.model.group.behavior == ConsumerBehavior::Hangs
        });
        clients
            .create_topic(
                &configs[TOPIC_NAME],
                1,
                json!(self.model.topics[DEAD_LETTERS].configs),
            )
            .await;
        clients
            .request(
                "alterConfigs",
                json!({"resource": "GROUP", "name": name, "set": configs}),
            )
            .await;
        let admin = Admin::connect(&self.real.settings());
        let groups = [name.to_owned()].into();
        let are_set = async || {
            admin.group_configs(&groups).await.map(|by_group| {
                by_group
                    .values()
                    .flatten()
                    .any(|configs| configs.is_set(TOPIC_NAME))
            })
        };
        until("the group's configs", are_set, |result| {
            matches!(result, Ok(true))
        })
        .await
        .expect("the group's configs");
    }

    /// Returns the model's start offset and lag after its consumer has caught up.
    fn model_offsets(&mut self) -> (i64, i64) {
        self.advance_model();
        let source = &self.model.topics[SOURCE];
        self.model
            .group
            .offsets(source.id, 0, &source.partitions[0])
    }

    async fn until_real_offsets(&self, matches: impl Fn(i64, i64) -> bool) {
        let admin = Admin::connect(&self.real.settings());
        let poll = || admin.share_group_offsets(self.name(), None);
        let result = until("the model's offsets", poll, |offsets| {
            offsets
                .iter()
                .flatten()
                .filter_map(|(_, offset)| offset.start.zip(offset.lag))
                .any(|(start, lag)| matches(start, lag))
        });
        result.await.expect("offsets");
    }

    /// Waits for zero lag, checks that both sides have the same dead letters, and returns their
    /// number.
    async fn dead_letters(&mut self) -> usize {
        assert_eq!(self.model_offsets().1, 0, "the model's lag");
        self.until_real_offsets(|_, lag| lag == 0).await;
        let name = self.name();
        let real = self
            .real
            .clients()
            .read(&format!("dlq.{name}"), "read_uncommitted")
            .await;
        let mut real: Vec<_> = real
            .into_iter()
            .map(|dead_letter| (dead_letter.headers, dead_letter.value))
            .collect();
        let mut model: Vec<_> = self.model.logs(DEAD_LETTERS)[0]
            .records()
            .map(|dead_letter| renamed(dead_letter, name))
            .collect();
        real.sort();
        model.sort();
        assert_eq!(model, real);
        real.len()
    }
}

type Payload = Option<Vec<u8>>;
type NamedPayloads = Vec<(Vec<u8>, Payload)>;

/// Returns the headers and value, with the topic and group renamed to match the real broker.
fn renamed(dead_letter: &Record, name: &str) -> (NamedPayloads, Payload) {
    let rename = |value: &[u8]| {
        if [SOURCE, GROUP].map(str::as_bytes).contains(&value) {
            name.into()
        } else {
            value.to_vec()
        }
    };
    let headers = dead_letter
        .headers
        .iter()
        .map(|(key, value)| (key.as_bytes().to_vec(), value.as_deref().map(rename)));
    (
        headers.collect(),
        dead_letter.value.as_deref().map(Vec::from),
    )
}
