//! Checks an edited value against its JSON Schema. Nothing is ever fetched.

use std::collections::HashSet;
use std::error::Error;
use std::fmt;
use std::sync::OnceLock;

use jsonschema::paths::LocationSegment;
use jsonschema::{Retrieve, Uri, ValidationError, Validator};
use serde_json::Value as Json;

use super::SchemaFile;
use crate::Value;
use crate::edit::{Cause, Failure};
use crate::filter::{Path, Root, Step};

pub struct JsonSchema {
    text: String,
    references: Vec<SchemaFile>,
    /// It is compiled for the first edit, and is `None` if the schema is not valid.
    validator: OnceLock<Option<Validator>>,
}

impl JsonSchema {
    pub fn new(text: &str, references: &[SchemaFile]) -> Self {
        Self { text: text.into(), references: references.into(), validator: OnceLock::new() }
    }

    /// Fails if the new value breaks the schema, unless the old one did so with the same data. The consumer may tolerate that, and
    /// the edit did not cause it.
    pub fn check_edit(&self, old: Option<&Value>, new: &Value) -> Result<(), Failure> {
        let validator = self.validator.get_or_init(|| self.compile()).as_ref().ok_or(Cause::InvalidSchema)?;
        let new = to_json(new);
        if validator.is_valid(&new) {
            return Ok(());
        }
        let old = old.map(to_json);
        let earlier: HashSet<_> = old.iter().flat_map(|old| validator.iter_errors(old)).map(identity).collect();
        for error in validator.iter_errors(&new) {
            let failure = describe(&error);
            if !earlier.contains(&identity(error)) {
                return Err(failure);
            }
        }
        Ok(())
    }

    fn compile(&self) -> Option<Validator> {
        let schema = serde_json::from_str(self.text.trim_start_matches('\u{feff}')).ok()?;
        // Serializers differ in whether they check formats, and the specification's default is not to.
        let options = jsonschema::options().should_validate_formats(false);
        options.with_retriever(References(self.references.clone())).build(&schema).ok()
    }
}

impl fmt::Debug for JsonSchema {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("<JSON Schema>")
    }
}

/// Resolves a `$ref` among the registry's references. Any other one accepts every value.
struct References(Vec<SchemaFile>);

impl Retrieve for References {
    fn retrieve(&self, uri: &Uri<String>) -> Result<Json, Box<dyn Error + Send + Sync>> {
        let is_named = |file: &&SchemaFile| {
            let name = file.name.trim_start_matches(['.', '/']);
            uri.as_str().strip_suffix(name).is_some_and(|base| base.is_empty() || base.ends_with('/'))
        };
        match self.0.iter().filter(is_named).max_by_key(|file| file.name.len()) {
            Some(file) => Ok(serde_json::from_str(&file.text)?),
            None => Ok(Json::Bool(true)),
        }
    }
}

/// Leaves out the position, which changes when an earlier item is removed. A container may change in other places.
fn identity(error: ValidationError<'_>) -> (String, String) {
    let data = if error.instance().is_object() || error.instance().is_array() {
        error.masked().to_string()
    } else {
        error.instance().to_string()
    };
    (error.schema_path().to_string(), data)
}

fn describe(error: &ValidationError<'_>) -> Failure {
    let step = |segment| match segment {
        LocationSegment::Property(name) => Step::Field(name.into()),
        LocationSegment::Index(index) => Step::Index(index as i64),
    };
    let steps: Vec<_> = error.instance_path().iter().map(step).collect();
    let path = (!steps.is_empty()).then_some(Path { root: Root::Value, steps });
    Failure { cause: Cause::BreaksSchema(error.kind().keyword().into()), path }
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => (*value).into(),
        Value::Number(number) => number.as_str().parse().unwrap_or_else(|_| f64::MAX.copysign(number.to_f64()).into()),
        Value::String(text) => text.as_str().into(),
        Value::Array(items) => items.iter().map(to_json).collect(),
        Value::Object(object) => object.iter().map(|(name, value)| (name, to_json(value))).collect(),
    }
}
