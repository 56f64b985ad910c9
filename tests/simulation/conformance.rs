//! The model's rules, held against a real broker. [`Pair`] fails wherever the two differ.

mod pair;

use self::pair::{Answer, Pair};
use super::kafka::configs::LOCK_DURATION;
use super::kafka::share_group::Temper;
use super::kafka::{DEAD_LETTERS, GROUP, SOURCE};
use crate::support::{Found, until};
use kafka_protocol::ResponseError::*;
use kafka_protocol::records::Record;
use redrive::kafka::admin::Admin;
use redrive::kafka::config::{CONSENT, TOPIC_NAME};
use serde_json::json;

/// A new producer with one record in an open transaction. Its epoch.
async fn begin(pair: &mut Pair) -> Answer<i16> {
    let epoch = pair.init(None).await?;
    pair.add(epoch).await?;
    pair.write(epoch, 0).await?;
    Ok(epoch)
}

#[tokio::test]
async fn a_new_producer_aborts_what_is_open_and_fences_the_old_one() -> Answer<()> {
    let mut pair = Pair::new("model-fence").await;
    let old = begin(&mut pair).await?;
    assert_eq!(pair.fetch(0, true).await?.records, []);
    assert_eq!(pair.fetch(0, false).await?.extent, [0, 0, 1]);
    let new = pair.init(None).await?;
    assert_eq!(pair.fetch(0, true).await?.aborted_from, [0]);
    assert_eq!(pair.write(old, 1).await, Err(InvalidProducerEpoch));
    assert_eq!(pair.add(old).await, Err(ProducerFenced));
    assert_eq!(pair.commit(old).await, Err(ProducerFenced));
    assert_eq!(pair.init(Some(old)).await, Err(ProducerFenced));
    assert_eq!(pair.commit(new).await, Err(InvalidTxnState));
    Ok(())
}

#[tokio::test]
async fn a_batch_is_taken_once_in_order_and_only_within_a_transaction() -> Answer<()> {
    let mut pair = Pair::new("model-sequence").await;
    let epoch = begin(&mut pair).await?;
    assert_eq!(pair.write(epoch, 1).await, Ok(1));
    assert_eq!(pair.write(epoch, 0).await, Ok(0));
    assert_eq!(pair.write(epoch, 3).await, Err(OutOfOrderSequenceNumber));
    pair.commit(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.extent, [0, 3, 3]);
    assert_eq!(pair.write(epoch, 2).await, Err(TransactionAbortable));
    pair.add(epoch).await?;
    assert_eq!(pair.write(epoch, 1).await, Ok(1));
    pair.commit(epoch).await
}

#[tokio::test]
async fn a_commit_counts_again_until_the_epoch_is_bumped() -> Answer<()> {
    let mut pair = Pair::new("model-bump").await;
    let old = begin(&mut pair).await?;
    pair.commit(old).await?;
    assert_eq!(pair.commit(old).await, Ok(()));
    let new = pair.init(Some(old)).await?;
    assert_eq!(pair.init(Some(old)).await, Ok(new));
    pair.add(new).await?;
    assert_eq!(pair.write(new, 1).await, Err(OutOfOrderSequenceNumber));
    assert_eq!(pair.write(new, 0).await, Ok(2));
    assert_eq!(pair.commit(old).await, Err(ProducerFenced));
    pair.commit(new).await
}

#[tokio::test]
async fn a_fenced_producers_bump_aborts_the_transaction_of_its_successor() -> Answer<()> {
    let mut pair = Pair::new("model-late-bump").await;
    let old = pair.init(None).await?;
    let new = begin(&mut pair).await?;
    assert_eq!(pair.init(Some(old)).await, Err(ProducerFenced));
    assert_eq!(pair.commit(new).await, Err(ProducerFenced));
    Ok(())
}

#[tokio::test]
async fn a_transaction_that_times_out_fences_its_producer() -> Answer<()> {
    let mut pair = Pair::new("model-timeout").await;
    pair.timeout = 100;
    let epoch = pair.init(None).await?;
    pair.add(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.extent, [0, 1, 1]);
    assert_eq!(pair.write(epoch, 0).await, Err(InvalidProducerEpoch));
    assert_eq!(pair.commit(epoch).await, Err(ProducerFenced));
    Ok(())
}

