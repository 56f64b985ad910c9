//! Fetches a schema from AWS Glue's registry, which has one request for that and no references.

use super::api::Document;
use super::{MAX_SCHEMA_BYTES, RegistryClient, RegistryError};
use crate::kafka::aws::IamLogin;
use bytes::Bytes;
use http::StatusCode;
use redrive_payload::{Encryption, SchemaKind};
use serde::Deserialize;
use serde_json::json;
use uuid::Uuid;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SchemaVersion {
    schema_definition: String,
    data_format: String,
}

impl RegistryClient {
    pub(super) async fn fetch_from_glue(
        &self,
        login: &IamLogin,
        version: Uuid,
    ) -> Result<Option<Document>, RegistryError> {
        let fetch = || async {
            let (endpoint, tls) = (&self.settings.endpoint, &self.settings.tls);
            let body = json!({"SchemaVersionId": version}).to_string();
            let request = login.json_request(endpoint, "glue", "AWSGlue.GetSchemaVersion", &body);
            let request = request.await.map_err(RegistryError::Token)?;
            let response = endpoint.send(tls, request, body.into(), MAX_SCHEMA_BYTES);
            let (status, body) = response.await?;
            interpret(status, &body)
        };
        self.with_retries(fetch).await
    }
}

/// AWS gives most errors the status 400, so only their type tells them apart.
fn interpret(status: StatusCode, body: &Bytes) -> Result<Option<Document>, RegistryError> {
    if status.is_success() {
        let version = serde_json::from_slice::<SchemaVersion>(body);
        let version = version.map_err(|_| RegistryError::UnexpectedResponse(status))?;
        return Ok(Some(Document {
            kind: match version.data_format.as_str() {
                "AVRO" => Some(SchemaKind::Avro),
                "PROTOBUF" => Some(SchemaKind::Protobuf),
                "JSON" => Some(SchemaKind::Json),
                _ => None,
            },
            text: version.schema_definition,
            references: Vec::new(),
            encryption: Encryption::default(),
            encrypts: false,
            unchecked_rules: Vec::new(),
        }));
    }

    let error = serde_json::from_slice::<serde_json::Value>(body).unwrap_or_default();
    let kind = error["__type"].as_str().unwrap_or_default();
    match kind.rsplit('#').next().unwrap_or_default() {
        "EntityNotFoundException" => Ok(None),
        "ThrottlingException" => Err(RegistryError::Failing(StatusCode::TOO_MANY_REQUESTS)),
        _ if status.is_server_error() => Err(RegistryError::Failing(status)),
        "" => Err(RegistryError::UnexpectedResponse(status)),
        kind => {
            let name = kind.chars().filter(char::is_ascii_alphabetic).take(64);
            Err(RegistryError::RefusedByAws(name.collect()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_error_means_that_the_schema_is_missing() {
        let error = |kind: &str| {
            let body = json!({"__type": kind}).to_string().into();
            interpret(StatusCode::BAD_REQUEST, &body).err()
        };
        assert_eq!(error("com.amazonaws.glue#EntityNotFoundException"), None);
        assert!(error("ThrottlingException").unwrap().is_transient());
        for kind in ["AccessDeniedException", "InvalidInputException", ""] {
            assert!(!error(kind).unwrap().is_transient());
        }
    }
}
