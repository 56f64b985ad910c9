//! Describes an edit.

use super::text::{number, shell_quote};
use redrive_api::Edit;
use redrive_api::dlq_query::ActivityEdit;

/// Describes an edit from the ledger: `1 rule by alice, 24 changed, digest 3fa2c81b07de`.
pub fn recorded(edit: &ActivityEdit) -> String {
    let by = edit.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
    format!("{}{by}, {} changed, digest {:.12}", edit.description, number(edit.changed.cast_signed()), edit.digest)
}

/// Returns one line for each change that the edit makes.
pub fn lines(edit: &Edit) -> Vec<String> {
    let value = edit.sealed_value.iter().map(|_| "replace the whole value".to_owned());
    let set = edit.set_headers.iter().map(|header| format!("set the header {}={}", header.name, header.value));
    let remove = edit.remove_headers.iter().map(|name| format!("remove the header {name}"));
    value.chain(edit.rules.iter().cloned()).chain(set).chain(remove).collect()
}

/// Returns the flags for the edit's rules and headers, each with a leading space.
pub fn flags(edit: &Edit) -> String {
    let flag = |name: &str, value: &str| format!(" --{name}={}", shell_quote(value));
    let rules = edit.rules.iter().map(|rule| flag("edit", rule));
    let set = edit.set_headers.iter().map(|header| flag("set-header", &format!("{}={}", header.name, header.value)));
    let remove = edit.remove_headers.iter().map(|name| flag("remove-header", name));
    rules.chain(set).chain(remove).collect()
}
