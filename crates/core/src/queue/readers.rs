//! Who else receives a replayed message? Pure.

use crate::api::clip;
use crate::kafka::admin::GroupVisibility;
use crate::message::Answer;

const MAX_GROUP_CHARS: usize = 100;

/// Whether the groups that Redrive finds on a topic are all that read it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Readers {
    pub are_all_known: Answer,
    /// Why they may not be. Empty if they are.
    pub cause: String,
}

pub const REMEDY: &str = "grant the queue's Kafka user Describe on all groups";

/// The answer is never no, because nothing shows what a hidden group reads.
pub fn assess(visibility: &GroupVisibility) -> Readers {
    let hidden = match visibility.denied.first() {
        Some(group) => format!(
            "ACLs hide groups such as {:?}",
            clip(group, MAX_GROUP_CHARS)
        ),
        None if visibility.denies_unknown => "ACLs may hide some groups".into(),
        None => {
            return Readers {
                are_all_known: Answer::Yes,
                cause: String::new(),
            };
        }
    };
    let cause = format!("other readers may receive replayed messages unnoticed, because {hidden}");
    Readers {
        are_all_known: Answer::Unknown,
        cause,
    }
}
