//! Parameters have the names of the plugin's flags and are read by the same code. So every view is also a command.

use super::params::Params;
use crate::args::Filters;
use crate::failure::Failure;
use crate::format::text::quoted;
use clap::{Arg, Args, Command};
use jiff::{Timestamp, civil};
use redrive_api::Selection;

/// The filters that a row of the table of causes stands for.
pub const GROUP: [&str; 3] = ["cause", "source-topic", "error-contains"];

fn command<T: Args>() -> Command {
    T::augment_args(Command::new("").no_binary_name(true).args_override_self(true))
}

/// The parameters that are flags of `T`, as the words of a command.
fn words<T: Args>(params: &Params) -> Vec<String> {
    let command = command::<T>();
    let word = |(name, value): &(String, String)| {
        let flag = command.get_arguments().find(|flag| is_called(flag, name))?;
        let name = flag.get_long()?;
        match flag.get_action().takes_values() {
            true => Some(format!("--{name}={}", in_utc(name, value).as_ref().unwrap_or(value))),
            false => matches!(value.as_str(), "on" | "true").then(|| format!("--{name}")),
        }
    };
    params.pairs().iter().filter_map(word).collect()
}

fn is_called(flag: &Arg, name: &str) -> bool {
    flag.get_long() == Some(name) || flag.get_all_aliases().unwrap_or_default().contains(&name)
}

/// The pages tell times in UTC, so a time without a zone is meant so.
fn in_utc(name: &str, value: &str) -> Option<String> {
    let lacks_zone = matches!(name, "since" | "until") && value.trim().parse::<Timestamp>().is_err();
    value.trim().parse::<civil::DateTime>().ok().filter(|_| lacks_zone).map(|time| format!("{time}Z"))
}

pub fn read<T: Args>(params: &Params) -> Result<T, Failure> {
    let matches = command::<T>().try_get_matches_from(words::<T>(params));
    matches.and_then(|matches| T::from_arg_matches(&matches)).map_err(|error| {
        let told = error.to_string();
        Failure::new(super::view::sentence(told.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default()))
    })
}

pub fn selection(params: &Params) -> Result<Option<Selection>, Failure> {
    read::<Filters>(params)?.selection(Timestamp::now())
}

/// The flags of `T` for a shell, each with a space before it.
pub fn written<T: Args>(params: &Params) -> String {
    words::<T>(params).iter().flat_map(|word| [" ".into(), quoted(word)]).collect()
}

/// The names of the parameters that are no flags of `T`.
pub fn unknown<T: Args>(params: &Params) -> Vec<String> {
    let (command, names) = (command::<T>(), params.pairs().iter().map(|(name, _)| name));
    names.filter(|name| !command.get_arguments().any(|flag| is_called(flag, name))).cloned().collect()
}
