//! Topics that share groups and replays need, and that the cluster would not make. Clients only see that as endless waiting.

use crate::kafka::admin::{Admin, AdminError, Configs, TopicLookup};
use crate::ledger::{Ledger, LedgerSpec};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needed {
    GroupOffsets,
    ShareState,
    Transactions,
    Ledger,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    pub needed: Needed,
    /// Otherwise ACLs hide the topic, which may be there from a time with more brokers.
    pub is_certain: bool,
    /// The cause and the way out.
    pub message: String,
}

/// A topic that brokers make when it is first needed.
struct Internal {
    needed: Needed,
    topic: &'static str,
    replicas: &'static str,
    in_sync: Option<&'static str>,
    without: &'static str,
}

static INTERNAL: [Internal; 3] = [
    Internal {
        needed: Needed::GroupOffsets,
        topic: "__consumer_offsets",
        replicas: "offsets.topic.replication.factor",
        in_sync: None,
        without: "no consumer can join a group",
    },
    Internal {
        needed: Needed::ShareState,
        topic: "__share_group_state",
        replicas: "share.coordinator.state.topic.replication.factor",
        in_sync: Some("share.coordinator.state.topic.min.isr"),
        without: "no share consumer gets a message",
    },
    Internal {
        needed: Needed::Transactions,
        topic: "__transaction_state",
        replicas: "transaction.state.log.replication.factor",
        in_sync: Some("transaction.state.log.min.isr"),
        without: "no replay can begin",
    },
];

/// What of the cluster would keep every replay waiting. Nothing is changed there.
pub async fn replay_obstacles(admin: &Admin, ledger: &LedgerSpec) -> Result<Vec<Obstacle>, AdminError> {
    let settings = INTERNAL.each_ref().map(|internal| internal.replicas);
    let names = INTERNAL.iter().map(|internal| internal.topic.to_owned()).collect();
    let (brokers, topics, of_ledger) = tokio::try_join!(
        admin.broker_configs(&settings),
        admin.topics(&names),
        Box::pin(Ledger::obstacle(admin, ledger))
    )?;
    let internal = INTERNAL.iter().filter_map(|internal| internal.obstacle(&brokers, topics.get(internal.topic)?));
    let of_ledger = of_ledger.map(|message| Obstacle { needed: Needed::Ledger, is_certain: true, message });
    Ok(internal.chain(of_ledger).collect())
}

impl Internal {
    fn obstacle(&self, brokers: &BTreeMap<i32, Configs>, lookup: &TopicLookup) -> Option<Obstacle> {
        let Self { needed, topic, replicas, in_sync, without } = self;
        let (asked, live) = (brokers.values().filter_map(|configs| configs.number(replicas)).min()?, brokers.len());
        if lookup.found().is_some() || usize::try_from(asked).ok()? <= live {
            return None;
        }
        let is_certain = *lookup == TopicLookup::Missing;
        // A cluster that has lost one of its brokers for now is far likelier than one that never had enough.
        if !is_certain && live > 1 {
            return None;
        }
        let unless = if is_certain { "" } else { ", unless it is there already (the operator may not describe it)" };
        let in_sync = in_sync.map(|name| format!(" and {name}=1")).unwrap_or_default();
        let message = format!(
            "{replicas} is {asked}, more than there are live brokers ({live}). So Kafka can't make {topic} and \
             {without}{unless}. Start the missing brokers. If there are no more, set {replicas}={live}{in_sync} on the brokers and \
             restart them"
        );
        Some(Obstacle { needed: *needed, is_certain, message })
    }
}
