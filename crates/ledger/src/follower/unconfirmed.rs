//! The only writer of a replay's `unconfirmed` entry once the replay has ended.
//!
//! An entry replaces the previous one. Say that the watch records a message as processed while the
//! verifier is reading records to find a wrong send. If the verifier then wrote back the entry that
//! it began with, that verdict would be lost.

use super::Follower;
use crate::{Ledger, LedgerEntry, LedgerError, Unconfirmed};
use redrive_kafka::TopicId;

impl Follower {
    /// Replaces the latest entry with what `revise` makes of it, unless that is `None`.
    pub async fn revise_unconfirmed(
        &self,
        ledger: &Ledger,
        dlq: TopicId,
        uid: &str,
        now: i64,
        revise: impl FnOnce(Unconfirmed) -> Option<Unconfirmed>,
    ) -> Result<(), LedgerError> {
        let lock = self.revisions.lock().entry(dlq).or_default().clone();
        let _turn = lock.lock().await;
        let history = self.read(ledger).await?.history(dlq).await?;
        let replay = history.replay(uid).await?;
        let latest = replay.and_then(|replay| replay.unconfirmed.clone());
        let latest = latest.unwrap_or_default();
        let wrong_record = latest.wrong_record.clone();
        let Some(mut entry) = revise(latest) else {
            return Ok(());
        };

        // What became of a record that was sent by mistake says nothing about the message.
        entry.wrong_record.add(&wrong_record);
        entry.skipped.add(&entry.wrong_record);
        entry.ambiguous.add(&entry.wrong_record);
        entry.processed.subtract(&entry.wrong_record);
        entry.uid = uid.into();
        entry.at = now;
        let entry = LedgerEntry::Unconfirmed(entry);
        ledger.append(&self.admin, dlq, &entry, now).await
    }
}
