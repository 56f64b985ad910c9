//! Points to the right command after mistakes that come from kubectl's habits. No I/O.

use super::Cli;
use clap::CommandFactory;
use clap::error::{ContextKind, ErrorKind};
use redrive_api::text::shell_quote;

/// Returns a better message than clap's, if there is one. `words` are the arguments.
pub fn explain(error: &clap::Error, words: &[String]) -> Option<String> {
    match error.kind() {
        ErrorKind::InvalidSubcommand => Some(not_a_command(
            &error.get(ContextKind::InvalidSubcommand)?.to_string(),
            words,
        )),
        ErrorKind::UnknownArgument => {
            match error.get(ContextKind::InvalidArg)?.to_string().as_str() {
                "--dry-run" => Some(
                    "Only the command create has --dry-run. The command preview shows what a \
                     replay would do, and replay, rest, dismiss and reopen change nothing until \
                     you confirm."
                        .into(),
                ),
                "-w" | "--watch" => Some(
                    "Only the command status has --watch, for a replay. For a live view of the \
                     queues, use the command dashboard."
                        .into(),
                ),
                word => unquoted_text(word, words),
            }
        }
        _ => None,
    }
}

/// Explains a stray word after a flag whose value usually has spaces.
fn unquoted_text(word: &str, words: &[String]) -> Option<String> {
    let index = words.iter().rposition(|other| other == word)?;
    let last_flag = words[..=index].iter().rfind(|it| it.starts_with('-'))?;
    let flag = last_flag.split('=').next()?;
    ["--reason", "--where"].contains(&flag).then(|| {
        format!(
            "Unexpected word '{word}'. If it belongs to {flag}, put quotes around the whole text."
        )
    })
}

fn not_a_command(word: &str, words: &[String]) -> String {
    let cli = Cli::command();
    let is_typo = |name: &&str| strsim::osa_distance(word, name) <= 1 || name.starts_with(word);
    let similar = cli
        .get_subcommands()
        .map(clap::Command::get_name)
        .find(is_typo);
    let question = similar
        .map(|name| format!(" Did you mean '{name}'?"))
        .unwrap_or_default();
    let error = format!("{word} is not a command; --help lists them.{question}");
    let Some(index) = words.iter().rposition(|other| other == word) else {
        return error;
    };
    let (before, after) = (&words[..index], &words[index + 1..]);
    // A word with an argument was meant as a command.
    if after.first().is_some_and(|next| !next.starts_with('-')) {
        return error;
    }
    let flags: String = before
        .iter()
        .chain(after)
        .flat_map(|word| [" ".into(), shell_quote(word)])
        .collect();
    format!(
        "{error}\nIf it is a queue:   kubectl redrive show {}{flags}",
        shell_quote(word)
    )
}
