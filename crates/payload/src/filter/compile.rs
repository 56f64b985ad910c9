//! Turns text into an expression of the supported subset, using jaq's parser.

use super::error::FilterError;
use super::lint::{self, FUNCTIONS, Interpolation};
use super::path::{Root, Step};
use crate::Value;
use jaq_core::load::lex::{self, Lexer, StrPart, Token};
use jaq_core::load::parse::{self, BinaryOp, Parser};
use jaq_core::load::span;
use jaq_core::ops::Cmp;
use jaq_core::path::{Opt, Part};
use regex::{Regex, RegexBuilder};

pub const MAX_EXPRESSION_CHARS: usize = 4096;
/// The compiled patterns of one expression share this much memory.
pub(crate) const MAX_REGEX_BYTES: usize = 4 << 20;
const TYPES: [&str; 6] = ["null", "boolean", "number", "string", "array", "object"];

pub(crate) type Term<'a> = parse::Term<&'a str>;

#[derive(Clone)]
pub(super) enum Expr {
    Identity,
    Literal(Value),
    Variable(Root),
    Path(Box<Expr>, Vec<Access>),
    Pipe(Box<Expr>, Box<Expr>),
    Compare(Box<Expr>, Cmp, Box<Expr>),
    And(Box<Expr>, Box<Expr>),
    Or(Box<Expr>, Box<Expr>),
    Call(Function),
}

#[derive(Clone)]
pub(crate) struct Access {
    pub step: Step,
    /// Set by `?`: a value of the wrong type gives no result instead of an error.
    pub is_optional: bool,
}

/// Arguments are constants, so that each call has exactly one result.
#[derive(Clone)]
pub(super) enum Function {
    Not,
    Type,
    Length,
    Has(Step),
    Test(Regex),
    StartsWith(String),
    EndsWith(String),
    Contains(Value),
}

impl Expr {
    /// The last stage of a pipeline, which produces the results.
    pub fn output(&self) -> &Self {
        match self {
            Self::Pipe(_, right) => right.output(),
            _ => self,
        }
    }

    fn first_stage(&self) -> &Self {
        match self {
            Self::Pipe(left, _) | Self::Path(left, _) => left.first_stage(),
            _ => self,
        }
    }

    fn is_boolean(&self) -> bool {
        match self.output() {
            Self::Compare(..) | Self::And(..) | Self::Or(..) => true,
            Self::Call(function) => !matches!(function, Function::Type | Function::Length),
            _ => false,
        }
    }

    /// Whether `not` is applied to a whole condition on `[]`. That negates the result of each item, and not their summary.
    pub fn negates_items(&self) -> bool {
        match self {
            Self::Pipe(left, right)
                if left.is_boolean() && left.iterates() && matches!(right.first_stage(), Self::Call(Function::Not)) =>
            {
                true
            }
            _ => self.operands().any(Self::negates_items),
        }
    }

    pub fn iterates(&self) -> bool {
        matches!(self, Self::Path(_, steps) if steps.iter().any(|access| access.step == Step::Each))
            || self.operands().any(Self::iterates)
    }

    fn operands(&self) -> impl Iterator<Item = &Self> {
        let operands = match self {
            Self::Path(base, _) => [Some(base), None],
            Self::Pipe(left, right)
            | Self::Compare(left, _, right)
            | Self::And(left, right)
            | Self::Or(left, right) => [Some(left), Some(right)],
            Self::Identity | Self::Literal(_) | Self::Variable(_) | Self::Call(_) => [None, None],
        };
        operands.into_iter().flatten().map(AsRef::as_ref)
    }

