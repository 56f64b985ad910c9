//! Dead letters, locks, the start offset and the lag of a share group.

use super::begin;
use super::pair::{Answer, Pair};
use crate::simulation::kafka::configs::LOCK_DURATION;
use crate::simulation::kafka::share_group::{DELIVERY_LIMIT, Temper};
use crate::simulation::kafka::{DEAD_LETTERS, GROUP, SOURCE};
use crate::support::until;
use kafka_protocol::records::Record;
use redrive::kafka::admin::Admin;
use redrive::kafka::config::{CONSENT, TOPIC_NAME};
use serde_json::json;

#[tokio::test]
async fn aborted_records_fail_too_unless_the_group_reads_committed_ones() -> Answer<()> {
    assert_eq!(dead_letters("model-rejects", Temper::Rejects, false, true).await?, 2);
    assert_eq!(dead_letters("model-releases", Temper::Releases, true, true).await?, 1);
    Ok(())
}

#[tokio::test]
async fn a_record_whose_dead_letter_is_dropped_leaves_the_lag_all_the_same() -> Answer<()> {
    assert_eq!(dead_letters("model-drops", Temper::Rejects, false, false).await?, 0);
    Ok(())
}

#[tokio::test]
async fn a_record_whose_locks_all_run_out_becomes_a_dead_letter() -> Answer<()> {
    let mut pair = Pair::new("model-locks").await;
    pair.write_plain().await?;
    pair.set_up_group(Temper::Hangs, false, true).await;
    assert_eq!(pair.dead_letters().await, 1);
    Ok(())
}

#[tokio::test]
async fn the_start_offset_begins_at_the_log_start_and_is_one_state_write_behind() -> Answer<()> {
    let mut pair = Pair::new("model-start").await;
    pair.write_plain().await?;
    pair.model.logs(SOURCE)[0].start = 1;
    pair.real.clients().ask("deleteRecords", json!({"topic": pair.name(), "partition": 0, "before": 1})).await;
    pair.set_up_group(Temper::Accepts, false, true).await;
    for _ in 0..3 {
        let offset = pair.write_plain().await?;
        assert_eq!(pair.model_offsets(), (offset, 0));
        pair.until_real_offsets(|start, lag| (start, lag) == (offset, 0)).await;
    }
    Ok(())
}

/// A group fails on an aborted and a committed record. How many dead letters there are.
async fn dead_letters(name: &'static str, temper: Temper, reads_committed: bool, consents: bool) -> Answer<usize> {
    let mut pair = Pair::new(name).await;
    begin(&mut pair).await?;
    let epoch = begin(&mut pair).await?;
    pair.commit(epoch).await?;
    pair.fetch(0, true).await?;
    pair.set_up_group(temper, reads_committed, consents).await;
    Ok(pair.dead_letters().await)
}

impl Pair {
    async fn set_up_group(&mut self, temper: Temper, reads_committed: bool, consents: bool) {
        self.model.create_topic(DEAD_LETTERS, 1);
        self.model.keep_dead_letters(reads_committed, true);
        self.model.configure_topic(DEAD_LETTERS, CONSENT, consents);
        self.model.group.temper = temper;
        self.model.group.set_empty(false);
        self.configure_real_group().await;
        let (verdict, consumers) = match temper {
            Temper::Accepts => ("ACCEPT", 1),
            Temper::Rejects => ("REJECT", 1),
            Temper::Releases => ("RELEASE", 1),
            // One that hangs polls no more, so each delivery takes another.
            Temper::Hangs => ("HOLD", DELIVERY_LIMIT),
            Temper::Dawdles | Temper::Fickle => panic!("no real consumer is like that"),
        };
        let (clients, name) = (self.real.clients(), self.name());
        for consumer in 0..consumers {
            clients.start_share_consumer(&format!("{name}-{consumer}"), name, name, json!({"default": verdict})).await;
        }
    }

    async fn configure_real_group(&self) {
        let (clients, name) = (self.real.clients(), self.name());
        let mut configs = self.model.group_configs[GROUP].clone();
        configs.insert(TOPIC_NAME.into(), format!("dlq.{name}"));
        // On a busy machine the model's short lock would run out for any consumer.
        configs.retain(|config, _| config != LOCK_DURATION || self.model.group.temper == Temper::Hangs);
        clients.create_topic(&configs[TOPIC_NAME], 1, json!(self.model.topics[DEAD_LETTERS].configs)).await;
        clients.ask("alterConfigs", json!({"resource": "GROUP", "name": name, "set": configs})).await;
        let (admin, groups) = (Admin::connect(&self.real.settings()), [name.to_owned()].into());
        let are_set = async || {
            admin.group_configs(&groups).await.map(|all| all.values().flatten().any(|of| of.is_set(TOPIC_NAME)))
        };
        until("the group's configs", are_set, |seen| matches!(seen, Ok(true))).await.expect("they were read");
    }

    /// Start offset and lag, once the consumer has had its time.
    fn model_offsets(&mut self) -> (i64, i64) {
        self.let_time_pass();
        let source = &self.model.topics[SOURCE];
        self.model.group.offsets(source.id, 0, &source.partitions[0])
    }

    async fn until_real_offsets(&self, fit: impl Fn(i64, i64) -> bool) {
        let admin = Admin::connect(&self.real.settings());
        let look = || admin.share_group_offsets(self.name(), None);
        let seen = until("the model's offsets", look, |offsets| {
            offsets.iter().flatten().filter_map(|(_, of)| of.start.zip(of.lag)).any(|(start, lag)| fit(start, lag))
        });
        seen.await.expect("offsets");
    }

    /// How many there are, the same on both sides, at lag 0.
    async fn dead_letters(&mut self) -> usize {
        assert_eq!(self.model_offsets().1, 0, "the model's lag");
        self.until_real_offsets(|_, lag| lag == 0).await;
        let name = self.name();
        let real = self.real.clients().read(&format!("dlq.{name}"), "read_uncommitted").await;
        let mut real: Vec<_> = real.into_iter().map(|letter| (letter.headers, letter.value)).collect();
        let mut model: Vec<_> =
            self.model.logs(DEAD_LETTERS)[0].records().map(|letter| renamed(letter, name)).collect();
        real.sort();
        model.sort();
        assert_eq!(model, real);
        real.len()
    }
}

type Payload = Option<Vec<u8>>;

/// Headers and value, with the name that topic and group have on the real broker.
fn renamed(letter: &Record, name: &str) -> (Vec<(Vec<u8>, Payload)>, Payload) {
    let rename =
        |value: &[u8]| if [SOURCE, GROUP].map(str::as_bytes).contains(&value) { name.into() } else { value.to_vec() };
    let headers = letter.headers.iter().map(|(key, value)| (key.as_bytes().to_vec(), value.as_deref().map(rename)));
    (headers.collect(), letter.value.as_deref().map(Vec::from))
}
