//! Parses URL and form parameters as the plugin's flags, so that every view has an equivalent command.

use super::params::Params;
use super::view;
use crate::args::Filters;
use crate::failure::Failure;
use crate::format::text::shell_quote;
use clap::{Arg, Args, Command};
use jiff::{Timestamp, civil};
use redrive_api::Selection;

/// The filters that identify one row of the causes table.
pub const GROUP_FILTERS: [&str; 3] = ["cause", "source-topic", "error-contains"];

/// The label of the form field for each flag whose value can be invalid.
const FIELD_LABELS: [(&str, &str); 10] = [
    ("--since", "Failed since"),
    ("--until", "Failed before"),
    ("--header", "Header"),
    ("--source-partition", "Source partition"),
    ("--to", "Target topic"),
    ("--limit", "Message limit"),
    ("--rate", "Messages per second"),
    ("--first-step", "First step"),
    ("--max-step", "Largest step"),
    ("--step-timeout", "Step timeout"),
];

fn command<T: Args>() -> Command {
    T::augment_args(Command::new("").no_binary_name(true).args_override_self(true))
}

/// Converts the parameters that are flags of `T` to command-line arguments.
fn to_args<T: Args>(params: &Params) -> Vec<String> {
    let command = command::<T>();
    let arg = |(name, value): &(String, String)| {
        let flag = command.get_arguments().find(|flag| has_name(flag, name))?;
        let name = flag.get_long()?;
        if flag.get_action().takes_values() {
            Some(format!("--{name}={}", in_utc(name, value).as_ref().unwrap_or(value)))
        } else {
            matches!(value.as_str(), "on" | "true").then(|| format!("--{name}"))
        }
    };
    params.pairs().iter().filter_map(arg).collect()
}

fn has_name(flag: &Arg, name: &str) -> bool {
    flag.get_long() == Some(name) || flag.get_all_aliases().unwrap_or_default().contains(&name)
}

/// Adds `Z` to a time without a zone, because the dashboard shows all times in UTC.
fn in_utc(name: &str, value: &str) -> Option<String> {
    if !matches!(name, "since" | "until") || value.trim().parse::<Timestamp>().is_ok() {
        return None;
    }
    value.trim().parse::<civil::DateTime>().ok().map(|time| format!("{time}Z"))
}

pub fn parse<T: Args>(params: &Params) -> Result<T, Failure> {
    let matches = command::<T>().try_get_matches_from(to_args::<T>(params));
    matches.and_then(|matches| T::from_arg_matches(&matches)).map_err(|error| {
        let message = error.to_string();
        let summary = message.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
        Failure::new(view::sentence(&with_field_labels(summary)))
    })
}

/// Replaces flags in an error message, with any value name after them, by the labels of their form fields.
fn with_field_labels(message: &str) -> String {
    let mut message = message.to_owned();
    for (flag, label) in FIELD_LABELS {
        for value_name in ["<N>", "<TIME>", "<TOPIC>", "<NAME=VALUE>"] {
            message = message.replace(&format!("{flag} {value_name}"), label);
        }
        for separator in [' ', ','] {
            message = message.replace(&format!("{flag}{separator}"), &format!("'{label}'{separator}"));
        }
    }
    message
}

pub fn selection(params: &Params) -> Result<Option<Selection>, Failure> {
    let selection = parse::<Filters>(params)?.selection(Timestamp::now());
    selection.map_err(|failure| Failure::new(with_field_labels(&failure.message)))
}

/// Formats the flags of `T` for a shell, each with a leading space.
pub fn to_shell_args<T: Args>(params: &Params) -> String {
    to_args::<T>(params).iter().flat_map(|arg| [" ".into(), shell_quote(arg)]).collect()
}

/// Returns the names of the parameters that are not flags of `T`.
pub fn unknown<T: Args>(params: &Params) -> Vec<String> {
    let command = command::<T>();
    let names = params.pairs().iter().map(|(name, _)| name);
    names.filter(|name| !command.get_arguments().any(|flag| has_name(flag, name))).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::StepFlags;

    #[test]
    fn pace_parameter_sets_rate() {
        assert_eq!(parse::<StepFlags>(&Params::parse("pace=7")).expect("a valid rate").rate, Some(7));
    }

    #[test]
    fn errors_name_form_fields() {
        let message = parse::<StepFlags>(&Params::parse("pace=0")).expect_err("an invalid rate").message;
        assert!(message.starts_with("Invalid value '0' for 'Messages per second'"), "{message}");
        let message = selection(&Params::parse("since=soon")).expect_err("an invalid time").message;
        assert!(message.starts_with("'Failed since' soon: expected"), "{message}");
    }
}
