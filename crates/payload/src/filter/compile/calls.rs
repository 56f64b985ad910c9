//! Compiles calls. Functions whose argument is an expression are written in terms of others, as jq
//! defines them.

use super::{Compiled, Compiler, targets};
use crate::filter::expr::Expr;
use crate::filter::function::Function;
use crate::filter::function::pattern::{self, Substitution};
use crate::filter::lint::FUNCTIONS;
use crate::filter::path::Step;
use crate::filter::syntax::Term;
use crate::{FilterError, Value};
use jaq_core::ops::Cmp;

const DERIVED: &str = "IN all any arrays booleans capture del empty first gsub isempty last limit \
                       map map_values nulls numbers objects select strings sub test values walk \
                       with_entries";

pub fn is_function(name: &str) -> bool {
    DERIVED.split(' ').any(|known| known == name)
        || [false, true]
            .iter()
            .any(|has| Function::find(name, *has).is_some())
}

/// A call of a built-in function without an argument.
pub fn plain(name: &str) -> Expr {
    Expr::Call(
        Function::find(name, false).expect("a built-in function"),
        None,
    )
}

impl<'a> Compiler<'a> {
    pub(super) fn call(&mut self, name: &str, terms: &[Term<'a>]) -> Compiled {
        let substitute =
            |name| Substitution::parse(name, terms, self.max_regex_bytes).map(Box::new);
        let function = match name {
            "test" => Function::Test(pattern::parse(name, terms, self.max_regex_bytes)?),
            "capture" => Function::Capture(pattern::parse(name, terms, self.max_regex_bytes)?),
            "sub" => Function::Substitute(substitute("sub")?),
            "gsub" => Function::Substitute(substitute("gsub")?),
            _ if terms.len() > 2 => return Err(misuse(name)),
            _ => {
                let mut arguments = terms.iter().map(|term| self.expr(term));
                return apply(
                    name,
                    arguments.next().transpose()?,
                    arguments.next().transpose()?,
                );
            }
        };
        Ok(Expr::Call(function, None))
    }
}

fn apply(name: &str, first: Option<Expr>, second: Option<Expr>) -> Compiled {
    let each = || Expr::step(Step::Each);
    let map = |change: Expr| Expr::Array(each().pipe_into(change).into());
    let equals = |left: Expr, right: Expr| Expr::Compare(left.into(), Cmp::Eq, right.into());
    let quantify = |results: Expr| match name {
        "any" => Expr::Any(results.into()),
        _ => Expr::Any(results.pipe_into(plain("not")).into()).pipe_into(plain("not")),
    };
    Ok(match (name, first, second) {
        ("empty", None, _) => Expr::List(Vec::new()),
        ("first", None, _) => Expr::step(Step::Index(0)),
        ("last", None, _) => Expr::step(Step::Index(-1)),
        ("values", None, _) => Expr::Select(
            equals(Expr::Identity, Expr::Literal(Value::Null))
                .pipe_into(plain("not"))
                .into(),
        ),
        ("nulls" | "booleans" | "numbers" | "strings" | "arrays" | "objects", None, _) => {
            Expr::Select(equals(plain("type"), Expr::Literal(name[..name.len() - 1].into())).into())
        }
        ("any" | "all", None, _) => quantify(each()),
        ("any" | "all", Some(condition), None) => {
            quantify(each().pipe_into(condition.into_condition()?))
        }
        ("any" | "all", Some(source), Some(condition)) => {
            quantify(source.pipe_into(condition.into_condition()?))
        }
        ("IN", Some(choices), None) => Expr::Any(equals(choices, Expr::Identity).into()),
        ("IN", Some(source), Some(choices)) => Expr::Any(equals(source, choices).into()),
        ("isempty", Some(source), None) => {
            Expr::Any(source.pipe_into(Expr::Literal(true.into())).into()).pipe_into(plain("not"))
        }
        ("select", Some(condition), None) => Expr::Select(condition.into_condition()?.into()),
        ("map", Some(change), None) => map(change),
        ("map_values", Some(change), None) => targets::update(each(), change)?,
        ("with_entries", Some(change), None) => plain("to_entries")
            .pipe_into(map(change))
            .pipe_into(plain("from_entries")),
        ("walk", Some(change), None) => Expr::Walk(change.into()),
        ("del", Some(paths), None) => targets::delete(paths)?,
        ("first", Some(source), None) => Expr::Limit(1, source.into()),
        ("last", Some(source), None) => Expr::Array(source.into())
            .pipe_into(plain("reverse"))
            .pipe_into(Expr::Limit(1, each().into())),
        ("limit", Some(Expr::Literal(Value::Number(count))), Some(source)) => {
            match count.as_str().parse() {
                Ok(count @ 1..) => Expr::Limit(count, source.into()),
                _ => return Err(misuse(name)),
            }
        }
        ("has", Some(Expr::Literal(Value::Number(index))), None) if index.to_f64() < 0.0 => {
            return Err(misuse(name));
        }
        (_, Some(key), None) if name.ends_with("_by") => {
            builtin(name, Some(map(Expr::Array(key.into()))))?
        }
        (_, argument, None) => builtin(name, argument)?,
        _ => return Err(misuse(name)),
    })
}

fn builtin(name: &str, argument: Option<Expr>) -> Compiled {
    let function = Function::find(name, argument.is_some()).ok_or_else(|| misuse(name))?;
    Ok(Expr::Call(function, argument.map(Box::new)))
}

fn misuse(name: &str) -> FilterError {
    let usage = match name {
        "del" => "del(.note) or del(.note, .tags[0])".into(),
        "limit" => "limit(3; .items[])".into(),
        "has" => r#"has("name") or has(0)"#.into(),
        _ if Function::find(name, false).is_some() => format!("(.name | {name})"),
        _ if is_function(name) => format!("(.name | {name}(…)) with one argument"),
        _ => return FilterError::unsupported("that function", FUNCTIONS),
    };
    FilterError::new(
        format!("{name} has the wrong arguments"),
        format!("write {usage}"),
    )
}
