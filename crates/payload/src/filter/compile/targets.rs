//! Turns the left side of an assignment, or the argument of `del`, into the ways to the values that
//! change.

use super::Compiled;
use crate::filter::expr::{Expr, Hop, Target};
use crate::{FilterError, MAX_DEPTH};

/// Bounds what lists on both sides of a pipe multiply to.
const MAX_TARGETS: usize = 1000;

pub fn update(paths: Expr, change: Expr) -> Compiled {
    let targets = targets(paths)?;
    // jq would evaluate every condition before the first change.
    if targets.len() > 1
        && targets
            .iter()
            .flatten()
            .any(|hop| matches!(hop, Hop::Select(_)))
    {
        return Err(FilterError::unsupported(
            "an assignment to several paths with select",
            "write one for each path",
        ));
    }
    Ok(Expr::Update(targets, change.into()))
}

pub fn delete(paths: Expr) -> Compiled {
    let targets = targets(paths)?;
    if targets
        .iter()
        .any(|target| target.iter().all(|hop| matches!(hop, Hop::Select(_))))
    {
        return Err(FilterError::new(
            "del needs one or more fields",
            "write del(.note) or del(.note, .tags[0])",
        ));
    }
    Ok(Expr::Delete(targets))
}

fn targets(expr: Expr) -> Result<Vec<Target>, FilterError> {
    let not_a_path = |remedy| FilterError::new("what the rule changes is not a path", remedy);
    match expr {
        Expr::Identity => Ok(vec![Vec::new()]),
        Expr::Select(condition) => Ok(vec![vec![Hop::Select(*condition)]]),
        Expr::Path(base, steps) => continued(
            &targets(*base)?,
            &[steps.into_iter().map(Hop::Access).collect()],
        ),
        Expr::Pipe(left, right) => continued(&targets(*left)?, &targets(*right)?),
        Expr::List(items) => Ok(items
            .into_iter()
            .map(targets)
            .collect::<Result<Vec<_>, _>>()?
            .concat()),
        Expr::Variable(_) => Err(FilterError::new(
            "a rule changes only the value",
            "start the path with a dot; keys cannot be edited, and headers are set separately",
        )),
        Expr::Recurse => Err(not_a_path("to change values at any depth, use walk")),
        Expr::Index { .. } => Err(not_a_path(
            "write a constant index, or assign the whole, as in .tags |= .[:3]",
        )),
        _ => Err(not_a_path(
            "write one as in .items[].sku or (.items[] | select(.qty == 0) | .qty)",
        )),
    }
}

fn continued(starts: &[Target], ends: &[Target]) -> Result<Vec<Target>, FilterError> {
    let longest = |targets: &[Target]| targets.iter().map(Vec::len).max().unwrap_or(0);
    if longest(starts) + longest(ends) > MAX_DEPTH {
        return Err(FilterError::new(
            format!("a path has more than {MAX_DEPTH} steps"),
            "shorten it",
        ));
    }
    if starts.len() * ends.len() > MAX_TARGETS {
        return Err(FilterError::new(
            format!("a change has more than {MAX_TARGETS} paths"),
            "use [] for every item",
        ));
    }
    Ok(starts
        .iter()
        .flat_map(|start| ends.iter().map(move |end| [&start[..], end].concat()))
        .collect())
}
