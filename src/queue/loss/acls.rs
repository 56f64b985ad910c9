//! Whether the brokers themselves may write dead letters: where an authorizer does not let them, each one is lost.
//!
//! No broker tells as whom it writes. But one that is no super user needs ClusterAction on the cluster. Hardly anybody else is
//! given that, controllers apart. Where nobody is, it may be one of those who have All there, as administrators do too.

use super::{BrokerSettings, Login};
use crate::kafka::admin::AclOperation::{self, All, ClusterAction, Create, Write};
use crate::kafka::admin::{Acl, AclPattern, Admin, AdminError};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const EVERYBODY: &str = "User:*";
const ANONYMOUS: &str = "User:ANONYMOUS";
/// Not every service that speaks Kafka's protocol shows its ACLs, and nothing else is to wait for them.
const PATIENCE: Duration = Duration::from_secs(2);

type Settings = BTreeMap<i32, BrokerSettings>;

/// The users that brokers may be, and what they may do with topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerUsers {
    on_cluster: Vec<Acl>,
    /// Those of the same users.
    on_topics: Vec<Acl>,
    /// The topics that have ACLs, whatever these are about.
    guarded: BTreeSet<AclPattern>,
    /// Why one may not see any of this.
    hidden: Option<String>,
}

impl BrokerUsers {
    /// Of most clusters there are none, and one small question tells. `None`: there was no answer.
    pub async fn read(admin: &Admin) -> Option<Self> {
        let users = Self::find(&admin.with_timeout(PATIENCE)).await;
        users.inspect_err(|error| tracing::debug!(%error, "can't tell whether brokers may write dead letters")).ok()
    }

    /// For a replay, which must not take silence for consent. A cluster that refuses to show its ACLs is no error.
    pub(super) async fn find(admin: &Admin) -> Result<Self, AdminError> {
        match Self::ask(admin).await {
            Err(error) if error.is_not_authorized() => Ok(Self { hidden: Some(error.to_string()), ..Self::default() }),
            Err(error) if !error.is_unreachable() => {
                tracing::debug!(%error, "the cluster shows no ACLs");
                Ok(Self::default())
            }
            answer => answer,
        }
    }

    async fn ask(admin: &Admin) -> Result<Self, AdminError> {
        let on_cluster = admin.cluster_acls().await?.unwrap_or_default();
        if !on_cluster.iter().any(|acl| acl.allows && is_about(acl, ClusterAction)) {
            return Ok(Self::default());
        }
        Ok(admin.topic_acls().await?.map_or_else(Self::default, |on_topics| Self::new(on_cluster, on_topics)))
    }

    pub fn new(mut on_cluster: Vec<Acl>, mut on_topics: Vec<Acl>) -> Self {
        let guarded = on_topics.iter().map(|acl| acl.pattern.clone()).collect();
        on_cluster.retain(|acl| acl.operation.is_some());
        on_topics.retain(|acl| on_cluster.iter().any(|of| is_for(acl, &of.principal)));
        Self { on_cluster, on_topics, guarded, hidden: None }
    }

    pub fn hidden(&self) -> Option<&str> {
        self.hidden.as_deref()
    }

    /// The users, where none of them may do that with the topic. One that may is enough: the others need not be brokers.
    pub(super) fn barred_from(&self, operation: AclOperation, topic: &str, brokers: &Settings) -> Option<Vec<&str>> {
        let mut likeliest_first = [ClusterAction, All].into_iter().map(|right| self.holders(right, brokers));
        let users = likeliest_first.find(|users| !users.is_empty())?;
        users.iter().all(|user| !self.may(user, operation, topic, brokers)).then_some(users)
    }

    /// Those that may not write to the topic, where nothing tells brokers from administrators.
    pub fn doubted(&self, topic: &str, brokers: &Settings) -> Vec<&str> {
        let mut users =
            if self.holders(ClusterAction, brokers).is_empty() { self.holders(All, brokers) } else { vec![] };
        users.retain(|user| !self.may(user, Write, topic, brokers));
        users
    }

    /// Who is given that very right on the cluster, and can be a broker.
    fn holders(&self, right: AclOperation, brokers: &Settings) -> Vec<&str> {
        let given = self.on_cluster.iter().filter(|acl| acl.allows && acl.operation == Some(right));
        let users: BTreeSet<_> = given.map(|acl| acl.principal.as_str()).collect();
        let logs_in = |user: &str| brokers.values().any(|broker| can_be(broker.login, user));
        users.into_iter().filter(|user| logs_in(user) && allow(self.on_cluster.iter(), user, ClusterAction)).collect()
    }

    fn may(&self, user: &str, operation: AclOperation, topic: &str, brokers: &Settings) -> bool {
        let may_be_open = brokers.values().any(|broker| broker.may_be_open);
        (may_be_open && !self.guarded.iter().any(|pattern| pattern.covers(topic)))
            || allow(self.on_topics.iter().filter(|acl| acl.pattern.covers(topic)), user, operation)
            || (operation == Create && allow(self.on_cluster.iter(), user, Create))
    }
}

fn can_be(login: Login, user: &str) -> bool {
    match login {
        Login::Unknown => user != EVERYBODY,
        Login::Anonymous => user == ANONYMOUS,
        Login::SuperUser => false,
    }
}

/// As the StandardAuthorizer decides: what denies outweighs what allows. From which host a broker comes is not known.
fn allow<'a>(acls: impl Iterator<Item = &'a Acl>, user: &str, operation: AclOperation) -> bool {
    let acls: Vec<_> = acls.filter(|acl| is_for(acl, user) && is_about(acl, operation)).collect();
    acls.iter().any(|acl| acl.allows) && !acls.iter().any(|acl| !acl.allows && acl.host == "*")
}

fn is_for(acl: &Acl, user: &str) -> bool {
    acl.principal == user || acl.principal == EVERYBODY
}

fn is_about(acl: &Acl, operation: AclOperation) -> bool {
    acl.operation.is_some_and(|own| own == operation || own == All)
}
