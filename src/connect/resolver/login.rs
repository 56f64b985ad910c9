//! Resolves `spec.kafka.sasl`, whose credentials come from a Secret or from a ServiceAccount in the
//! queue's namespace.

use super::secret::SecretValues;
use super::{ConnectError, Secrets};
use crate::api::{self, SaslMechanism};
use crate::kafka::aws::{self, AccessKey, CredentialSource, IamLogin, WebIdentity};
use crate::kafka::http::Endpoint;
use crate::kafka::identity::WorkloadIdentity;
use crate::kafka::oauth::{self, ClientProof, TokenError, TokenProvider};
use crate::kafka::settings::{Credentials, Mechanism, Redacted, Sasl, Tls};
use crate::runtime::object;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::PostParams;
use kube::{Api, ResourceExt};

const SECRET: &str = "spec.kafka.sasl.secret";
const ACCOUNT: &str = "spec.kafka.sasl.serviceAccount";
const AWS_AUDIENCE: &str = "sts.amazonaws.com";
const ROLE_ANNOTATION: &str = "eks.amazonaws.com/role-arn";
/// The shortest lifetime that the API server grants. A token is used once, right away.
const TOKEN_SECONDS: i64 = 600;
const MAX_SESSION_NAME_CHARS: usize = 64;

/// What the administrator decides, because a queue's author could use it to obtain another's token.
#[derive(Default)]
pub struct LoginPolicy {
    pub assertion_audiences: Vec<String>,
    pub sts_endpoint: Option<Endpoint>,
    pub glue_endpoint: Option<Endpoint>,
}

/// The names of an `oauth` field's `tokenEndpoint` and `caSecret`.
pub struct OauthFields {
    pub token_endpoint: &'static str,
    pub ca_secret: &'static str,
}

