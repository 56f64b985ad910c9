//! Turns the parser's terms into an expression of the supported subset.

mod calls;
mod conditions;
mod literal;
mod targets;

pub(super) use calls::is_function;
pub(crate) use literal::literal;

use super::error::FilterError;
use super::expr::{Access, Expr};
use super::lint::{self, Purpose};
use super::path::{Root, Step};
use super::syntax::{self, Term};
use crate::Value;
use jaq_core::load::lex::{StrPart, Token};
use jaq_core::load::parse::{BinaryOp, Pattern};
use jaq_core::load::span;
use jaq_core::ops::Math;
use jaq_core::path::{Opt, Part};

/// The compiled patterns of one expression share this much memory.
pub(crate) const MAX_REGEX_BYTES: usize = 4 << 20;

type Compiled = Result<Expr, FilterError>;

/// Compiles a filter or a column.
pub(super) fn compile(text: &str) -> Compiled {
    compile_tokens(
        text,
        &syntax::tokenize(text)?,
        Purpose::Filter,
        MAX_REGEX_BYTES,
    )
}

pub(crate) fn compile_tokens(
    text: &str,
    tokens: &[Token<&str>],
    purpose: Purpose,
    max_regex_bytes: usize,
) -> Compiled {
    lint::check_tokens(text, tokens, purpose)?;
    let remedy = match purpose {
        Purpose::Filter => "an operator such as ==, and, or or | belongs there",
        Purpose::Rule => "join changes with |, and separate arguments with a semicolon",
    };
    let term = syntax::parse_term(text, tokens, remedy)?;
    let patterns = lint::count(tokens, &|token| {
        matches!(token, "test" | "capture" | "sub" | "gsub")
    });
    Compiler {
        text,
        max_regex_bytes: max_regex_bytes / patterns.max(1),
        locals: Vec::new(),
    }
    .expr(&term)
}

struct Compiler<'a> {
    text: &'a str,
    max_regex_bytes: usize,
    /// The variables of `as` that are in scope, outermost first.
    locals: Vec<&'a str>,
}

impl<'a> Compiler<'a> {
    fn expr(&mut self, term: &Term<'a>) -> Compiled {
        match term {
            Term::Id => Ok(Expr::Identity),
            Term::Recurse => Ok(Expr::Recurse),
            Term::Var(name) => self.variable(name),
            Term::Path(base, path) => self.path(base, &path.0),
            Term::BinOp(left, operator, right) => self.binary(left, operator, right),
            Term::Call(name, arguments) if !matches!(*name, "null" | "true" | "false") => {
                self.call(name, arguments)
            }
            Term::IfThenElse(branches, otherwise) => self.branches(branches, otherwise.as_deref()),
            Term::TryCatch(body, handler) => self.attempt(body, handler.as_deref()),
            Term::Fold(name, source, pattern, arguments) => {
                self.fold(name, source, pattern, arguments)
            }
            _ => literal(term)
                .map(Expr::Literal)
                .or_else(|error| self.construct(term, error)),
        }
    }

    fn boxed(&mut self, term: &Term<'a>) -> Result<Box<Expr>, FilterError> {
        self.expr(term).map(Box::new)
    }

    /// Compiles what looks like JSON but is not constant. `error` says why not.
    fn construct(&mut self, term: &Term<'a>, error: FilterError) -> Compiled {
        match term {
            Term::Neg(inner) => Ok(self.expr(inner)?.pipe_into(calls::plain("-"))),
            Term::Arr(Some(items)) => Ok(Expr::Array(self.boxed(items)?)),
            Term::Obj(fields) => fields
                .iter()
                .map(|field| self.field(field))
                .collect::<Result<_, _>>()
                .map(Expr::Object),
            Term::Str(format, parts) => self.interpolate(format.unwrap_or("tostring"), parts),
            _ => Err(error),
        }
    }

    fn field(
        &mut self,
        (name, value): &(Term<'a>, Option<Term<'a>>),
    ) -> Result<(Expr, Expr), FilterError> {
        match (name, value) {
            (_, Some(value)) => Ok((self.expr(name)?, self.expr(value)?)),
            (Term::Var(variable), None) => Ok((
                Expr::Literal(variable[1..].into()),
                self.variable(variable)?,
            )),
            (_, None) => {
                let name = literal(name)?;
                Ok((
                    Expr::Literal(name.clone()),
                    Expr::step(Step::Field(name.as_str().unwrap_or_default().into())),
                ))
            }
        }
    }

