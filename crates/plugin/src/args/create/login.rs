//! The flags of `create` that say how to log in to Kafka.

use super::secret;
use clap::Args;
use redrive_api::{Aws, CaSecret, Oauth, Sasl, SaslMechanism, SaslSecret, ServiceAccountLogin};
use serde_json::json;

#[derive(Args, Default)]
pub struct LoginFlags {
    /// Log in with the username and password, OAuth client or AWS access key in this Secret
    #[arg(long, value_name = "SECRET", value_parser = secret)]
    sasl_secret: Option<String>,
    /// Log in to Amazon MSK, or with OAuth, as this ServiceAccount
    #[arg(long, value_name = "NAME", conflicts_with = "sasl_secret", value_parser = account)]
    service_account: Option<String>,
    /// SCRAM-SHA-512, SCRAM-SHA-256, PLAIN, OAUTHBEARER or AWS_MSK_IAM [default: SCRAM-SHA-512, or
    /// what the flags below imply]
    #[arg(long, value_name = "MECHANISM", value_parser = mechanism)]
    sasl_mechanism: Option<SaslMechanism>,
    /// The MSK cluster's region [default: from the broker's name]
    #[arg(long, value_name = "REGION", conflicts_with = "token_endpoint", value_parser = region)]
    aws_region: Option<String>,
    /// The role that the ServiceAccount assumes [default: from its annotation]
    #[arg(long, value_name = "ARN", requires = "service_account", conflicts_with_all = ["token_endpoint", "sasl_secret"], value_parser = role)]
    aws_role_arn: Option<String>,
    /// Where to get OAuth tokens
    #[arg(long, value_name = "URL", value_parser = url)]
    token_endpoint: Option<String>,
    /// The CA certificates for it [default: the system's]
    #[arg(long, value_name = "SECRET", requires = "token_endpoint", value_parser = secret)]
    token_ca_secret: Option<String>,
    /// The OAuth client [default: from the Secret]
    #[arg(long, value_name = "ID", requires = "token_endpoint")]
    client_id: Option<String>,
    /// The OAuth scope to request
    #[arg(long, requires = "token_endpoint")]
    scope: Option<String>,
    /// The audience of the ServiceAccount's token [default: the first that the operator allows]
    #[arg(long, value_name = "AUDIENCE", requires_all = ["token_endpoint", "service_account"])]
    assertion_audience: Option<String>,
    /// Send a PLAIN password or an OAuth token without TLS
    #[arg(long)]
    allow_plaintext: bool,
}

impl LoginFlags {
    pub fn is_given(&self) -> bool {
        self.sasl_secret.is_some() || self.service_account.is_some()
    }

    pub fn sasl(&self) -> Result<Option<Sasl>, &'static str> {
        let trimmed = |text: &Option<String>| text.as_ref().map(|text| text.trim().to_owned());
        let aws = Aws {
            region: trimmed(&self.aws_region),
            role_arn: trimmed(&self.aws_role_arn),
        };
        let aws = Some(aws).filter(|aws| *aws != Aws::default());
        let implied = match (&self.token_endpoint, &aws, &self.service_account) {
            (Some(_), ..) => Some(SaslMechanism::OauthBearer),
            (None, None, None) => None,
            (None, ..) => Some(SaslMechanism::AwsMskIam),
        };
        if !self.is_given() {
            return match implied.or(self.sasl_mechanism) {
                Some(_) => Err(
                    "The login needs credentials. Add --sasl-secret or, for OAuth and MSK, \
                     --service-account.",
                ),
                None => Ok(None),
            };
        }
        let mechanism = self
            .sasl_mechanism
            .or(implied)
            .unwrap_or(SaslMechanism::ScramSha512);
        if mechanism == SaslMechanism::OauthBearer && self.token_endpoint.is_none() {
            return Err("OAUTHBEARER needs --token-endpoint. For Amazon MSK, use \
                        --sasl-mechanism AWS_MSK_IAM.");
        }
        if implied.is_some_and(|implied| implied != mechanism) {
            return Err(
                "--token-endpoint implies OAUTHBEARER. Without it, --service-account and the \
                 --aws flags imply AWS_MSK_IAM. Remove --sasl-mechanism.",
            );
        }
        let secret = |name| SaslSecret {
            name,
            username_key: "username".into(),
            password_key: "password".into(),
        };
        let account = |name| ServiceAccountLogin {
            name,
            audience: trimmed(&self.assertion_audience),
        };
        let oauth = |token_endpoint| Oauth {
            token_endpoint,
            client_id: trimmed(&self.client_id),
            scope: trimmed(&self.scope),
            audience: None,
            extensions: Default::default(),
            ca_secret: self
                .token_ca_secret
                .clone()
                .map(|name| CaSecret { name, key: None }),
        };
        Ok(Some(Sasl {
            mechanism,
            secret: self.sasl_secret.clone().map(secret).unwrap_or_default(),
            service_account: self.service_account.clone().map(account),
            aws,
            oauth: trimmed(&self.token_endpoint).map(oauth),
            allow_plaintext: self.allow_plaintext,
        }))
    }
}

fn account(text: &str) -> Result<String, &'static str> {
    let name = text
        .trim()
        .trim_start_matches("serviceaccount/")
        .trim_start_matches("sa/");
    secret(name).map_err(|_| "expected the name of a ServiceAccount in the queues' namespace")
}

fn region(text: &str) -> Result<String, &'static str> {
    let is_region = text
        .trim()
        .bytes()
        .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    if is_region {
        Ok(text.into())
    } else {
        Err("expected a region such as eu-west-1")
    }
}

fn role(text: &str) -> Result<String, &'static str> {
    let is_role = text.trim().starts_with("arn:aws") && text.contains(":role/");
    if is_role {
        Ok(text.into())
    } else {
        Err("expected an ARN such as arn:aws:iam::123456789012:role/redrive")
    }
}

fn url(text: &str) -> Result<String, &'static str> {
    let has_scheme = ["https://", "http://"]
        .iter()
        .any(|scheme| text.trim().starts_with(scheme));
    if has_scheme {
        Ok(text.into())
    } else {
        Err("expected a URL that starts with https://")
    }
}

fn mechanism(text: &str) -> Result<SaslMechanism, &'static str> {
    let name = text.trim().to_uppercase();
    let parse = |name: String| serde_json::from_value(json!(name)).ok();
    parse(name.replace('_', "-"))
        .or_else(|| parse(name.replace('-', "_")))
        .ok_or("expected SCRAM-SHA-512, SCRAM-SHA-256, PLAIN, OAUTHBEARER or AWS_MSK_IAM")
}
