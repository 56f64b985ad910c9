//! Flags that build `spec.edit`, and the arguments of the `edit` command.

use super::{Address, Overrides, QueueArg, ScriptFlags, distinct};
use crate::failure::{Failure, sentence};
use clap::Args;
use redrive_api::{Edit, MAX_EDIT_ITEMS, NewHeader};
use redrive_payload::FilterError;
use std::path::PathBuf;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Editing")]
pub struct EditFlags {
    /// Change each value by a rule in jq syntax, such as '.total.currency |= ascii_upcase'; can be
    /// repeated
    #[arg(long, value_name = "RULE", value_parser = rule)]
    pub edit: Vec<String>,
    #[command(flatten)]
    pub headers: HeaderFlags,
    /// Leave messages that the edit does not change in the queue
    #[arg(long)]
    pub skip_unchanged: bool,
}

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Editing")]
pub struct HeaderFlags {
    /// Add or replace a header, with {uuid} for a new ID; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = new_header)]
    pub set_header: Vec<NewHeader>,
    /// Remove a header; can be repeated
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub remove_header: Vec<String>,
}

#[derive(Args)]
pub struct EditArgs {
    #[command(flatten)]
    pub queue: QueueArg,
    /// The message's origin (orders-1@81), or the position of its dead letter (0@4711)
    #[arg(value_name = "P@OFFSET")]
    pub address: Address,
    /// Read the new value from this file, or from stdin for -, instead of opening an editor
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Send the message although it was sent before and may have been processed
    #[arg(long)]
    pub unconfirmed: bool,
    /// Send to this topic, for a dead letter that does not name its source
    #[arg(long, value_name = "TOPIC", value_parser = super::values::not_blank)]
    pub to: Option<String>,
    #[command(flatten)]
    pub headers: HeaderFlags,
    #[command(flatten)]
    pub overrides: Overrides,
    #[command(flatten)]
    pub script: ScriptFlags,
}

impl EditFlags {
    /// Returns `None` if the flags change nothing.
    pub fn to_edit(&self) -> Result<Option<Edit>, Failure> {
        check_count("--edit", self.edit.len())?;
        let edit = Edit {
            rules: self.edit.clone(),
            ..self.headers.to_edit()?
        };
        match (edit == Edit::default(), self.skip_unchanged) {
            (true, true) => Err(Failure::new(
                "--skip-unchanged needs an edit. Add --edit, or remove it.",
            )),
            (true, false) => Ok(None),
            (false, skip_unchanged) => Ok(Some(Edit {
                skip_unchanged,
                ..edit
            })),
        }
    }
}

impl HeaderFlags {
    pub fn to_edit(&self) -> Result<Edit, Failure> {
        check_count("--set-header", self.set_header.len())?;
        check_count("--remove-header", self.remove_header.len())?;
        let edit = Edit {
            set_headers: self.set_header.clone(),
            remove_headers: distinct(&self.remove_header),
            ..Edit::default()
        };
        edit.check_headers()
            .map_err(|error| Failure::new(format!("{}.", sentence(&error.to_string()))))?;
        Ok(edit)
    }
}

fn check_count(flag: &str, count: usize) -> Result<(), Failure> {
    if count > MAX_EDIT_ITEMS {
        return Err(Failure::new(format!(
            "{flag} can be given at most {MAX_EDIT_ITEMS} times. Remove some."
        )));
    }
    Ok(())
}

fn rule(text: &str) -> Result<String, FilterError> {
    redrive_payload::edit::Edit::parse(&[text])
        .map(|_| text.trim().to_owned())
        .map_err(|error| error.error)
}

fn new_header(text: &str) -> Result<NewHeader, &'static str> {
    let (name, value) = text
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or("expected NAME=VALUE")?;
    if name.trim() != name {
        return Err(
            "the name starts or ends with a space; write NAME=VALUE without spaces around =",
        );
    }
    Ok(NewHeader {
        name: name.into(),
        value: value.into(),
    })
}