    fn interpolate(&mut self, format: &str, parts: &[StrPart<&'a str, Term<'a>>]) -> Compiled {
        let add = |left, right| Expr::Math(Box::new(left), Math::Add, Box::new(right));
        let (mut result, mut text) = (Expr::Literal(Value::Null), String::new());
        for part in parts {
            match part {
                StrPart::Str(more) => text.push_str(more),
                StrPart::Char(character) => text.push(*character),
                StrPart::Term(term) => {
                    let value = self.expr(term)?.pipe_into(self.call(format, &[])?);
                    result = add(
                        result,
                        add(Expr::Literal(std::mem::take(&mut text).into()), value),
                    );
                }
            }
        }
        Ok(add(result, Expr::Literal(text.into())))
    }

    fn variable(&self, name: &str) -> Compiled {
        if let Some(distance) = self.locals.iter().rev().position(|local| *local == name) {
            return Ok(Expr::Local(distance));
        }
        if let Some(root) = Root::VARIABLES.into_iter().find(|root| root.name() == name) {
            return Ok(Expr::Variable(root));
        }
        let remedy =
            "the value is . and the variables are $key, $headers, $schemaId, $size and $malformed";
        let error = FilterError::unsupported(&format!("the variable {name}"), remedy);
        let is_similar = |root: &Root| {
            strsim::osa_distance(&root.name().to_lowercase(), &name.to_lowercase()) <= 1
        };
        Err(match Root::VARIABLES.into_iter().find(is_similar) {
            Some(root) => error.with_fix(span(self.text, name), root.name()),
            None if name == "$value" => error.with_fix(span(self.text, name), ""),
            None => error,
        })
    }

    /// Compiles something in which another variable is in scope. An empty name hides none.
    fn with_local(
        &mut self,
        name: &'a str,
        compile: impl FnOnce(&mut Self) -> Compiled,
    ) -> Compiled {
        self.locals.push(name);
        let compiled = compile(self);
        self.locals.pop();
        compiled
    }