impl Secrets<'_> {
    pub(super) async fn sasl(
        &self,
        sasl: &api::Sasl,
        servers: &str,
        policy: &LoginPolicy,
    ) -> Result<Sasl, ConnectError> {
        let mechanism = match sasl.mechanism {
            SaslMechanism::Plain => Mechanism::Plain,
            SaslMechanism::ScramSha256 => Mechanism::ScramSha256,
            SaslMechanism::ScramSha512 => Mechanism::ScramSha512,
            SaslMechanism::OauthBearer => return self.oauth(sasl, policy).await.map(Sasl::Token),
            SaslMechanism::AwsMskIam => {
                return self.iam(sasl, servers, policy).await.map(Sasl::Iam);
            }
        };
        let values = self.get(SECRET, &sasl.secret.name).await?;
        let password = Redacted::new(values.line(&sasl.secret.password_key)?);
        let username = values.username(&sasl.secret.username_key)?;
        Ok(Sasl::Password(Credentials {
            mechanism,
            username,
            password,
        }))
    }

    async fn oauth(
        &self,
        sasl: &api::Sasl,
        policy: &LoginPolicy,
    ) -> Result<TokenProvider, ConnectError> {
        let oauth = sasl.oauth.as_ref().ok_or(ConnectError::OauthMissing)?;
        let (client_id, proof) = match &sasl.service_account {
            Some(account) => {
                let identity = self.workload_identity(&account.name, audience(account, policy)?);
                (
                    oauth.client_id.clone().unwrap_or_default(),
                    ClientProof::Assertion(identity),
                )
            }
            None => {
                let values = self.get(SECRET, &sasl.secret.name).await?;
                client_secret(
                    &values,
                    oauth,
                    [&sasl.secret.username_key, &sasl.secret.password_key],
                )?
            }
        };
        let fields = OauthFields {
            token_endpoint: "spec.kafka.sasl.oauth.tokenEndpoint",
            ca_secret: "spec.kafka.sasl.oauth.caSecret",
        };
        self.token_provider(oauth, fields, client_id, proof).await
    }

    pub(super) async fn token_provider(
        &self,
        oauth: &api::Oauth,
        fields: OauthFields,
        client_id: String,
        proof: ClientProof,
    ) -> Result<TokenProvider, ConnectError> {
        let url = &oauth.token_endpoint;
        let endpoint = Endpoint::parse(url).ok_or_else(|| ConnectError::InvalidEndpoint {
            field: fields.token_endpoint,
            endpoint: url.clone(),
        })?;
        let mut tls = Tls::default();
        if endpoint.is_secure() {
            tls.ca = self.ca(fields.ca_secret, oauth.ca_secret.as_ref()).await?;
        }
        Ok(TokenProvider::new(oauth::TokenRequest {
            endpoint,
            tls,
            client_id,
            proof,
            scope: oauth.scope.clone(),
            audience: oauth.audience.clone(),
            extensions: oauth.extensions.clone(),
        }))
    }

    async fn iam(
        &self,
        sasl: &api::Sasl,
        servers: &str,
        policy: &LoginPolicy,
    ) -> Result<IamLogin, ConnectError> {
        let api::Aws { region, role_arn } = sasl.aws.clone().unwrap_or_default();
        let no_region = || ConnectError::InvalidLogin {
            field: "spec.kafka.sasl.aws.region",
            reason: "the names of the bootstrap servers do not show the region. Set it, such as \
                     eu-west-1"
                .into(),
        };
        let region = region
            .or_else(|| aws::region_of(servers).map(Into::into))
            .ok_or_else(no_region)?;
        let source = match &sasl.service_account {
            None => CredentialSource::Static(access_key(
                &self.get(SECRET, &sasl.secret.name).await?,
                [&sasl.secret.username_key, &sasl.secret.password_key],
            )?),
            Some(account) => CredentialSource::WebIdentity(WebIdentity {
                role_arn: match role_arn {
                    Some(role_arn) => role_arn,
                    None => self.annotated_role(&account.name).await?,
                },
                identity: self.workload_identity(&account.name, AWS_AUDIENCE),
                session_name: format!("redrive.{}.{}", self.namespace, account.name)
                    .chars()
                    .take(MAX_SESSION_NAME_CHARS)
                    .collect(),
                sts: policy
                    .sts_endpoint
                    .clone()
                    .or_else(|| aws::sts_endpoint(&region))
                    .ok_or_else(no_region)?,
            }),
        };
        Ok(IamLogin::new(region, source))
    }

    fn accounts(&self) -> Api<ServiceAccount> {
        Api::namespaced(self.api.clone().into_client(), self.namespace)
    }

    async fn annotated_role(&self, name: &str) -> Result<String, ConnectError> {
        let invalid = |reason| ConnectError::InvalidLogin {
            field: ACCOUNT,
            reason,
        };
        let account = match object::get(&self.accounts(), name).await {
            Err(object::GetError::Forbidden(denial)) => {
                return Err(ConnectError::Forbidden {
                    field: ACCOUNT,
                    reason: not_granted(self.namespace, name, &denial),
                });
            }
            account => account.map_err(|error| {
                ConnectError::from_get_error(ACCOUNT, format!("ServiceAccount {name}"), error)
            })?,
        };
        let account = account.ok_or_else(|| invalid(no_account(name)))?;
        let role = account
            .annotations()
            .get(ROLE_ANNOTATION)
            .map(|role| role.trim().to_owned());
        role.ok_or_else(|| {
            invalid(format!(
                "ServiceAccount {name} has no annotation {ROLE_ANNOTATION}. Add it, or set \
                 spec.kafka.sasl.aws.roleArn"
            ))
        })
    }

    fn workload_identity(&self, name: &str, audience: &str) -> WorkloadIdentity {
        let (accounts, namespace, name, audience) = (
            self.accounts(),
            self.namespace.to_owned(),
            name.to_owned(),
            audience.to_owned(),
        );
        let description =
            format!("system:serviceaccount:{namespace}:{name} with audience {audience}");
        WorkloadIdentity::new(description, move || {
            Box::pin(issue_token(
                accounts.clone(),
                namespace.clone(),
                name.clone(),
                audience.clone(),
            ))
        })
    }
}

