//! Names and classifies the error codes in broker responses.

use kafka_protocol::ResponseError;
use std::fmt;

/// The error that a broker returned for one topic, partition, group or config in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerError {
    /// Kafka's error code; see the protocol guide's table.
    pub code: i16,
    /// The broker's explanation, which may be empty.
    pub message: String,
}

impl BrokerError {
    pub fn new(code: i16, message: Option<&str>) -> Self {
        Self {
            code,
            message: message.unwrap_or_default().into(),
        }
    }

    /// Returns `None` for code 0, which is success.
    pub(crate) fn from_code(code: i16, message: Option<&str>) -> Option<Self> {
        (code != 0).then(|| Self::new(code, message))
    }

    /// The error's name in Kafka's documentation, such as `GROUP_ID_NOT_FOUND`.
    pub fn name(&self) -> String {
        match self.error() {
            None => "NONE".into(),
            Some(ResponseError::Unknown(code)) => format!("error {code}"),
            Some(error) => screaming_snake_case(&error.to_string()),
        }
    }

    pub fn is_not_authorized(&self) -> bool {
        use ResponseError::*;
        let denials = [
            TopicAuthorizationFailed,
            GroupAuthorizationFailed,
            ClusterAuthorizationFailed,
            TransactionalIdAuthorizationFailed,
        ];
        self.error().is_some_and(|error| denials.contains(&error))
    }

    /// The topic, partition or group does not exist.
    pub fn is_unknown(&self) -> bool {
        use ResponseError::*;
        let unknown = [
            UnknownTopicOrPartition,
            UnknownTopicId,
            GroupIdNotFound,
            ResourceNotFound,
        ];
        self.error().is_some_and(|error| unknown.contains(&error))
    }

    /// Whether the error is retriable when it comes from a partition leader. An unknown partition
    /// counts, because the broker may be a former leader or have stale metadata.
    pub fn is_retriable_at_leader(&self) -> bool {
        self.is_retriable() || self.is_unknown()
    }

    /// Whether the error is transient, as during an election. An unknown topic does not count,
    /// because callers need that result.
    pub fn is_retriable(&self) -> bool {
        // kafka-protocol does not count CONCURRENT_TRANSACTIONS, which only means that the previous
        // transaction is still completing.
        let retriable = |error: ResponseError| {
            error.is_retriable() || error == ResponseError::ConcurrentTransactions
        };
        self.error().is_some_and(retriable) && !self.is_unknown()
    }

    fn error(&self) -> Option<ResponseError> {
        ResponseError::try_from_code(self.code)
    }
}

/// Whether the code is success or a non-retriable error.
pub fn is_final_code(code: i16) -> bool {
    !BrokerError::new(code, None).is_retriable()
}

impl fmt::Display for BrokerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.message.as_str() {
            "" => write!(f, "{}", self.name()),
            message => write!(f, "{} ({message})", self.name()),
        }
    }
}

/// Converts `GroupIdNotFound` to `GROUP_ID_NOT_FOUND`.
fn screaming_snake_case(camel: &str) -> String {
    let mut name = String::with_capacity(camel.len() + 4);
    for (index, c) in camel.chars().enumerate() {
        if index > 0 && c.is_uppercase() {
            name.push('_');
        }
        name.extend(c.to_uppercase());
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_kafka_documentation() {
        let named = |code| BrokerError::new(code, None).to_string();
        assert_eq!(named(69), "GROUP_ID_NOT_FOUND");
        assert_eq!(named(36), "TOPIC_ALREADY_EXISTS");
        assert_eq!(named(4711), "error 4711");
        assert_eq!(
            BrokerError::new(40, Some("no such key")).to_string(),
            "INVALID_CONFIG (no such key)"
        );
    }

    #[test]
    fn classifies_error_codes() {
        assert!(
            [29, 30, 31, 53]
                .iter()
                .all(|&code| BrokerError::new(code, None).is_not_authorized())
        );
        assert!(
            [3, 69, 100]
                .iter()
                .all(|&code| BrokerError::new(code, None).is_unknown())
        );
        assert!(
            [5, 6, 7, 14, 15, 16, 41, 51]
                .iter()
                .all(|&code| BrokerError::new(code, None).is_retriable())
        );
        assert!(
            [0, 3, 17, 29, 36, 40, 69, 100, 4711]
                .iter()
                .all(|&code| !BrokerError::new(code, None).is_retriable())
        );
        assert_eq!(BrokerError::from_code(0, None), None);
    }
}
