//! What the brokers' authorizer allows whom, as far as it is told by ACLs: super users have none.

use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};

use super::{Admin, AdminError, Refusal};
use crate::connection::{Route, settled};

/// What it takes to see ACLs.
const RIGHT: &str = "Describe on the cluster (kafka-acls.sh --bootstrap-server ... --add --allow-principal User:... --operation Describe --cluster)";

/// In filters, of operations, patterns and permissions.
const ANY: i8 = 1;
const CLUSTER: i8 = 4;
const TOPIC: i8 = 2;
const PREFIXED: i8 = 4;
const ALLOW: i8 = 3;

/// Operations of Kafka's ACLs, with Kafka's numbers for them. Only those that are asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclOperation {
    All = 2,
    Write = 4,
    Create = 5,
    ClusterAction = 9,
}

/// The names an ACL is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AclPattern {
    Literal(String),
    Prefixed(String),
}

impl AclPattern {
    /// As the StandardAuthorizer has it: the literal `*` stands for every name.
    pub fn covers(&self, name: &str) -> bool {
        match self {
            Self::Literal(own) => own == name || own == "*",
            Self::Prefixed(start) => name.starts_with(start),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acl {
    pub pattern: AclPattern,
    /// `User:name`, or `User:*` for all.
    pub principal: String,
    /// `*` for all.
    pub host: String,
    /// None: another one.
    pub operation: Option<AclOperation>,
    /// Otherwise it denies.
    pub allows: bool,
}

impl Admin {
    /// Every ACL on the cluster. `None`: one can't tell, as there is no authorizer, or it has no ACLs to show. This takes Describe
    /// on the cluster.
    pub async fn cluster_acls(&self) -> Result<Option<Vec<Acl>>, AdminError> {
        self.acls(CLUSTER).await
    }

    /// Every ACL on topics; `None` as in [`Self::cluster_acls`].
    pub async fn topic_acls(&self) -> Result<Option<Vec<Acl>>, AdminError> {
        self.acls(TOPIC).await
    }

    async fn acls(&self, resource: i8) -> Result<Option<Vec<Acl>>, AdminError> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(resource)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let is_final = |answer: &DescribeAclsResponse| settled(answer.error_code);
        let answer = self.connection.ask_until(Route::Any, &request, self.deadline(), is_final).await?;
        let refusal = Refusal::from_code(answer.error_code, answer.error_message.as_deref());
        match refusal {
            Some(refusal) if refusal.is_not_authorized() => Err(AdminError::refused("read its ACLs", RIGHT, refusal)),
            Some(_) => Ok(None),
            None => Ok(Some(answer.resources.iter().flat_map(read).collect())),
        }
    }
}

fn read(resource: &DescribeAclsResource) -> impl Iterator<Item = Acl> {
    let name = resource.resource_name.to_string();
    let pattern =
        if resource.pattern_type == PREFIXED { AclPattern::Prefixed(name) } else { AclPattern::Literal(name) };
    let acl = move |acl: &AclDescription| Acl {
        pattern: pattern.clone(),
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: operation(acl.operation),
        allows: acl.permission_type == ALLOW,
    };
    resource.acls.iter().map(acl)
}

fn operation(code: i8) -> Option<AclOperation> {
    use AclOperation::{All, ClusterAction, Create, Write};
    [All, Write, Create, ClusterAction].into_iter().find(|operation| *operation as i8 == code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_covers_names_as_the_authorizer_has_it() {
        let (literal, prefixed) = (AclPattern::Literal, AclPattern::Prefixed);
        assert!(literal("dlq.a".into()).covers("dlq.a") && !literal("dlq.".into()).covers("dlq.a"));
        assert!(literal("*".into()).covers("dlq.a") && !prefixed("*".into()).covers("dlq.a"));
        assert!(prefixed("dlq.".into()).covers("dlq.a") && !prefixed("dlq.b".into()).covers("dlq.a"));
    }
}