async fn issue_token(
    accounts: Api<ServiceAccount>,
    namespace: String,
    name: String,
    audience: String,
) -> Result<Redacted, TokenError> {
    let spec = TokenRequestSpec {
        audiences: vec![audience],
        expiration_seconds: Some(TOKEN_SECONDS),
        bound_object_ref: None,
    };
    let request = TokenRequest {
        spec,
        ..TokenRequest::default()
    };
    let unavailable = |cause| {
        TokenError::IdentityUnavailable(format!(
            "the Kubernetes API server issued no token for ServiceAccount {name}: {cause}"
        ))
    };
    match accounts
        .create_token_request(&name, &PostParams::default(), &request)
        .await
    {
        Ok(issued) => issued
            .status
            .map(|status| Redacted::new(status.token))
            .ok_or_else(|| unavailable("its response has no status".into())),
        Err(kube::Error::Api(status)) if status.code == 403 => Err(TokenError::IdentityRejected(
            not_granted(&namespace, &name, &status.message),
        )),
        Err(kube::Error::Api(status)) if object::is_missing(&status) => {
            Err(TokenError::IdentityRejected(no_account(&name)))
        }
        Err(error) => Err(unavailable(error.to_string())),
    }
}

fn no_account(name: &str) -> String {
    format!("there is no ServiceAccount {name} in this namespace. Create it, or name another one")
}

/// The API server's denial is the only place that names the operator's own user.
fn not_granted(namespace: &str, name: &str, denial: &str) -> String {
    let user = denial
        .split('"')
        .find_map(|part| part.strip_prefix("system:serviceaccount:"));
    let (operator, role) = (
        user.unwrap_or("redrive-system:redrive"),
        format!("redrive-login-{name}"),
    );
    format!(
        "the operator may not use ServiceAccount {name}. Check that it exists, and run: kubectl \
         -n {namespace} create role {role} --verb=get,create \
         --resource=serviceaccounts,serviceaccounts/token --resource-name={name} && kubectl -n \
         {namespace} create rolebinding {role} --role={role} --serviceaccount={operator}"
    )
}

fn audience<'a>(
    account: &'a api::ServiceAccountLogin,
    policy: &'a LoginPolicy,
) -> Result<&'a str, ConnectError> {
    let allowed = &policy.assertion_audiences;
    let audience = account
        .audience
        .as_ref()
        .or(allowed.first())
        .filter(|audience| allowed.contains(audience));
    audience
        .map(String::as_str)
        .ok_or_else(|| ConnectError::InvalidLogin {
            field: "spec.kafka.sasl.serviceAccount.audience",
            reason: format!(
                "the operator allows only {}. Ask its administrator to add yours to \
                 operator.assertionAudiences",
                allowed.join(", ")
            ),
        })
}

pub(super) fn client_secret(
    values: &SecretValues,
    oauth: &api::Oauth,
    [id_key, secret_key]: [&str; 2],
) -> Result<(String, ClientProof), ConnectError> {
    let client_id = oauth
        .client_id
        .clone()
        .map_or_else(|| values.line(id_key), Ok)?;
    Ok((
        client_id,
        ClientProof::Secret(Redacted::new(values.line(secret_key)?)),
    ))
}

/// Accepts the names of AWS's environment variables and of its credentials file, besides those in
/// the spec.
pub fn access_key(
    values: &SecretValues,
    [id_key, secret_key]: [&str; 2],
) -> Result<AccessKey, ConnectError> {
    let find = |name: &str, fallback: &str| {
        [name.to_owned(), name.to_lowercase(), fallback.to_owned()]
            .into_iter()
            .find(|key| values.has(key))
    };
    let read = |name: &str, fallback: &str| {
        Ok(values
            .line(&find(name, fallback).unwrap_or(name.into()))?
            .trim()
            .to_owned())
    };
    let session_token = find("AWS_SESSION_TOKEN", "")
        .map(|key| read(&key, ""))
        .transpose()?;
    Ok(AccessKey {
        id: read("AWS_ACCESS_KEY_ID", id_key)?,
        secret: Redacted::new(read("AWS_SECRET_ACCESS_KEY", secret_key)?),
        session_token: session_token.map(Redacted::new),
    })
}
