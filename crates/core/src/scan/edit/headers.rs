//! Sets and removes headers. Pure.

use crate::api::NewHeader;
use crate::kafka::record::{Header, Headers};

/// Returns `None` if nothing changes. A header that is set takes the position of the first one with its name, or goes last.
pub fn apply(headers: &Headers, set: &[NewHeader], remove: &[String]) -> Option<Headers> {
    if set.is_empty() && remove.is_empty() {
        return None;
    }
    let is_kept = |header: &Header<'_>| !remove.iter().any(|name| name.as_bytes() == header.key);
    let mut edited: Vec<_> = headers.iter().filter(is_kept).collect();
    for new in set {
        let new = Header::new(&new.name, Some(new.value.as_bytes()));
        let first = edited.iter().position(|header| header.key == new.key);
        edited.retain(|header| header.key != new.key);
        edited.insert(first.unwrap_or(edited.len()), new);
    }
    (!headers.iter().eq(edited.iter().copied())).then(|| edited.into_iter().collect())
}
