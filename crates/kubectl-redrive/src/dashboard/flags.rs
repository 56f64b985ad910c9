//! Parses URL and form parameters as the plugin's flags, so that every view has an equivalent command.

use super::params::Params;
use crate::args::Filters;
use crate::failure::Failure;
use crate::format::text::shell_quote;
use clap::{Arg, Args, Command};
use jiff::{Timestamp, civil};
use redrive_api::Selection;

/// The filters that identify one row of the causes table.
pub const GROUP_FILTERS: [&str; 3] = ["cause", "source-topic", "error-contains"];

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
        Failure::new(super::view::sentence(
            message.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default(),
        ))
    })
}

pub fn selection(params: &Params) -> Result<Option<Selection>, Failure> {
    parse::<Filters>(params)?.selection(Timestamp::now())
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
