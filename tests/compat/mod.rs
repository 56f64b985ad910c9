//! The two promises of docs/reference/compatibility.md, against what version 0.1.0 offered and stored.

mod interface;
mod stored;

fn path(file: &str) -> String {
    format!("{}/tests/compat/fixtures/fe5cb2a/{file}", env!("CARGO_MANIFEST_DIR"))
}

fn read(file: &str) -> String {
    std::fs::read_to_string(path(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// Everything of `old` is in `new`, where objects may have more fields.
fn assert_kept(old: &serde_json::Value, new: &serde_json::Value, at: &str) {
    use serde_json::Value::{Array, Object};
    match (old, new) {
        (Object(old), _) => old.iter().for_each(|(name, old)| assert_kept(old, &new[name], &format!("{at}.{name}"))),
        (Array(old), Array(new)) if old.len() == new.len() => {
            old.iter().zip(new).for_each(|(old, new)| assert_kept(old, new, at));
        }
        _ => assert_eq!(old, new, "{at}"),
    }
}
