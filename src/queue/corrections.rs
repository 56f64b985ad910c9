//! Settings by which dead letters are kept that others had changed, and that this process has put back. Until then dead letters were
//! dropped, and a replay that looks only afterwards could not see it.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// Clones share what is noted.
#[derive(Clone, Default)]
pub struct Corrections(Arc<Mutex<HashMap<Subject, Correction>>>);

/// The id of a Kafka cluster, and the name of a group or topic there.
type Subject = (String, String);

struct Correction {
    /// Milliseconds since the epoch.
    at: i64,
    /// In the past tense.
    what: String,
}

impl Corrections {
    /// To be called before it is put back: whoever looks at Kafka later is to know.
    pub fn note(&self, cluster: &str, of: &str, what: String) {
        let (subject, at) = ((cluster.to_owned(), of.to_owned()), jiff::Timestamp::now().as_millisecond());
        self.0.lock().insert(subject, Correction { at, what });
    }

    /// What was wrong with a group or topic after `since`, in milliseconds since the epoch.
    pub fn since(&self, cluster: &str, of: &str, since: i64) -> Option<String> {
        let noted = self.0.lock();
        let found = noted.get(&(cluster.to_owned(), of.to_owned()));
        found.filter(|correction| correction.at >= since).map(|correction| correction.what.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_put_back_is_told_to_those_who_began_before() {
        let corrections = Corrections::default();
        corrections.note("one", "orders", "it was off".into());
        assert_eq!(corrections.since("one", "orders", 0).as_deref(), Some("it was off"));
        assert_eq!(corrections.since("one", "orders", i64::MAX), None);
        assert_eq!((corrections.since("two", "orders", 0), corrections.since("one", "payments", 0)), (None, None));
    }
}
