//! Infers from ACLs whether the brokers are allowed to write dead letters. If they are not, every
//! dead letter is lost.
//!
//! Brokers do not reveal their own principal. But a broker that is not a super user needs
//! ClusterAction on the cluster, which is rarely granted to anyone except brokers and controllers.
//! If nobody has it, the broker may be one of the principals with All on the cluster, which also
//! include administrators.

use super::{BrokerPrincipal, BrokerSettings};
use crate::kafka::admin::AclOperation::{self, All, ClusterAction, Create, Write};
use crate::kafka::admin::{Acl, AclPattern, Admin, AdminError};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const WILDCARD: &str = "User:*";
const ANONYMOUS: &str = "User:ANONYMOUS";
/// Some Kafka-compatible services do not answer ACL requests, and other reads must not wait for
/// them.
const ACL_TIMEOUT: Duration = Duration::from_secs(2);

type SettingsByBroker = BTreeMap<i32, BrokerSettings>;

/// The principals that the brokers may be using, and their topic ACLs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerAcls {
    on_cluster: Vec<Acl>,
    /// The topic ACLs of the principals in `on_cluster`.
    on_topics: Vec<Acl>,
    /// The topic patterns that have any ACL.
    patterns_with_acls: BTreeSet<AclPattern>,
    /// The authorization error, if the ACLs cannot be described.
    describe_error: Option<String>,
}

impl BrokerAcls {
    /// Returns `None` if the cluster does not respond. Most clusters have no such ACLs, which takes
    /// one small request to see.
    pub async fn read(admin: &Admin) -> Option<Self> {
        let acls = Self::try_read(&admin.with_retry_time(ACL_TIMEOUT)).await;
        acls.inspect_err(
            |error| tracing::debug!(%error, "cannot check whether brokers are allowed to write dead letters"),
        )
        .ok()
    }

    /// Fails if the cluster does not respond, because a replay must not mistake that for
    /// permission. A cluster that rejects the request is not an error.
    pub(super) async fn try_read(admin: &Admin) -> Result<Self, AdminError> {
        match Self::describe(admin).await {
            Err(error) if error.is_not_authorized() => Ok(Self {
                describe_error: Some(error.to_string()),
                ..Self::default()
            }),
            Err(error) if !error.is_unreachable() => {
                tracing::debug!(%error, "the cluster does not expose its ACLs");
                Ok(Self::default())
            }
            result => result,
        }
    }

    async fn describe(admin: &Admin) -> Result<Self, AdminError> {
        let on_cluster = admin.cluster_acls().await?.unwrap_or_default();
        if !on_cluster
            .iter()
            .any(|acl| acl.allows && matches_operation(acl, ClusterAction))
        {
            return Ok(Self::default());
        }
        Ok(admin
            .topic_acls()
            .await?
            .map_or_else(Self::default, |on_topics| Self::new(on_cluster, on_topics)))
    }

    pub fn new(mut on_cluster: Vec<Acl>, mut on_topics: Vec<Acl>) -> Self {
        let patterns_with_acls = on_topics.iter().map(|acl| acl.pattern.clone()).collect();
        on_cluster.retain(|acl| acl.operation.is_some());
        on_topics.retain(|acl| {
            on_cluster
                .iter()
                .any(|cluster_acl| matches_principal(acl, &cluster_acl.principal))
        });
        Self {
            on_cluster,
            on_topics,
            patterns_with_acls,
            describe_error: None,
        }
    }

    pub fn describe_error(&self) -> Option<&str> {
        self.describe_error.as_deref()
    }

    /// Returns the candidate principals if none of them is allowed the operation. One is enough, as
    /// the others may not be brokers.
    pub(super) fn denied_principals(
        &self,
        operation: AclOperation,
        topic: &str,
        brokers: &SettingsByBroker,
    ) -> Option<Vec<&str>> {
        let mut likeliest_first = [ClusterAction, All]
            .into_iter()
            .map(|operation| self.grantees(operation, brokers));
        let users = likeliest_first.find(|users| !users.is_empty())?;
        users
            .iter()
            .all(|user| !self.is_authorized(user, operation, topic, brokers))
            .then_some(users)
    }

    /// Returns the candidates that cannot write to the topic, if brokers cannot be distinguished
    /// from administrators.
    pub fn possibly_denied(&self, topic: &str, brokers: &SettingsByBroker) -> Vec<&str> {
        let mut users = if self.grantees(ClusterAction, brokers).is_empty() {
            self.grantees(All, brokers)
        } else {
            vec![]
        };
        users.retain(|user| !self.is_authorized(user, Write, topic, brokers));
        users
    }

    /// Returns the principals that were granted exactly this operation on the cluster and could be
    /// brokers.
    fn grantees(&self, operation: AclOperation, brokers: &SettingsByBroker) -> Vec<&str> {
        let granted = self
            .on_cluster
            .iter()
            .filter(|acl| acl.allows && acl.operation == Some(operation));
        let users: BTreeSet<_> = granted.map(|acl| acl.principal.as_str()).collect();
        let can_be_broker = |user: &str| {
            brokers
                .values()
                .any(|broker| may_be_principal(broker.principal, user))
        };
        users
            .into_iter()
            .filter(|user| {
                can_be_broker(user) && is_allowed(self.on_cluster.iter(), user, ClusterAction)
            })
            .collect()
    }

    fn is_authorized(
        &self,
        user: &str,
        operation: AclOperation,
        topic: &str,
        brokers: &SettingsByBroker,
    ) -> bool {
        let may_allow_everyone = brokers.values().any(|broker| broker.may_allow_everyone);
        (may_allow_everyone
            && !self
                .patterns_with_acls
                .iter()
                .any(|pattern| pattern.covers(topic)))
            || is_allowed(
                self.on_topics
                    .iter()
                    .filter(|acl| acl.pattern.covers(topic)),
                user,
                operation,
            )
            || (operation == Create && is_allowed(self.on_cluster.iter(), user, Create))
    }
}

fn may_be_principal(principal: BrokerPrincipal, user: &str) -> bool {
    match principal {
        BrokerPrincipal::Unknown => user != WILDCARD,
        BrokerPrincipal::Anonymous => user == ANONYMOUS,
        BrokerPrincipal::SuperUser => false,
    }
}

/// Decides as StandardAuthorizer does: a deny overrides an allow. A broker's host is unknown, so
/// only a deny for all hosts counts.
fn is_allowed<'a>(
    acls: impl Iterator<Item = &'a Acl>,
    user: &str,
    operation: AclOperation,
) -> bool {
    let acls: Vec<_> = acls
        .filter(|acl| matches_principal(acl, user) && matches_operation(acl, operation))
        .collect();
    acls.iter().any(|acl| acl.allows) && !acls.iter().any(|acl| !acl.allows && acl.host == "*")
}

fn matches_principal(acl: &Acl, user: &str) -> bool {
    acl.principal == user || acl.principal == WILDCARD
}

fn matches_operation(acl: &Acl, operation: AclOperation) -> bool {
    acl.operation
        .is_some_and(|granted| granted == operation || granted == All)
}
