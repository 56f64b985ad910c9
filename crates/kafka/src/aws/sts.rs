//! Exchanges a workload identity's token for the credentials of a role. The request needs no
//! signature.

use super::{AccessKey, WebIdentity};
use crate::http::EndpointError;
use crate::oauth::{TokenError, form};
use crate::secret::Redacted;
use crate::transport::tls::Tls;
use jiff::Timestamp;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Caps the lifetime at STS's default, so that a wrong clock cannot keep expired credentials in
/// use.
const MAX_LIFETIME: Duration = Duration::from_hours(1);
const MAX_ERROR_CHARS: usize = 200;

/// Also returns how long the credentials are valid.
pub async fn assume_role(role: &WebIdentity) -> Result<(AccessKey, Duration), TokenError> {
    let token = role.identity.token().await?;
    let fields = [
        ("Action", "AssumeRoleWithWebIdentity"),
        ("Version", "2011-06-15"),
        ("RoleArn", &role.role_arn),
        ("RoleSessionName", &role.session_name),
        ("WebIdentityToken", token.reveal()),
    ];
    let unavailable = |reason: String| {
        TokenError::IdentityUnavailable(format!(
            "cannot assume role {} at {}: {reason}. Check that the operator can reach it, or set \
             its --sts-endpoint",
            role.role_arn, role.sts
        ))
    };
    let tls = Tls::default();
    let response =
        tokio::time::timeout(REQUEST_TIMEOUT, form::post(&role.sts, &tls, None, &fields)).await;
    let (status, body) = match response {
        Ok(Ok(response)) => response,
        Ok(Err(EndpointError::Unreachable(reason) | EndpointError::Untrusted(reason))) => {
            return Err(unavailable(reason));
        }
        Ok(Err(EndpointError::ResponseTooLarge)) => {
            return Err(unavailable("its response is too large".into()));
        }
        Err(_) => {
            return Err(unavailable(format!(
                "no response within {} s",
                REQUEST_TIMEOUT.as_secs()
            )));
        }
    };
    let body = String::from_utf8_lossy(&body);
    match (status.as_u16(), element(&body, "Code")) {
        (200, _) => credentials(&body, Timestamp::now())
            .ok_or_else(|| unavailable("it returned no valid credentials".into())),
        (400..500, Some(code)) if !["Throttling", "IDPCommunicationError"].contains(&code) => {
            let cause = format!("{code}: {}", element(&body, "Message").unwrap_or_default())
                .replace(token.reveal(), "...");
            let cause: String = cause
                .chars()
                .filter(|c| !c.is_control())
                .take(MAX_ERROR_CHARS)
                .collect();
            Err(TokenError::IdentityRejected(format!(
                "AWS STS refused role {} ({cause}). Check that its trust policy names this \
                 cluster's OIDC provider and {:?}",
                role.role_arn, role.identity
            )))
        }
        _ => Err(unavailable(format!("it responded with {status}"))),
    }
}

fn credentials(xml: &str, now: Timestamp) -> Option<(AccessKey, Duration)> {
    let expires_at: Timestamp = element(xml, "Expiration")?.parse().ok()?;
    let key = AccessKey {
        id: element(xml, "AccessKeyId")?.into(),
        secret: Redacted::new(element(xml, "SecretAccessKey")?),
        session_token: Some(Redacted::new(element(xml, "SessionToken")?)),
    };
    Some((
        key,
        Duration::try_from(expires_at.duration_since(now))
            .ok()?
            .min(MAX_LIFETIME),
    ))
}

/// The elements that matter have no attributes, and their text has nothing that XML escapes.
fn element<'x>(xml: &'x str, name: &str) -> Option<&'x str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    Some(rest.split_once('<')?.0.trim()).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_or_expired_credentials_are_refused() {
        let xml = "<Credentials><SessionToken>\n a+b/c= \
                   </SessionToken><SecretAccessKey>s</SecretAccessKey><Expiration>2026-01-02T03:\
                   04:05.5Z</Expiration><AccessKeyId>id</AccessKeyId>";
        let now = "2026-01-02T03:00:00.5Z".parse().unwrap();
        let (key, lifetime) = credentials(xml, now).unwrap();
        assert_eq!(
            (key.session_token.unwrap().reveal(), lifetime.as_secs()),
            ("a+b/c=", 245)
        );
        assert!((0..xml.rfind('<').unwrap()).all(|end| credentials(&xml[..end], now).is_none()));
        assert!(credentials(xml, "2026-01-02T04:00:00Z".parse().unwrap()).is_none());
    }
}