    /// Refuses a condition that jq would find true for every message, which in a dismissal would be costly.
    pub fn into_condition(self) -> Result<Self, FilterError> {
        let (subject, remedy) = match self.output() {
            Self::Literal(Value::Null | Value::Bool(_)) => return Ok(self),
            Self::Literal(_) => ("a constant", r#"compare a field in each condition, as in .c == "a" or .c == "b""#),
            Self::Call(Function::Length) => ("length, even of 0,", "compare it, as in (.items | length) > 0"),
            Self::Call(Function::Type) => ("type", r#"compare it, as in (.total | type) == "string""#),
            Self::Variable(Root::Size) => ("$size", "compare it, as in $size > 1000"),
            Self::Variable(Root::Headers) => ("$headers", r#"compare one, as in $headers.tenant == "acme""#),
            _ => return Ok(self),
        };
        Err(FilterError::new(format!("{subject} on its own is always true"), remedy))
    }
}

pub(super) fn compile(text: &str) -> Result<Expr, FilterError> {
    let tokens = tokenize(text, Interpolation::Refused)?;
    lint::check_tokens(text, &tokens)?;
    let term = parse_term(text, &tokens, "an operator such as ==, and, or or | belongs there")?;
    let patterns = lint::count(&tokens, &|token| token == "test");
    Compiler { text, max_regex_bytes: MAX_REGEX_BYTES / patterns.max(1) }.expr(&term)
}

pub(crate) fn tokenize(text: &str, interpolation: Interpolation) -> Result<Vec<Token<&str>>, FilterError> {
    if text.trim().is_empty() {
        let remedy = "in a shell, put single quotes around it, so that $key and the other variables are not expanded";
        return Err(FilterError::new("the expression is empty", remedy));
    }
    if text.chars().count() > MAX_EXPRESSION_CHARS {
        let cause = format!("the expression is longer than {MAX_EXPRESSION_CHARS} characters");
        return Err(FilterError::new(cause, "shorten it"));
    }
    lint::check_text(text, interpolation)?;
    Lexer::new(text).lex().map_err(|errors| lex_error(text, errors.first()))
}

/// `operator_remedy` is the remedy if two terms follow each other.
pub(crate) fn parse_term<'a>(
    text: &str,
    tokens: &[Token<&'a str>],
    operator_remedy: &str,
) -> Result<Term<'a>, FilterError> {
    Parser::new(tokens).parse(Parser::term).map_err(|errors| parse_error(text, errors.first(), operator_remedy))
}

fn lex_error(text: &str, error: Option<&lex::Error<&str>>) -> FilterError {
    let Some((expected, rest)) = error else { return syntax_error(text, None, "check the syntax") };
    let remedy = match expected {
        lex::Expect::Token => "remove it, or put text in double quotes".to_owned(),
        lex::Expect::Unicode => r"write four hex digits after \u, or the character itself".to_owned(),
        _ => format!("add the missing {}", expected.as_str()),
    };
    syntax_error(text, Some(rest).filter(|rest| !rest.is_empty()).copied(), &remedy)
}

fn parse_error(text: &str, error: Option<&parse::TError<'_, &str>>, operator_remedy: &str) -> FilterError {
    let remedy = match error.map(|(expected, _)| expected) {
        Some(parse::Expect::Term) => "a path or a value belongs there",
        Some(parse::Expect::Key) => "a field name belongs after the dot",
        _ => operator_remedy,
    };
    syntax_error(text, error.and_then(|(_, token)| Some(token.as_ref()?.0)), remedy)
}

fn syntax_error(text: &str, found: Option<&str>, remedy: &str) -> FilterError {
    let cause = match found {
        Some(found) => format!("syntax error at character {}", text[..span(text, found).start].chars().count() + 1),
        None => "the expression ends early".to_owned(),
    };
    FilterError::new(cause, remedy)
}

struct Compiler<'a> {
    text: &'a str,
    max_regex_bytes: usize,
}

impl Compiler<'_> {
    fn expr(&self, term: &Term<'_>) -> Result<Expr, FilterError> {
        match term {
            Term::Id => Ok(Expr::Identity),
            Term::Var(name) => self.variable(name).map(Expr::Variable),
            Term::Path(base, path) => {
                let steps = path.0.iter().map(|(part, opt)| access(part, *opt)).collect::<Result<_, _>>()?;
                Ok(Expr::Path(self.expr(base)?.into(), steps))
            }
            Term::BinOp(left, operator, right) => binary(self.expr(left)?, operator, self.expr(right)?),
            Term::Call(name, arguments) if !matches!(*name, "null" | "true" | "false") => {
                self.function(name, arguments).map(Expr::Call)
            }
            Term::TryCatch(..) => Err(FilterError::unsupported("? after anything but a field or []", "remove it")),
            _ => literal(term).map(Expr::Literal),
        }
    }

    fn variable(&self, name: &str) -> Result<Root, FilterError> {
        if let Some(root) = Root::VARIABLES.into_iter().find(|root| root.name() == name) {
            return Ok(root);
        }
        let remedy = "the value is . and the variables are $key, $headers, $schemaId, $size and $malformed";
        let error = FilterError::unsupported(&format!("the variable {name}"), remedy);
        let is_similar = |root: &Root| strsim::osa_distance(&root.name().to_lowercase(), &name.to_lowercase()) <= 1;
        Err(match Root::VARIABLES.into_iter().find(is_similar) {
            Some(root) => error.with_fix(span(self.text, name), root.name()),
            None if name == "$value" => error.with_fix(span(self.text, name), ""),
            None => error,
        })
    }