    fn path(&mut self, base: &Term<'a>, parts: &[(Part<Term<'a>>, Opt)]) -> Compiled {
        let mut expr = self.expr(base)?;
        for (part, opt) in parts {
            let is_optional = matches!(opt, Opt::Optional);
            let step = match part {
                Part::Range(None, None) => Ok(Step::Each),
                Part::Range(start, end) => Err(Expr::Object(vec![
                    self.bound("start", start)?,
                    self.bound("end", end)?,
                ])),
                Part::Index(index) => match self.expr(index)? {
                    Expr::Literal(key) => Ok(step(&key).ok_or_else(|| {
                        FilterError::new(
                            "an index is not valid",
                            "write a whole number, or a name in quotes",
                        )
                    })?),
                    key => Err(key),
                },
            };
            expr = match (step, expr) {
                (Ok(step), Expr::Path(base, mut steps)) => {
                    steps.push(Access { step, is_optional });
                    Expr::Path(base, steps)
                }
                (Ok(step), base) => Expr::Path(base.into(), vec![Access { step, is_optional }]),
                (Err(key), base) => Expr::Index {
                    base: base.into(),
                    key: key.into(),
                    is_optional,
                },
            };
        }
        Ok(expr)
    }

    fn bound(&mut self, name: &str, bound: &Option<Term<'a>>) -> Result<(Expr, Expr), FilterError> {
        let value = bound
            .as_ref()
            .map_or(Ok(Expr::Literal(Value::Null)), |bound| self.expr(bound))?;
        Ok((Expr::Literal(name.into()), value))
    }

    fn binary(
        &mut self,
        left: &Term<'a>,
        operator: &BinaryOp<&'a str>,
        right: &Term<'a>,
    ) -> Compiled {
        match operator {
            BinaryOp::Pipe(Some(pattern)) => self.bind(left, pattern, right),
            BinaryOp::Assign | BinaryOp::Update | BinaryOp::UpdateMath(_) | BinaryOp::UpdateAlt => {
                self.assignment(left, operator, right)
            }
            _ => join(self.expr(left)?, operator, self.expr(right)?),
        }
    }

    fn bind(&mut self, source: &Term<'a>, pattern: &Pattern<&'a str>, body: &Term<'a>) -> Compiled {
        Ok(Expr::Bind(
            self.boxed(source)?,
            self.with_local(name_of(pattern)?, |this| this.expr(body))?
                .into(),
        ))
    }

    /// The right side of every assignment but `|=` is evaluated once, for the whole input.
    fn assignment(
        &mut self,
        left: &Term<'a>,
        operator: &BinaryOp<&str>,
        right: &Term<'a>,
    ) -> Compiled {
        let right = self.expr(right)?;
        let combine = |right: Expr| match operator {
            BinaryOp::UpdateMath(math) => Expr::Math(Expr::Identity.into(), *math, right.into()),
            BinaryOp::UpdateAlt => Expr::Alternative(Expr::Identity.into(), right.into()),
            _ => right,
        };
        if matches!(operator, BinaryOp::Update) || matches!(right, Expr::Literal(_)) {
            return targets::update(self.expr(left)?, combine(right));
        }
        let update = self.with_local("", |this| {
            targets::update(this.expr(left)?, combine(Expr::Local(0)))
        })?;
        Ok(Expr::Bind(right.into(), update.into()))
    }

    fn branches(
        &mut self,
        branches: &[(Term<'a>, Term<'a>)],
        otherwise: Option<&Term<'a>>,
    ) -> Compiled {
        let mut expr = otherwise.map_or(Ok(Expr::Identity), |otherwise| self.expr(otherwise))?;
        for (condition, then) in branches.iter().rev() {
            let condition = self.expr(condition)?.into_condition()?.into();
            expr = Expr::If {
                condition,
                then: self.boxed(then)?,
                otherwise: expr.into(),
            };
        }
        Ok(expr)
    }

    fn attempt(&mut self, body: &Term<'a>, handler: Option<&Term<'a>>) -> Compiled {
        // A handler's input is the text of the error, which is not the same as jq's.
        let fallback = handler.map(literal).transpose();
        let unsupported =
            |_| FilterError::unsupported("anything but a constant after catch", "write (A)? // B");
        Ok(Expr::Try(self.boxed(body)?, fallback.map_err(unsupported)?))
    }

    fn fold(
        &mut self,
        name: &str,
        source: &Term<'a>,
        pattern: &Pattern<&'a str>,
        arguments: &[Term<'a>],
    ) -> Compiled {
        let ("reduce", [start, update]) = (name, arguments) else {
            return Err(FilterError::unsupported(
                "that loop",
                "write reduce .items[] as $item (0; . + $item.qty)",
            ));
        };
        let update = self
            .with_local(name_of(pattern)?, |this| this.expr(update))?
            .into();
        Ok(Expr::Reduce {
            source: self.boxed(source)?,
            start: self.boxed(start)?,
            update,
        })
    }
}

fn join(left: Expr, operator: &BinaryOp<&str>, right: Expr) -> Compiled {
    Ok(match (operator, left) {
        (BinaryOp::And, left) => Expr::And(
            left.into_condition()?.into(),
            right.into_condition()?.into(),
        ),
        (BinaryOp::Or, left) => Expr::Or(
            left.into_condition()?.into(),
            right.into_condition()?.into(),
        ),
        (BinaryOp::Cmp(comparison), left) => {
            conditions::check_operands(&left, &right)?;
            conditions::check_operands(&right, &left)?;
            Expr::Compare(left.into(), *comparison, right.into())
        }
        (BinaryOp::Math(math), left) => Expr::Math(left.into(), *math, right.into()),
        (BinaryOp::Alt, left) => Expr::Alternative(left.into(), right.into()),
        (BinaryOp::Comma, Expr::List(mut items)) => {
            items.push(right);
            Expr::List(items)
        }
        (BinaryOp::Comma, left) => Expr::List(vec![left, right]),
        (_, left) => {
            conditions::check_pipe(&left, &right)?;
            left.pipe_into(right)
        }
    })
}

fn name_of<'a>(pattern: &Pattern<&'a str>) -> Result<&'a str, FilterError> {
    match pattern {
        Pattern::Var(name) => Ok(name),
        _ => Err(FilterError::unsupported(
            "destructuring",
            "bind one variable, as in .total as $total",
        )),
    }
}

fn step(index: &Value) -> Option<Step> {
    match index {
        Value::String(name) => Some(Step::Field(name.to_string())),
        Value::Number(number) => number.to_i64().map(Step::Index),
        _ => None,
    }
}
