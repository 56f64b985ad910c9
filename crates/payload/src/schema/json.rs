//! Checks an edited value against its JSON Schema. Nothing is ever fetched.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::error::Error;
use std::fmt;
use std::sync::OnceLock;
use std::sync::mpsc::{self, Sender};

use jsonschema::paths::LocationSegment;
use jsonschema::{Draft, Retrieve, Uri, ValidationError, Validator};
use serde_json::Value as Json;

use super::SchemaFile;
use crate::Value;
use crate::edit::{Cause, Failure};
use crate::filter::{Path, Root, Step};

pub struct JsonSchema {
    text: String,
    references: Vec<SchemaFile>,
    /// The validators are compiled for the first edit, and are `None` if the schema is not valid.
    validators: OnceLock<Option<Validators>>,
    /// The parsed files by name, without those that are not JSON.
    files: OnceLock<HashMap<String, Json>>,
}

struct Validators {
    /// Serializers differ in whether they check formats, so only a violation of this one fails an
    /// edit.
    without_formats: Validator,
    with_formats: Validator,
    /// The references that the registry did not supply.
    unresolved: BTreeSet<String>,
}

impl JsonSchema {
    pub fn new(text: &str, references: &[SchemaFile]) -> Self {
        Self {
            text: text.into(),
            references: references.into(),
            validators: OnceLock::new(),
            files: OnceLock::new(),
        }
    }

    /// Returns a file that the schema refers to, or the schema itself for the empty name.
    pub fn file(&self, name: &str) -> Option<&Json> {
        let parse = |(name, text): (&str, &String)| {
            let json = serde_json::from_str(text.trim_start_matches('\u{feff}')).ok()?;
            Some((name.to_owned(), json))
        };
        let files = self.files.get_or_init(|| {
            let references = self.references.iter();
            let texts = references.map(|file| (file.name.as_str(), &file.text));
            texts.chain([("", &self.text)]).filter_map(parse).collect()
        });
        files.get(name)
    }

    /// Fails if the edit breaks the schema. Otherwise returns the warnings, which hold no payload
    /// data.
    pub fn check_edit(&self, old: Option<&Value>, new: &Value) -> Result<Vec<String>, Failure> {
        let validators = self
            .validators
            .get_or_init(|| self.compile())
            .as_ref()
            .ok_or(Cause::InvalidSchema)?;
        let new = to_json(new);
        if let Some(failure) = new_violation(&validators.without_formats, old, &new) {
            return Err(failure);
        }

        let mismatch = new_violation(&validators.with_formats, old, &new).map(|failure| {
            let path = failure
                .path
                .map_or("the value".into(), |path| path.redacted());
            format!(
                "after the edit, {path} does not have the format that its schema asks for. A \
                 consumer that checks formats would reject it"
            )
        });
        let unchecked = validators.unresolved.iter().map(|name| {
            format!(
                "the edit was not checked against {name}, which the schema refers to and the \
                 registry does not have"
            )
        });
        Ok(mismatch.into_iter().chain(unchecked).collect())
    }

    fn compile(&self) -> Option<Validators> {
        let schema = self.file("")?;
        let (sender, unresolved) = mpsc::channel();
        let build = |checks_formats| {
            let mut options = jsonschema::options().should_validate_formats(checks_formats);
            // Draft 7 is the default of Confluent's serializers.
            if schema.get("$schema").is_none() {
                options = options.with_draft(Draft::Draft7);
            }
            let references = References {
                files: self.references.clone(),
                unresolved: sender.clone(),
            };
            options.with_retriever(references).build(schema).ok()
        };
        Some(Validators {
            without_formats: build(false)?,
            with_formats: build(true)?,
            unresolved: unresolved.try_iter().collect(),
        })
    }
}

/// Ignores a violation that the old value had with the same data. The consumer may tolerate that,
/// and the edit did not cause it.
fn new_violation(validator: &Validator, old: Option<&Value>, new: &Json) -> Option<Failure> {
    if validator.is_valid(new) {
        return None;
    }
    let old = old.map(to_json);
    let earlier: HashSet<_> = old
        .iter()
        .flat_map(|old| validator.iter_errors(old))
        .map(|error| identity(&error))
        .collect();
    validator
        .iter_errors(new)
        .find(|error| !earlier.contains(&identity(error)))
        .map(|error| describe(&error))
}

impl fmt::Debug for JsonSchema {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("<JSON Schema>")
    }
}

/// Resolves a `$ref` among the registry's references. Any other one accepts every value.
struct References {
    files: Vec<SchemaFile>,
    unresolved: Sender<String>,
}

impl Retrieve for References {
    fn retrieve(&self, uri: &Uri<String>) -> Result<Json, Box<dyn Error + Send + Sync>> {
        let is_named = |file: &&SchemaFile| {
            let name = file.name.trim_start_matches(['.', '/']);
            uri.as_str()
                .strip_suffix(name)
                .is_some_and(|base| base.is_empty() || base.ends_with('/'))
        };
        match self
            .files
            .iter()
            .filter(is_named)
            .max_by_key(|file| file.name.len())
        {
            Some(file) => Ok(serde_json::from_str(&file.text)?),
            None => {
                self.unresolved
                    .send(uri.as_str().trim_start_matches("json-schema:///").into())?;
                Ok(Json::Bool(true))
            }
        }
    }
}

/// What makes two validation errors the same. The position is left out, because it changes when an
/// earlier item is removed. So is the content of a container, which may change in other places.
#[derive(PartialEq, Eq, Hash)]
struct ErrorIdentity {
    schema_path: String,
    data: String,
}

fn identity(error: &ValidationError<'_>) -> ErrorIdentity {
    let data = if error.instance().is_object() || error.instance().is_array() {
        error.masked().to_string()
    } else {
        error.instance().to_string()
    };
    ErrorIdentity {
        schema_path: error.schema_path().to_string(),
        data,
    }
}

fn describe(error: &ValidationError<'_>) -> Failure {
    let step = |segment| match segment {
        LocationSegment::Property(name) => Step::Field(name.into()),
        LocationSegment::Index(index) => Step::Index(index as i64),
    };
    let steps: Vec<_> = error.instance_path().iter().map(step).collect();
    let path = (!steps.is_empty()).then_some(Path {
        root: Root::Value,
        steps,
    });
    Failure {
        cause: Cause::BreaksSchema(error.kind().keyword().into()),
        path,
    }
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => (*value).into(),
        Value::Number(number) => number
            .as_str()
            .parse()
            .unwrap_or_else(|_| f64::MAX.copysign(number.to_f64()).into()),
        Value::String(text) => text.as_str().into(),
        Value::Hidden(_) => unreachable!("only a real message is encoded"),
        Value::Array(items) => items.iter().map(to_json).collect(),
        Value::Object(object) => object
            .iter()
            .map(|(name, value)| (name, to_json(value)))
            .collect(),
    }
}
