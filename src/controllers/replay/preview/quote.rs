//! The preview that a DLQReplay is to run: its own, or that of another object whose token it quotes.

use crate::api::{DLQReplay, DLQReplaySpec, Preview, Selection, Target};
use crate::controllers::replay::Guarded;
use kube::ResourceExt;
use kube::runtime::reflector::Store;

/// The preview that a token stands for, and what it was taken of.
pub struct Quoted {
    /// The other object that it is of, if it is.
    pub name: Option<String>,
    pub preview: Preview,
    pub selection: Option<Selection>,
    pub target: Option<Target>,
}

pub fn preview_of(object: &DLQReplay) -> Option<&Preview> {
    object.status.as_ref().and_then(|status| status.preview.as_ref())
}

/// The preview this object is to run. An error is a sentence for the user. `begun`: then the ledger knows what was selected, and the
/// quoted object may be gone.
pub fn quoted(stores: &[Store<Guarded>], object: &DLQReplay, begun: bool) -> Result<Quoted, String> {
    match of_other(stores, object) {
        Ok(Some(quoted)) => return Ok(quoted),
        Err(message) if !begun => return Err(message),
        _ => {}
    }
    let preview = preview_of(object).cloned().ok_or("this DLQReplay has no preview yet")?;
    let (selection, target) = (object.spec.selection.clone(), object.spec.target.clone());
    Ok(Quoted { name: None, preview, selection, target })
}

/// The preview of another object, if the token of one is quoted.
pub fn of_other(stores: &[Store<Guarded>], object: &DLQReplay) -> Result<Option<Quoted>, String> {
    let Some(token) = &object.spec.preview_token else { return Ok(None) };
    let own = preview_of(object).filter(|own| &own.token == token);
    // Another preview of the same messages has the same token. This one is not to depend on it.
    if own.is_some_and(|own| own.quotes.is_none()) {
        return Ok(None);
    }
    let Some((name, spec, preview)) = find(stores, object, token) else {
        return match own.and_then(|own| own.quotes.as_ref()) {
            Some(gone) => Err(format!(
                "DLQReplay {gone}, whose preview this one quotes, was deleted before it began, and what was selected with it; nothing is sent. Take a new preview"
            )),
            None => Err(unknown(object, token)),
        };
    };
    if spec.dlq_ref != object.spec.dlq_ref {
        return Err(format!(
            "the preview with the token {token} is of ShareGroupDLQ {}; nothing is sent",
            spec.dlq_ref.name
        ));
    }
    if object.spec.selection.is_some() || object.spec.target.is_some() {
        return Err(format!(
            "spec.previewToken is that of DLQReplay {name}, whose selection and target would count, and this one has its own; nothing is sent. Make a new DLQReplay, with its own token or without spec.selection and spec.target"
        ));
    }
    Ok(Some(Quoted { name: Some(name), preview, selection: spec.selection, target: spec.target }))
}

fn unknown(object: &DLQReplay, token: &str) -> String {
    let own = preview_of(object).map(|own| format!(" (the one of this DLQReplay has {} now)", own.token));
    format!(
        "no DLQReplay in this namespace has a preview with the token {token}{}; nothing is sent. Take a new preview",
        own.unwrap_or_default()
    )
}

/// The object that a preview of this token was taken of, with its name. Those that quote it say nothing of that.
fn find(stores: &[Store<Guarded>], object: &DLQReplay, token: &str) -> Option<(String, DLQReplaySpec, Preview)> {
    let mut found = stores.iter().flat_map(|store| store.state()).filter_map(|other| {
        let other = other.0.as_ref().ok()?;
        let elsewhere = other.namespace() != object.namespace() || other.uid() == object.uid();
        let is_wanted = |preview: &&Preview| !elsewhere && preview.token == token && preview.quotes.is_none();
        let preview = preview_of(other).filter(is_wanted)?;
        Some((other.name_any(), other.spec.clone(), preview.clone()))
    });
    found.next()
}

/// The spec with what is taken over from the quoted object.
pub fn effective(spec: &DLQReplaySpec, quoted: Option<&Quoted>) -> DLQReplaySpec {
    match quoted {
        Some(quoted) => {
            DLQReplaySpec { selection: quoted.selection.clone(), target: quoted.target.clone(), ..spec.clone() }
        }
        None => spec.clone(),
    }
}
