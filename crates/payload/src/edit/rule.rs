//! Turns the text of a rule into operations, using the filter's parser.

use jaq_core::load::lex::{Tok, Token};
use jaq_core::load::parse::BinaryOp;

use super::function::Function;
use super::lint::{self, FORMS, FUNCTIONS};
use crate::filter::compile::{self, Access, MAX_REGEX_BYTES, Term};
use crate::filter::lint::{Interpolation, count};
use crate::filter::{Root, Step};
use crate::{FilterError, MAX_DEPTH, Value};

/// The patterns of an edit with several rules share this much memory.
const MAX_EDIT_REGEX_BYTES: usize = 4 * MAX_REGEX_BYTES;

pub enum Operation {
    Assign(Vec<Access>, Source),
    Update(Vec<Access>, Vec<Function>),
    Delete(Vec<Vec<Access>>),
}

/// The right side of `=`.
pub enum Source {
    Literal(Value),
    Path(Root, Vec<Access>),
}

impl Operation {
    /// How many assignments, functions and deleted paths it has.
    pub fn change_count(&self) -> usize {
        match self {
            Self::Assign(..) => 1,
            Self::Update(_, functions) => functions.len(),
            Self::Delete(paths) => paths.len(),
        }
    }
}

/// Parses one of an edit's `rule_count` rules.
pub fn parse(text: &str, rule_count: usize) -> Result<Vec<Operation>, FilterError> {
    if text.trim().is_empty() {
        return Err(FilterError::new("the rule is empty", FORMS));
    }
    let tokens = compile::tokenize(text, Interpolation::Groups)?;
    lint::check_tokens(text, &tokens)?;
    let remedy = "join changes with |, and separate the arguments of sub with a semicolon";
    let term = compile::parse_term(text, &tokens, remedy)?;
    let patterns = count(&tokens, &|token| matches!(token, "sub" | "gsub"));
    let max_regex_bytes = MAX_REGEX_BYTES.min(MAX_EDIT_REGEX_BYTES / rule_count) / patterns.max(1);
    stages(&term).into_iter().map(|stage| operation(stage, max_regex_bytes)).collect()
}

/// Returns the rule with one space between its tokens. Text that is no rule is returned as it is.
pub fn normalize(text: &str) -> String {
    compile::tokenize(text, Interpolation::Groups).map_or_else(|_| text.to_owned(), |tokens| join(&tokens))
}

fn join(tokens: &[Token<&str>]) -> String {
    let spell = |token: &Token<&str>| match &token.1 {
        // A block's tokens include its closing bracket, but not its opening one.
        Tok::Block(inner) => format!("{} {}", &token.0[..1], join(inner)),
        _ => token.0.to_owned(),
    };
    tokens.iter().map(spell).collect::<Vec<_>>().join(" ")
}

fn stages<'t, 'a>(term: &'t Term<'a>) -> Vec<&'t Term<'a>> {
    match term {
        Term::BinOp(left, BinaryOp::Pipe(None), right) => [stages(left), stages(right)].concat(),
        _ => vec![term],
    }
}

fn alternatives<'t, 'a>(term: &'t Term<'a>) -> Vec<&'t Term<'a>> {
    match term {
        Term::BinOp(left, BinaryOp::Comma, right) => [alternatives(left), alternatives(right)].concat(),
        _ => vec![term],
    }
}

fn operation(term: &Term<'_>, max_regex_bytes: usize) -> Result<Operation, FilterError> {
    match term {
        Term::BinOp(left, BinaryOp::Assign, right) => Ok(Operation::Assign(target(left)?, source(right)?)),
        Term::BinOp(left, BinaryOp::Update, right) => {
            let functions = stages(right).into_iter().map(|stage| match stage {
                Term::Call(name, arguments) => Function::parse(name, arguments, max_regex_bytes),
                _ => Err(FilterError::new("no function follows |=", format!("assign with =; {FUNCTIONS}"))),
            });
            Ok(Operation::Update(target(left)?, functions.collect::<Result<_, _>>()?))
        }
        Term::Call("del", arguments) => {
            let usage = || FilterError::new("del needs one or more fields", "write del(.note) or del(.note, .tags[0])");
            let [argument] = &arguments[..] else { return Err(usage()) };
            let paths = alternatives(argument).into_iter().map(target).collect::<Result<Vec<_>, _>>()?;
            if paths.iter().any(Vec::is_empty) { Err(usage()) } else { Ok(Operation::Delete(paths)) }
        }
        Term::BinOp(_, BinaryOp::Comma, _) => {
            Err(FilterError::new("a comma would give several results", "join changes with |"))
        }
        Term::Call(..) => Err(FilterError::new(
            "a function is not applied to a field",
            "write it after |=, and several in parentheses, as in .id |= (tostring | ascii_upcase)",
        )),
        _ => Err(FilterError::new("a part of the rule changes nothing", FORMS)),
    }
}

fn target(term: &Term<'_>) -> Result<Vec<Access>, FilterError> {
    match path(term)? {
        Some((Root::Value, steps)) => Ok(steps),
        Some(_) => Err(FilterError::new(
            "a rule changes only the value",
            "start the path with a dot; keys cannot be edited, and headers are set separately",
        )),
        None => Err(FilterError::new("what the rule changes is not a path", "write one path, as in .items[].sku")),
    }
}

fn source(term: &Term<'_>) -> Result<Source, FilterError> {
    let Some((root, steps)) = path(term)? else {
        return compile::literal(term).map(Source::Literal).map_err(|_| {
            let remedy = r#"write JSON such as "CHF" or 0.5, or one path; to convert a field, use |="#;
            FilterError::new("what follows = is neither a constant nor a path", remedy)
        });
    };
    if steps.iter().any(|access| access.step == Step::Each || access.is_optional) {
        let cause = "a path with [] or ? after = does not give exactly one value";
        return Err(FilterError::new(cause, "name one item, as in .items[0].sku"));
    }
    Ok(Source::Path(root, steps))
}

/// Returns `None` if the term is not a path.
fn path(term: &Term<'_>) -> Result<Option<(Root, Vec<Access>)>, FilterError> {
    match term {
        Term::Id => Ok(Some((Root::Value, Vec::new()))),
        Term::Var(name) => match Root::VARIABLES.into_iter().find(|root| root.name() == *name) {
            Some(root) => Ok(Some((root, Vec::new()))),
            None => Err(FilterError::unsupported(&format!("the variable {name}"), "use a path, $key or $headers")),
        },
        Term::Path(base, parts) => {
            let Some((root, mut steps)) = path(base)? else { return Ok(None) };
            for (part, opt) in &parts.0 {
                steps.push(compile::access(part, *opt).map_err(|_| {
                    FilterError::new(
                        "an index is not valid",
                        "write a whole number, a name in quotes, or [] for every item",
                    )
                })?);
            }
            if steps.len() > MAX_DEPTH {
                return Err(FilterError::new(format!("a path has more than {MAX_DEPTH} steps"), "shorten it"));
            }
            Ok(Some((root, steps)))
        }
        _ => Ok(None),
    }
}
