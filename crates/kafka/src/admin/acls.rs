//! Reads ACLs. Super users need none, so their permissions are not visible here.

use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};

use super::{Admin, AdminError, BrokerError};
use crate::connection::{Route, is_final_code};

/// The ACL that is required to read ACLs.
const REQUIRED_ACL: &str = "Describe on the cluster (kafka-acls.sh --bootstrap-server ... --add \
                            --allow-principal User:... --operation Describe --cluster)";

/// Matches any operation, pattern type or permission type in a filter.
const ANY: i8 = 1;
const CLUSTER: i8 = 4;
const TOPIC: i8 = 2;
const PREFIXED: i8 = 4;
const ALLOW: i8 = 3;

/// The ACL operations that Redrive checks, with their protocol codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclOperation {
    All = 2,
    Write = 4,
    Create = 5,
    ClusterAction = 9,
}

/// The resource names that an ACL applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AclPattern {
    Literal(String),
    Prefixed(String),
}

impl AclPattern {
    /// Matches as the StandardAuthorizer does, where the literal `*` matches every name.
    pub fn covers(&self, name: &str) -> bool {
        match self {
            Self::Literal(literal) => literal == name || literal == "*",
            Self::Prefixed(prefix) => name.starts_with(prefix),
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
    /// `None` for an operation that [`AclOperation`] does not list.
    pub operation: Option<AclOperation>,
    /// False for a deny rule.
    pub allows: bool,
}

impl Admin {
    /// Returns every ACL on the cluster resource, or `None` if there is no authorizer or it cannot
    /// list ACLs. Requires Describe on the cluster.
    pub async fn cluster_acls(&self) -> Result<Option<Vec<Acl>>, AdminError> {
        self.acls(CLUSTER).await
    }

    /// Like [`Self::cluster_acls`], for topics.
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
        let is_final = |response: &DescribeAclsResponse| is_final_code(response.error_code);
        let response = self
            .connection
            .request_until(Route::Any, &request, self.deadline(), is_final)
            .await?;
        let broker_error =
            BrokerError::from_code(response.error_code, response.error_message.as_deref());
        match broker_error {
            Some(broker_error) if broker_error.is_not_authorized() => Err(AdminError::rejected(
                "read its ACLs",
                REQUIRED_ACL,
                broker_error,
            )),
            Some(_) => Ok(None),
            None => Ok(Some(
                response.resources.iter().flat_map(read_acls).collect(),
            )),
        }
    }
}

fn read_acls(resource: &DescribeAclsResource) -> impl Iterator<Item = Acl> {
    let name = resource.resource_name.to_string();
    let pattern = if resource.pattern_type == PREFIXED {
        AclPattern::Prefixed(name)
    } else {
        AclPattern::Literal(name)
    };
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
    [All, Write, Create, ClusterAction]
        .into_iter()
        .find(|operation| *operation as i8 == code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_like_standard_authorizer() {
        let (literal, prefixed) = (AclPattern::Literal, AclPattern::Prefixed);
        assert!(literal("dlq.a".into()).covers("dlq.a") && !literal("dlq.".into()).covers("dlq.a"));
        assert!(literal("*".into()).covers("dlq.a") && !prefixed("*".into()).covers("dlq.a"));
        assert!(
            prefixed("dlq.".into()).covers("dlq.a") && !prefixed("dlq.b".into()).covers("dlq.a")
        );
    }
}
