//! Expressions whose results are shown in a list or an export.

use super::eval::{self, Stop};
use super::{EvalError, Filter, FilterError, Path, Program, Reads, Root, compile, with_suggestion};
use crate::value::Type;
use crate::{DecodedMessage, Hidden, Value};
use std::sync::Arc;

const MAX_COLUMNS: usize = 64;
/// More columns than this would not fit a terminal.
const MAX_DEFAULT_COLUMNS: usize = 4;
const MAX_VALUES: usize = 10_000;
/// Bounds the copies that an expression such as `.items[] | $key` would make.
const MAX_COPIED_BYTES: usize = 1 << 20;

/// An expression in the language of filters. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Column(Arc<Program>);

impl Column {
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        with_suggestion(text, Self::compile)
    }

    /// Parses expressions that are separated by commas, such as
    /// `.id, .items[].sku, .items | length`.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, FilterError> {
        let items = split(text);
        if items.len() > MAX_COLUMNS {
            return Err(FilterError::new(
                format!("there are more than {MAX_COLUMNS} columns"),
                "choose fewer",
            ));
        }
        let corrected = |item: &&str| match Self::parse(item) {
            Ok(_) => Some((*item).to_owned()),
            Err(error) => error.suggestion,
        };
        items
            .iter()
            .map(|item| Self::parse(item))
            .collect::<Result<_, _>>()
            .map_err(|mut error| {
                error.suggestion = items
                    .iter()
                    .map(corrected)
                    .collect::<Option<Vec<_>>>()
                    .map(|items| items.join(","));
                error
            })
    }

    /// The fields that the filters read, apart from what a list shows anyway.
    pub fn for_filters(filters: &[Filter]) -> Vec<Self> {
        let is_informative = |path: &&Path| {
            !path.steps.is_empty() || matches!(path.root, Root::SchemaId | Root::Size)
        };
        let mut paths = Vec::new();
        for path in filters
            .iter()
            .flat_map(Filter::paths)
            .filter(is_informative)
        {
            if paths.len() < MAX_DEFAULT_COLUMNS && !paths.contains(&path) {
                paths.push(path);
            }
        }
        // Only a path whose quoted form exceeds the length limit fails to compile.
        paths
            .into_iter()
            .filter_map(|path| Self::compile(&path.to_string()).ok())
            .collect()
    }

    fn compile(text: &str) -> Result<Self, FilterError> {
        Ok(Self(Program::new(text, compile::compile(text)?)?.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0.text
    }

    /// The results up to the first error, at most 10,000. An undecodable value has none. Fails
    /// only if the expression is too slow.
    pub fn values(&self, message: &DecodedMessage<'_>) -> Result<Vec<Value>, EvalError> {
        let mut values = Vec::new();
        let mut copied_bytes = 0;
        let max_bytes = MAX_COPIED_BYTES + 8 * message.size();
        let mut collect = |value: &Value| {
            values.push(value.clone());
            copied_bytes += value.to_json().len();
            if values.len() < MAX_VALUES && copied_bytes < max_bytes {
                Ok(())
            } else {
                Err(Stop::Done)
            }
        };
        // A cell shows what there is before an error. An empty one must not pass a hidden value off
        // as missing.
        match eval::run(&self.0.expr, message, &mut collect) {
            Err(Stop::Hidden) => values.push(Hidden::unknown(Type::String)),
            Err(Stop::Error(error)) if error.is_too_slow() => return Err(error),
            _ => {}
        }
        Ok(values)
    }

    /// Whether the number of results depends on the message.
    pub fn iterates(&self) -> bool {
        self.0.expr.iterates()
    }

    pub fn paths(&self) -> &[Path] {
        &self.0.usage.read
    }

    pub fn reads(&self) -> Reads {
        self.0.reads()
    }
}

/// Splits at the commas outside strings and brackets, and drops a trailing one.
fn split(text: &str) -> Vec<&str> {
    let (mut depth, mut in_string, mut is_escaped) = (0_usize, false, false);
    let is_separator = |character| {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = in_string,
            '"' => in_string = !in_string,
            _ if in_string => {}
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            _ => return character == ',' && depth == 0,
        }
        false
    };
    text.trim_end()
        .trim_end_matches(',')
        .split(is_separator)
        .map(str::trim)
        .collect()
}
