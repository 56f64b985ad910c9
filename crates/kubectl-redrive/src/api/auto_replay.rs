//! The plugin's view of a queue's automatic replay. No I/O.

use redrive_api::{AutoReplay, AutoReplayState, AutoReplayStatus, Cause};

#[derive(Clone, Copy)]
pub struct AutoReplayView<'a> {
    pub policy: &'a AutoReplay,
    /// `None` until the operator has seen the policy. An older operator never does.
    pub status: Option<&'a AutoReplayStatus>,
    /// Whether the queue's dead letters differ in their cause, as a share group's do.
    pub has_causes: bool,
}

impl AutoReplayView<'_> {
    pub fn parked(self) -> i64 {
        self.status.map_or(0, |status| status.parked)
    }

    pub fn is_blocked(self) -> bool {
        self.status.is_some_and(AutoReplayStatus::is_blocked)
    }

    /// Whether the operator is working on all `open` messages, so that no user needs to.
    pub fn is_recovering(self, open: i64) -> bool {
        self.status.is_some_and(|status| {
            let is_running = status.state == AutoReplayState::Running;
            let is_held = status.is_blocked() || status.state == AutoReplayState::Suspended;
            !is_held && status.waiting >= open && (open > 0 || is_running)
        })
    }

    /// Returns the names and values of the filters that select the parked messages. They are flags and URL parameters alike.
    pub fn parked_filters(self) -> Vec<(&'static str, String)> {
        let selection = self.policy.parked();
        let cause = |cause: &Cause| match cause {
            Cause::Rejected => "rejected",
            Cause::DeliveryLimit => "delivery-limit",
            Cause::Other => "other",
        };
        let mut filters = Vec::new();
        filters.extend(selection.min_attempts.map(|count| ("min-attempts", count.to_string())));
        if self.has_causes {
            filters.extend(selection.causes.iter().map(|value| ("cause", cause(value).to_owned())));
        }
        filters.extend(selection.source_topics.into_iter().map(|topic| ("source-topic", topic)));
        filters.extend(selection.source_partitions.iter().map(|number| ("source-partition", number.to_string())));
        filters.extend(selection.error_contains.map(|text| ("error-contains", text)));
        filters.extend(selection.min_deliveries.map(|count| ("min-deliveries", count.to_string())));
        filters
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Filters;
    use clap::{Args, Command, FromArgMatches};
    use serde_json::json;

    #[test]
    fn parked_filters_reproduce_the_selection() {
        let selection = json!({
            "causes": ["Rejected", "DeliveryLimit", "Other"], "sourceTopics": ["a", "b"], "sourcePartitions": [1],
            "errorContains": "-x, y", "minDeliveries": 2,
        });
        for policy in [json!({}), json!({"maxAttempts": 2, "selection": selection})] {
            let policy: AutoReplay = serde_json::from_value(policy).expect("a policy");
            let filters = AutoReplayView { policy: &policy, status: None, has_causes: true }.parked_filters();
            let flags = filters.iter().map(|(name, value)| format!("--{name}={value}"));
            let matches = Filters::augment_args(Command::new("").no_binary_name(true)).get_matches_from(flags);
            let parsed =
                Filters::from_arg_matches(&matches).expect("valid flags").selection(jiff::Timestamp::UNIX_EPOCH);
            assert_eq!(parsed.expect("a selection"), Some(policy.parked()));
        }
    }
}
