//! Gives new topics safer settings than the brokers would, as far as their policy allows.

use super::{Admin, AdminError, NewTopic};

const SAFE_REPLICAS: usize = 3;
/// INVALID_REPLICATION_FACTOR, INVALID_CONFIG, INVALID_REQUEST and POLICY_VIOLATION.
const REFUSED_SETTING_CODES: [i16; 4] = [38, 40, 42, 44];

/// Returns one replica for each broker, up to three, if that is more than `replicas`. Kafka's
/// default is a single replica, which accepts no writes while its broker restarts.
pub fn more_replicas(replicas: usize, brokers: usize) -> Option<i16> {
    let safe = brokers.min(SAFE_REPLICAS);
    if safe > replicas {
        safe.try_into().ok()
    } else {
        None
    }
}

impl AdminError {
    /// Whether Kafka might create the topic with other settings.
    pub fn is_refused_setting(&self) -> bool {
        self.broker_error()
            .is_some_and(|error| REFUSED_SETTING_CODES.contains(&error.code))
    }
}

impl Admin {
    /// Returns `required` with each setting of `preferred` that Kafka accepts, so that a default
    /// never keeps a topic from being created.
    pub async fn without_refused(
        &self,
        preferred: &NewTopic,
        required: NewTopic,
    ) -> Result<NewTopic, AdminError> {
        if !self.refuses(preferred).await? {
            return Ok(preferred.clone());
        }
        let mut accepted = NewTopic {
            replication_factor: preferred.replication_factor,
            ..required.clone()
        };
        if self.refuses(&accepted).await? {
            accepted = required;
        }
        for (name, value) in &preferred.configs {
            let mut candidate = accepted.clone();
            candidate.configs.insert(name.clone(), value.clone());
            if candidate != accepted && !self.refuses(&candidate).await? {
                accepted = candidate;
            }
        }
        Ok(accepted)
    }

    async fn refuses(&self, topic: &NewTopic) -> Result<bool, AdminError> {
        let error = self.validate_topic(topic).await?;
        Ok(error.is_some_and(|error| error.is_refused_setting()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_rise_to_one_for_each_broker_up_to_three() {
        for (replicas, brokers, expected) in [
            (1, 1, None),
            (1, 2, Some(2)),
            (2, 9, Some(3)),
            (3, 2, None),
            (4, 9, None),
        ] {
            assert_eq!(more_replicas(replicas, brokers), expected);
        }
    }
}