#[tokio::test]
async fn deleted_records_are_out_of_range_also_in_an_open_transaction() -> Answer<()> {
    let mut pair = Pair::new("model-retention").await;
    let epoch = begin(&mut pair).await?;
    pair.write(epoch, 1).await?;
    pair.model.logs(SOURCE)[0].start = 1;
    pair.real.clients().ask("deleteRecords", json!({"topic": "model-retention", "partition": 0, "before": 1})).await;
    assert_eq!(pair.fetch(0, false).await, Err(OffsetOutOfRange));
    assert_eq!(pair.fetch(1, false).await?.extent, [1, 1, 2]);
    assert_eq!(pair.fetch(3, false).await, Err(OffsetOutOfRange));
    pair.commit(epoch).await
}

#[tokio::test]
async fn a_topic_made_anew_within_a_transaction_commits_and_loses_its_records() -> Answer<()> {
    let mut pair = Pair::new("model-anew").await;
    let epoch = begin(&mut pair).await?;
    pair.real.clients().ask("deleteTopic", json!({"topic": "model-anew"})).await;
    pair.create_topic().await;
    assert_eq!(pair.fetch(0, false).await, Err(UnknownTopicId));
    pair.look_up_topic().await;
    assert_eq!(pair.write(epoch, 1).await, Ok(0));
    pair.commit(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.extent, [0, 2, 2]);
    Ok(())
}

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

/// A group fails on an aborted and a committed record. How many dead letters there are, the same on both sides, at lag 0.
async fn dead_letters(name: &'static str, temper: Temper, reads_committed: bool, consents: bool) -> Answer<usize> {
    let mut pair = Pair::new(name).await;
    begin(&mut pair).await?;
    let epoch = begin(&mut pair).await?;
    pair.commit(epoch).await?;
    pair.fetch(0, true).await?;

    pair.model.create_topic(DEAD_LETTERS, 1);
    pair.model.keep_dead_letters(reads_committed, true);
    pair.model.configure_topic(DEAD_LETTERS, CONSENT, consents);
    pair.model.group.temper = temper;
    pair.model.group.set_empty(false);
    pair.let_time_pass();
    let source = &pair.model.topics[SOURCE];
    assert_eq!(pair.model.group.offsets(source.id, 0, &source.partitions[0]).1, 0, "the model's lag");

    let real = fail_really(&pair, name).await;
    let mut real: Vec<_> = real.into_iter().map(|letter| (letter.headers, letter.value)).collect();
    let mut model: Vec<_> = pair.model.logs(DEAD_LETTERS)[0].records().map(|letter| renamed(letter, name)).collect();
    real.sort();
    model.sort();
    assert_eq!(model, real);
    Ok(real.len())
}

/// With a group like the model's. Its dead letters once its lag is 0.
async fn fail_really(pair: &Pair, name: &str) -> Vec<Found> {
    let (clients, letters, group) = (pair.real.clients(), format!("dlq.{name}"), &pair.model.group);
    clients.create_topic(&letters, 1, json!(pair.model.topics[DEAD_LETTERS].configs)).await;
    let mut configs = pair.model.group_configs[GROUP].clone();
    configs.insert(TOPIC_NAME.into(), letters.clone());
    // On a busy machine the model's short lock would run out.
    configs.remove(LOCK_DURATION);
    clients.ask("alterConfigs", json!({"resource": "GROUP", "name": name, "set": configs})).await;
    let verdict = if group.temper == Temper::Rejects { "REJECT" } else { "RELEASE" };
    clients.start_share_consumer(name, name, name, json!({"default": verdict})).await;
    let admin = Admin::connect(&pair.real.settings());
    let look = || admin.share_group_offsets(name, None);
    until("lag 0", look, |offsets| offsets.iter().flatten().any(|(_, offset)| offset.lag == Some(0)))
        .await
        .expect("offsets");
    clients.read(&letters, "read_uncommitted").await
}

type Payload = Option<Vec<u8>>;

/// Headers and value, with the name that topic and group have on the real broker.
fn renamed(letter: &Record, name: &str) -> (Vec<(Vec<u8>, Payload)>, Payload) {
    let rename =
        |value: &[u8]| if [SOURCE, GROUP].map(str::as_bytes).contains(&value) { name.into() } else { value.to_vec() };
    let headers = letter.headers.iter().map(|(key, value)| (key.as_bytes().to_vec(), value.as_deref().map(rename)));
    (headers.collect(), letter.value.as_deref().map(Vec::from))
}
