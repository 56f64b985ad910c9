//! Parses the path of a mask. Unlike a filter, it is never an expression, so a name needs no quotes
//! for its dashes.

use crate::filter::{Path, Root, Step};

pub fn path(text: &str) -> Option<Path> {
    let variable = |root: Root| Some((root, text.strip_prefix(root.name())?));
    let (root, mut rest) = variable(Root::Key)
        .or_else(|| variable(Root::Headers))
        .unwrap_or((Root::Value, text));
    if root == Root::Value && !rest.starts_with('.') {
        return None;
    }
    let mut steps = Vec::new();
    while !rest.is_empty() && text != "." {
        let (step, after) = step(rest)?;
        steps.push(step);
        rest = after;
    }
    if root == Root::Headers && steps.is_empty() {
        steps.push(Step::Each);
    }
    Some(Path { root, steps })
}

fn step(text: &str) -> Option<(Step, &str)> {
    let bracketed = text.strip_prefix('.').unwrap_or(text);
    if let Some(rest) = bracketed.strip_prefix("[]") {
        return Some((Step::Each, rest));
    }
    let (name, rest) = match bracketed.strip_prefix("[\"") {
        Some(quoted) => quoted.split_once("\"]")?,
        None => {
            let text = text.strip_prefix('.')?;
            text.split_at(
                text.find(|c: char| ".[]\"|".contains(c) || c.is_whitespace())
                    .unwrap_or(text.len()),
            )
        }
    };
    (!name.is_empty()).then(|| (Step::Field(name.to_lowercase()), rest))
}
