//! The paths and responses of the registries' APIs. This module does no I/O.

use crate::api::clip;
use crate::payload::schemas::RegistryError;
use bytes::Bytes;
use http::StatusCode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use redrive_payload::{Encryption, SchemaError, SchemaId, SchemaKind};
use serde::Deserialize;
use serde_json::Value;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    Confluent,
    Apicurio2,
    Apicurio3,
}

/// The paths of one schema, relative to the registry's URL.
#[derive(Debug, PartialEq, Eq)]
pub enum Location {
    Confluent(String),
    Apicurio { content: String, references: String },
}

impl Location {
    /// Returns `None` if the schema's ID is the same in every context.
    pub fn with_subject(&self, subject: &str) -> Option<Self> {
        let Self::Confluent(path) = self else {
            return None;
        };
        path.starts_with("schemas/ids/")
            .then_some(Self::Confluent(format!(
                "{path}?subject={}",
                segment(subject)?
            )))
    }
}

impl Api {
    /// Returns `None` for an API whose permissions do not go by subject.
    pub fn subject_path(self, subject: &str) -> Option<String> {
        (self == Self::Confluent).then_some(format!("subjects/{}/versions", segment(subject)?))
    }

    pub fn detect(base_path: &str) -> Self {
        match base_path.trim_end_matches('/') {
            path if path.ends_with("/apis/registry/v2") => Self::Apicurio2,
            path if path.ends_with("/apis/registry/v3") => Self::Apicurio3,
            _ => Self::Confluent,
        }
    }

    /// A small resource that requires a login if the registry has one.
    pub fn health_path(self) -> &'static str {
        match self {
            Self::Confluent => "schemas/types",
            Self::Apicurio2 | Self::Apicurio3 => "search/artifacts?limit=1",
        }
    }

    /// Returns `None` for an ID that no registry assigns, and an error for a kind of ID that this
    /// API cannot resolve.
    pub fn locate(self, id: SchemaId) -> Result<Option<Location>, SchemaError> {
        let apicurio = |path: String| Location::Apicurio {
            references: format!("{path}/references"),
            content: path,
        };
        let max = if self == Self::Confluent {
            i32::MAX as u64
        } else {
            i64::MAX as u64
        };
        // Apicurio's Confluent-compatible API uses content IDs.
        let id = if let SchemaId::Id(number) = id {
            SchemaId::ContentId(number.into())
        } else {
            id
        };
        let location = match (self, id) {
            (_, SchemaId::ContentId(number) | SchemaId::GlobalId(number)) if number > max => {
                return Ok(None);
            }
            (Self::Confluent, SchemaId::Guid(guid)) => {
                Location::Confluent(format!("schemas/guids/{guid}"))
            }
            (Self::Confluent, SchemaId::GlobalId(_)) => {
                return Err(SchemaError::new(
                    "it is an Apicurio global ID, so the registry's URL must end with \
                     /apis/registry/v2 or /apis/registry/v3",
                ));
            }
            (Self::Confluent, _) => Location::Confluent(format!("schemas/ids/{id}")),
            (_, SchemaId::Guid(_)) => {
                return Err(SchemaError::new("Apicurio's API does not support GUIDs"));
            }
            (_, SchemaId::GlobalId(_)) => apicurio(format!("ids/globalIds/{id}")),
            (_, _) => apicurio(format!("ids/contentIds/{id}")),
        };
        Ok(Some(location))
    }

    /// Returns `None` for a reference that no path can express.
    pub fn locate_reference(self, reference: &Reference) -> Option<Location> {
        let subject = segment(&reference.subject)?;
        let version = match &reference.version {
            Value::Number(number) => number.to_string(),
            Value::String(text) => segment(text)?,
            _ if self == Self::Apicurio3 => segment("branch=latest")?,
            _ => "latest".into(),
        };
        if self == Self::Confluent {
            // A soft-deleted version still serves the schemas that refer to it.
            return Some(Location::Confluent(format!(
                "subjects/{subject}/versions/{version}?deleted=true"
            )));
        }
        let group = segment(reference.group_id.as_deref().unwrap_or("default"))?;
        let path = format!("groups/{group}/artifacts/{subject}/versions/{version}");
        let references = format!("{path}/references");
        let content = if self == Self::Apicurio3 {
            format!("{path}/content")
        } else {
            path
        };
        Some(Location::Apicurio {
            content,
            references,
        })
    }
}

/// Escapes a name from a response, so that it cannot lead outside the registry's URL.
fn segment(name: &str) -> Option<String> {
    let escapes = name.is_empty()
        || name
            .split(['/', '\\'])
            .any(|part| part == "." || part == "..");
    (!escapes).then(|| utf8_percent_encode(name, RESERVED).to_string())
}

