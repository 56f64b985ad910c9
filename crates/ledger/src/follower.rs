//! Reads the ledger once, and from then on only its new entries.
//!
//! Kafka authorizes whole topics, so all users who may read a ledger share what was read from it.
//! Each user has a [`Follower`], which makes every request with that user's credentials and only
//! during that user's calls. No lock that users share is held during a request, so one user's
//! failed login or quota does not stop the others.
//!
//! A follower reads only up to the first open transaction, so no caller holds up another by waiting
//! for one.
//!
//! Say that the users of `shop` and `billing` may both read the ledger. If the follower of `shop`
//! has fetched a new entry, the one of `billing` does not fetch it again.

mod cursor;
mod entry_reader;
mod followed;
mod registry;
mod retention;
mod session;
mod snapshot;
mod turn;
mod unconfirmed;

pub use self::followed::LedgerUsage;
pub use self::registry::FollowedLedgers;
pub use self::snapshot::LedgerSnapshot;

use self::session::FollowerSession;
use crate::reread::Connection;
use crate::{Ledger, LedgerError};
use parking_lot::Mutex;
use redrive_kafka::TopicId;
use redrive_kafka::admin::Admin;
use redrive_kafka::reader::ReadError;
use redrive_kafka::settings::Settings;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The coordinator aborts a dead owner's transaction on its first check after the timeout, which
/// runs every 10 s by default. Until then, committed entries after that transaction can't be read.
const OPEN_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(45);
/// Most transactions end within milliseconds, so the delay between two checks starts small and
/// doubles.
const FIRST_DELAY: Duration = Duration::from_millis(10);
const MAX_DELAY: Duration = Duration::from_millis(250);

/// The lock makes one user's callers share a read.
type SharedSession = Arc<tokio::sync::Mutex<FollowerSession>>;

/// The dead-letter topics of one user's queues.
type ServedTopics = Arc<Mutex<BTreeSet<TopicId>>>;

/// One Kafka user's access to the ledger.
pub struct Follower {
    admin: Admin,
    settings: Settings,
    ledgers: FollowedLedgers,
    /// The ledger of the latest call, and the session with it.
    session: Mutex<Option<(Ledger, SharedSession)>>,
    served: ServedTopics,
    /// A dead-letter topic's lock is held while one of its `unconfirmed` entries is revised.
    revisions: Mutex<HashMap<TopicId, Arc<tokio::sync::Mutex<()>>>>,
}

impl Follower {
    /// Returns a follower that shares nothing with others.
    pub fn new(settings: &Settings, admin: &Admin) -> Self {
        FollowedLedgers::default().follower(settings, admin)
    }

    /// Has this user check which replays of the dead-letter topic are past retention. It asks about
    /// no other topics, because brokers log each denied request.
    pub fn serve(&self, dlq: TopicId) {
        self.served.lock().insert(dlq);
    }

    /// Returns everything that is committed up to the ledger's current end, and waits for open
    /// transactions before that. If the call is canceled, the next one continues from where it
    /// stopped.
    ///
    /// An owner calls this after taking over the transactional ID, so that no other owner can add
    /// entries afterward.
    pub async fn read(&self, ledger: &Ledger) -> Result<LedgerSnapshot, LedgerError> {
        let snapshot = self.read_within(ledger, OPEN_TRANSACTION_TIMEOUT).await?;
        let Some(at) = snapshot.held_back_at else {
            return Ok(snapshot);
        };
        let cause = Some("a transaction is still open".into());
        Err(ReadError::TimedOut {
            at,
            waited: OPEN_TRANSACTION_TIMEOUT,
            cause,
        }
        .into())
    }

    /// Like [`Self::read`], but returns a [provisional](LedgerSnapshot::is_provisional) snapshot if
    /// a transaction stays open for `wait`.
    pub async fn read_within(
        &self,
        ledger: &Ledger,
        wait: Duration,
    ) -> Result<LedgerSnapshot, LedgerError> {
        // This comes before the lock, so that callers don't each wait in turn while Kafka is
        // unreachable.
        let spans = ledger.spans(&self.admin).await?;
        let session = self.session(ledger);

        let deadline = Instant::now() + wait;
        let mut delay = FIRST_DELAY;
        loop {
            let snapshot = Box::pin(session.lock().await.catch_up(&spans)).await?;
            if !snapshot.is_provisional() || Instant::now() >= deadline {
                ledger.check_not_recreated(&self.admin).await?;
                return Ok(snapshot);
            }
            drop(snapshot);
            sleep(delay).await;
            delay = MAX_DELAY.min(2 * delay);
        }
    }

    /// Reads what was committed since the last call. If there is nothing, that takes one request.
    pub async fn poll(&self, ledger: &Ledger) -> Result<(), LedgerError> {
        let ends = ledger.stable_ends(&self.admin).await?;
        let session = self.session(ledger);
        let is_current = session.lock().await.evict_if_read(&ends).await;
        if !is_current {
            self.read_within(ledger, Duration::ZERO).await?;
        }
        Ok(())
    }

    /// Returns at least what this user's last call saw. That usually takes no request.
    pub async fn latest(&self, ledger: &Ledger) -> Result<LedgerSnapshot, LedgerError> {
        let session = self.session(ledger);
        let snapshot = Box::pin(session.lock().await.snapshot(&[])).await?;
        match snapshot {
            Some(snapshot) => Ok(snapshot),
            None => self.read_within(ledger, Duration::ZERO).await,
        }
    }

    /// Returns the ledger of this user's last call.
    pub fn ledger(&self) -> Option<Ledger> {
        self.session
            .lock()
            .as_ref()
            .map(|(ledger, _)| ledger.clone())
    }

    fn session(&self, ledger: &Ledger) -> SharedSession {
        let mut current = self.session.lock();
        if let Some((known, session)) = &*current
            && known == ledger
        {
            return session.clone();
        }

        let connection = Connection {
            ledger: ledger.clone(),
            admin: self.admin.clone(),
            settings: self.settings.clone(),
        };
        let followed = self.ledgers.followed(&self.settings, ledger);
        let session = Arc::new(tokio::sync::Mutex::new(FollowerSession::new(
            connection,
            followed,
            self.served.clone(),
        )));
        *current = Some((ledger.clone(), session.clone()));
        session
    }
}