    fn function(&self, name: &str, arguments: &[Term<'_>]) -> Result<Function, FilterError> {
        let arguments = arguments.iter().map(literal).collect::<Result<Vec<_>, _>>()?;
        let misuse =
            |usage: &str| FilterError::new(format!("{name} has the wrong arguments"), format!("write {usage}"));
        match (name, arguments.as_slice()) {
            ("not", []) => Ok(Function::Not),
            ("type", []) => Ok(Function::Type),
            ("length", []) => Ok(Function::Length),
            ("has", [key]) => match step(key) {
                Some(Step::Index(..0)) | None => Err(misuse(r#"has("name") or has(0)"#)),
                Some(step) => Ok(Function::Has(step)),
            },
            ("test", [Value::String(pattern)]) => self.regex(pattern, ""),
            ("test", [Value::String(pattern), Value::String(flags)]) => self.regex(pattern, flags),
            ("startswith", [Value::String(prefix)]) => Ok(Function::StartsWith(prefix.to_string())),
            ("endswith", [Value::String(suffix)]) => Ok(Function::EndsWith(suffix.to_string())),
            ("contains", [part]) => Ok(Function::Contains(part.clone())),
            ("not" | "type" | "length", _) => Err(misuse(&format!("(.name | {name})"))),
            ("has" | "test" | "startswith" | "endswith" | "contains", _) => {
                Err(misuse(&format!(r#"(.name | {name}("text"))"#)))
            }
            _ => Err(FilterError::unsupported("that function", FUNCTIONS)),
        }
    }

    fn regex(&self, pattern: &str, flags: &str) -> Result<Function, FilterError> {
        if !flags.chars().all(|flag| flag == 'i') {
            return Err(FilterError::unsupported(r#"a flag of test other than "i""#, "remove it"));
        }
        let mut builder = RegexBuilder::new(pattern);
        builder.case_insensitive(!flags.is_empty()).size_limit(self.max_regex_bytes);
        let remedy = r#"use the syntax of Rust's regex crate, or contains("text") for plain text"#;
        builder.build().map(Function::Test).map_err(|error| regex_error("test", &error, remedy))
    }
}

pub(crate) fn regex_error(function: &str, error: &regex::Error, syntax_remedy: &str) -> FilterError {
    let regex::Error::Syntax(message) = error else {
        let remedy = r"repeat less, or write [a-z0-9] for \\w";
        return FilterError::new(format!("the pattern of {function} is too large"), remedy);
    };
    // The earlier lines quote the pattern.
    let reason = message.lines().last().unwrap_or_default().trim_start_matches("error: ");
    FilterError::new(format!("the pattern of {function} is invalid ({reason})"), syntax_remedy)
}

fn binary(left: Expr, operator: &BinaryOp<&str>, right: Expr) -> Result<Expr, FilterError> {
    match operator {
        BinaryOp::Pipe(None) => pipe(left, right),
        BinaryOp::And => Ok(Expr::And(left.into_condition()?.into(), right.into_condition()?.into())),
        BinaryOp::Or => Ok(Expr::Or(left.into_condition()?.into(), right.into_condition()?.into())),
        BinaryOp::Cmp(comparison) => {
            check_operands(&left, &right)?;
            check_operands(&right, &left)?;
            Ok(Expr::Compare(left.into(), *comparison, right.into()))
        }
        BinaryOp::Comma => Err(FilterError::unsupported("a list with commas", "join conditions with and or or")),
        BinaryOp::Math(operator) => Err(lint::arithmetic(operator.as_str())),
        _ => Err(FilterError::unsupported("that operator", "compare with ==, !=, <, <=, > or >=")),
    }
}

/// `|` binds weakest, so `.a == 1 and .b | test("x")` would pass a boolean to `test` and fail on every message.
fn pipe(left: Expr, right: Expr) -> Result<Expr, FilterError> {
    if left.is_boolean() && rejects_booleans(&right) {
        let remedy = r#"put each pipe in parentheses, as in .n > 1 and (.name | test("a"))"#;
        return Err(FilterError::new("| passes on the result of the whole condition before it", remedy));
    }
    Ok(Expr::Pipe(left.into(), right.into()))
}

fn rejects_booleans(expr: &Expr) -> bool {
    match expr {
        Expr::Path(..) => matches!(expr.first_stage(), Expr::Identity),
        Expr::Call(function) => !matches!(function, Function::Not),
        Expr::Pipe(left, _) | Expr::Compare(left, ..) | Expr::And(left, _) | Expr::Or(left, _) => {
            rejects_booleans(left)
        }
        Expr::Identity | Expr::Literal(_) | Expr::Variable(_) => false,
    }
}

/// Refuses comparisons whose result cannot depend on the message.
fn check_operands(operand: &Expr, other: &Expr) -> Result<(), FilterError> {
    let Expr::Literal(constant) = other else { return Ok(()) };
    let is_type_name = matches!(constant, Value::String(name) if TYPES.contains(&&**name));
    let (cause, remedy) = match (operand.output(), constant) {
        (Expr::Literal(_), _) => {
            ("two constants are compared", "write a field with a dot and no quotes, as in .currency")
        }
        (Expr::Call(Function::Type), _) if !is_type_name => (
            r#"type gives "null", "boolean", "number", "string", "array" or "object""#,
            "compare with one of those, or write .type for a field of that name",
        ),
        (Expr::Path(base, _), Value::Number(_) | Value::Bool(_)) if matches!(**base, Expr::Variable(Root::Headers)) => {
            ("header values are text", r#"put the constant in double quotes, as in $headers.version == "2""#)
        }
        _ => return Ok(()),
    };
    Err(FilterError::new(cause, remedy))
}

pub(crate) fn access(part: &Part<Term<'_>>, opt: Opt) -> Result<Access, FilterError> {
    let step = match part {
        Part::Range(None, None) => Step::Each,
        Part::Range(..) => return Err(FilterError::unsupported("a slice", "use startswith, endswith or an index")),
        Part::Index(index) => step(&literal(index)?)
            .ok_or_else(|| FilterError::new("an index is not valid", "write a whole number, or a name in quotes"))?,
    };
    Ok(Access { step, is_optional: matches!(opt, Opt::Optional) })
}

fn step(index: &Value) -> Option<Step> {
    match index {
        Value::String(name) => Some(Step::Field(name.to_string())),
        Value::Number(number) => number.to_i64().map(Step::Index),
        _ => None,
    }
}

pub(crate) fn literal(term: &Term<'_>) -> Result<Value, FilterError> {
    let mut json = String::new();
    write_json(term, &mut json)?;
    Value::parse_json(&json).map_err(|_| {
        FilterError::new("a constant is not valid JSON", "write a number without leading zeros, or quote it")
    })
}

fn write_json(term: &Term<'_>, json: &mut String) -> Result<(), FilterError> {
    let not_constant = || {
        let construct = "anything but a constant as an argument, as an index, or inside [...] or {...}";
        FilterError::unsupported(construct, r#"write text in double quotes, and compare items as in .tags[] == "a""#)
    };
    match term {
        Term::Num(digits) => json.push_str(digits),
        Term::Call(name @ ("null" | "true" | "false"), arguments) if arguments.is_empty() => json.push_str(name),
        Term::Neg(number) if matches!(**number, Term::Num(_)) => {
            json.push('-');
            write_json(number, json)?;
        }
        Term::Str(None, parts) => {
            let mut text = String::new();
            for part in parts {
                match part {
                    StrPart::Str(part) => text.push_str(part),
                    StrPart::Char(character) => text.push(*character),
                    StrPart::Term(_) => return Err(not_constant()),
                }
            }
            json.push_str(&crate::quote(&text));
        }
        Term::Arr(items) => {
            json.push('[');
            items.iter().try_for_each(|items| write_items(items, json))?;
            json.push(']');
        }
        Term::Obj(fields) => {
            json.push('{');
            for (index, (name, value)) in fields.iter().enumerate() {
                json.push_str(if index > 0 { "," } else { "" });
                write_json(name, json)?;
                json.push(':');
                write_json(value.as_ref().ok_or_else(not_constant)?, json)?;
            }
            json.push('}');
        }
        _ => return Err(not_constant()),
    }
    Ok(())
}

fn write_items(items: &Term<'_>, json: &mut String) -> Result<(), FilterError> {
    let Term::BinOp(left, BinaryOp::Comma, right) = items else { return write_json(items, json) };
    write_items(left, json)?;
    json.push(',');
    write_items(right, json)
}