/// One schema, without the text of its references.
pub struct Document {
    /// `None` for a format that Redrive cannot decode.
    pub kind: Option<SchemaKind>,
    pub text: String,
    pub references: Vec<Reference>,
    pub encryption: Encryption,
    /// Whether a rule encrypts some fields or the whole payload.
    pub encrypts: bool,
    pub unchecked_rules: Vec<String>,
}

impl Document {
    pub fn in_context_of(mut self, parent: &Reference) -> Self {
        qualify(&mut self.references, &parent.subject);
        self
    }
}

/// A reference belongs to the context of its parent, whose subject then looks like
/// `:.CONTEXT:NAME`.
fn qualify(references: &mut [Reference], parent: &str) {
    let Some((context, _)) = parent
        .strip_prefix(":.")
        .and_then(|rest| rest.split_once(':'))
    else {
        return;
    };
    for reference in references
        .iter_mut()
        .filter(|reference| !reference.subject.starts_with(":."))
    {
        reference.subject = format!(":.{context}:{}", reference.subject);
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Reference {
    pub name: String,
    #[serde(alias = "artifactId")]
    subject: String,
    group_id: Option<String>,
    #[serde(default)]
    version: Value,
}

impl Reference {
    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        size_of::<Self>() + self.name.len() + self.subject.len()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfluentSchema {
    schema: String,
    subject: Option<String>,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    #[serde(default)]
    rule_set: Value,
    #[serde(default)]
    metadata: Value,
}

impl ConfluentSchema {
    fn encrypts(&self) -> bool {
        let mut rules = self.rule_set["encodingRules"]
            .as_array()
            .into_iter()
            .flatten();
        !self.encryption().rules.is_empty()
            || rules.any(|rule| rule["type"] == "ENCRYPT_PAYLOAD" && rule["disabled"] != true)
    }

    /// Describes the rules other than encryption that serializers apply, such as CEL conditions.
    fn unchecked_rules(&self) -> Vec<String> {
        const MAX_RULES: usize = 10;
        const MAX_NAME_CHARS: usize = 64;

        let rules = self.rule_set["domainRules"]
            .as_array()
            .into_iter()
            .flatten();
        let rules = rules.filter(|rule| rule["type"] != "ENCRYPT" && rule["disabled"] != true);
        let text = |value: &Value| clip(value.as_str().unwrap_or_default(), MAX_NAME_CHARS);
        rules
            .take(MAX_RULES)
            .map(|rule| format!("{} rule {:?}", text(&rule["type"]), text(&rule["name"])))
            .collect()
    }

    fn encryption(&self) -> Encryption {
        let tags = |tags: &Value| {
            tags.as_array()
                .into_iter()
                .flatten()
                .filter_map(|tag| Some(tag.as_str()?.to_owned()))
                .collect()
        };
        let rules = self.rule_set["domainRules"]
            .as_array()
            .into_iter()
            .flatten();
        let rules = rules.filter(|rule| rule["type"] == "ENCRYPT" && rule["disabled"] != true);
        let tagged = self.metadata["tags"].as_object().into_iter().flatten();
        Encryption {
            rules: rules.map(|rule| tags(&rule["tags"])).collect(),
            tags: tagged
                .map(|(pattern, list)| (pattern.clone(), tags(list)))
                .collect(),
        }
    }
}

impl From<ConfluentSchema> for Document {
    fn from(response: ConfluentSchema) -> Self {
        let kind = match response.schema_type.as_deref() {
            None | Some("AVRO") => Some(SchemaKind::Avro),
            Some("PROTOBUF") => Some(SchemaKind::Protobuf),
            Some("JSON") => Some(SchemaKind::Json),
            Some(_) => None,
        };
        let encryption = response.encryption();
        let encrypts = response.encrypts();
        let unchecked_rules = response.unchecked_rules();
        let mut references = response.references.unwrap_or_default();
        qualify(&mut references, &response.subject.unwrap_or_default());
        Self {
            kind,
            text: response.schema,
            references,
            encryption,
            encrypts,
            unchecked_rules,
        }
    }
}

/// Returns the body of a successful response, or `None` if the registry has no such schema.
pub fn interpret(
    status: StatusCode,
    body: Bytes,
    has_login: bool,
) -> Result<Option<Bytes>, RegistryError> {
    match status.as_u16() {
        200 => Ok(Some(body)),
        300..=399 => Err(RegistryError::Redirected(status)),
        401 | 403 if has_login => Err(RegistryError::Denied(status)),
        401 | 403 => Err(RegistryError::LoginRequired(status)),
        404 if says_not_found(&body) => Ok(None),
        408 | 429 | 500.. => Err(RegistryError::Failing(status)),
        _ => Err(RegistryError::UnexpectedResponse(status)),
    }
}

/// A wrong URL or a proxy without a backend also responds with 404. Taking that for a missing
/// schema would make every record look malformed, so only the registry's own error codes count.
fn says_not_found(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct ErrorBody {
        error_code: Option<u32>,
        name: Option<String>,
    }
    let Ok(ErrorBody { error_code, name }) = serde_json::from_slice(body) else {
        return false;
    };
    let apicurio_errors = ["Artifact", "Content", "Group", "Version"];
    let missing = name
        .as_deref()
        .and_then(|name| name.strip_suffix("NotFoundException"));
    matches!(error_code, Some(40401..=40403))
        || missing.is_some_and(|missing| apicurio_errors.contains(&missing))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn path(location: Location) -> String {
        let (Location::Confluent(path) | Location::Apicurio { content: path, .. }) = location;
        path
    }

    #[test]
    fn each_id_uses_its_own_endpoint() {
        let locate = |base, id| {
            Api::detect(base)
                .locate(id)
                .map(|location| location.map(path))
                .map_err(drop)
        };
        for (base, id, expected) in [
            ("/", SchemaId::Id(7), Ok(Some("schemas/ids/7"))),
            (
                "/apis/ccompat/v7",
                SchemaId::ContentId(7),
                Ok(Some("schemas/ids/7")),
            ),
            ("/apis/ccompat/v7", SchemaId::GlobalId(7), Err(())),
            ("/", SchemaId::Id(u32::MAX), Ok(None)),
            (
                "/apis/registry/v2/",
                SchemaId::Id(7),
                Ok(Some("ids/contentIds/7")),
            ),
            (
                "/sr/apis/registry/v3",
                SchemaId::GlobalId(7),
                Ok(Some("ids/globalIds/7")),
            ),
            ("/apis/registry/v3", SchemaId::GlobalId(u64::MAX), Ok(None)),
        ] {
            assert_eq!(
                locate(base, id),
                expected.map(|path| path.map(String::from)),
                "{base} {id:?}"
            );
        }
    }

    #[test]
    fn reference_paths_follow_the_api_version() {
        let locate = |api: Api, reference| {
            api.locate_reference(&serde_json::from_value(reference).unwrap())
                .map(path)
        };
        let confluent = json!({"name": "n", "subject": "a/b c.proto", "version": 2});
        assert_eq!(
            locate(Api::Confluent, confluent).unwrap(),
            "subjects/a%2Fb%20c.proto/versions/2?deleted=true"
        );
        let apicurio = json!({"name": "n", "groupId": null, "artifactId": "a", "version": "1.0"});
        assert_eq!(
            locate(Api::Apicurio2, apicurio.clone()).unwrap(),
            "groups/default/artifacts/a/versions/1.0"
        );
        assert_eq!(
            locate(Api::Apicurio3, apicurio).unwrap(),
            "groups/default/artifacts/a/versions/1.0/content"
        );
        assert_eq!(
            locate(
                Api::Confluent,
                json!({"name": "n", "subject": "../admin", "version": 1})
            ),
            None
        );
    }

    #[test]
    fn only_a_registry_error_means_missing() {
        let is_missing =
            |body: &'static str| interpret(StatusCode::NOT_FOUND, body.into(), false) == Ok(None);
        assert!(is_missing(
            r#"{"error_code": 40403, "message": "Schema 7 not found"}"#
        ));
        assert!(is_missing(
            r#"{"status": 404, "name": "ContentNotFoundException"}"#
        ));
        for body in [
            "",
            "404 page not found",
            r#"{"error_code": 404}"#,
            r#"{"name": "NotFoundException"}"#,
        ] {
            assert!(!is_missing(body), "{body}");
        }
    }

    proptest! {
        #[test]
        fn names_stay_in_one_path_segment(name in r"[a./\\?#%\r\n ä]{0,6}") {
            if let Some(segment) = segment(&name) {
                prop_assert!(segment.chars().all(|c| c.is_ascii_alphanumeric() || "%-._".contains(c)));
                prop_assert!(!["", ".", ".."].contains(&segment.as_str()));
            }
        }
    }

    #[test]
    fn encryption_rules_are_read() {
        let response = r#"{"schema": "{}", "metadata": {"tags": {"**.ssn": ["PII"]}}, "ruleSet": {"domainRules": [
            {"type": "ENCRYPT", "tags": ["PII"]}, {"type": "ENCRYPT", "disabled": true}, {"type": "CEL"}]}}"#;
        let document =
            Document::from(serde_json::from_str::<ConfluentSchema>(response).expect("a schema"));
        assert_eq!(document.encryption.rules, [["PII"]]);
        assert_eq!(document.encryption.tags["**.ssn"], ["PII"]);
    }
}
