//! Finds the locations that an expression reads and changes.

use super::expr::{Expr, Hop, Target};
use super::path::{Path, Root, Step};
use crate::Value;
use jaq_core::ops::Cmp;

/// Bounds what lists on both sides of a pipe multiply to.
const MAX_ALTERNATIVES: usize = 16;

/// A comparison of a path with a constant.
#[derive(Clone, PartialEq)]
pub(crate) struct ComparedPath {
    pub path: Path,
    pub operator: Cmp,
    pub constant: Value,
}

/// The paths that an expression reads and writes. Each list is in order and without duplicates. A
/// path that an earlier change wrote is not the message's, so it is left out.
#[derive(Clone, Default)]
pub(crate) struct Usage {
    pub read: Vec<Path>,
    /// The paths of which more is read than whether they are missing, null or of some type.
    pub inspected: Vec<Path>,
    /// The paths whose values are stored elsewhere as they are, without a default.
    pub copied: Vec<Path>,
    pub written: Vec<Path>,
    /// The paths that are compared with a constant.
    pub compared: Vec<ComparedPath>,
    /// The paths of the variables of `as`, outermost first.
    locals: Vec<Vec<Path>>,
}

impl Usage {
    pub fn of_filter(expr: &Expr) -> Self {
        let mut usage = Self::default();
        usage.consume(expr, &[Root::Value.into()]);
        usage
    }

    pub fn of_rules(rules: &[Expr]) -> Self {
        let mut usage = Self::default();
        rules.iter().fold(vec![Root::Value.into()], |input, rule| {
            usage.follow(rule, &input)
        });
        usage
    }

    fn read(&mut self, paths: &[Path]) {
        add(&mut self.inspected, paths.iter().cloned());
        self.read_shape(paths);
    }

    fn read_shape(&mut self, paths: &[Path]) {
        let is_written = |path: &Path| {
            self.written
                .iter()
                .any(|other| path.root == other.root && path.steps.starts_with(&other.steps))
        };
        let paths: Vec<_> = paths
            .iter()
            .filter(|path| path.steps.is_empty() || !is_written(path))
            .cloned()
            .collect();
        add(&mut self.read, paths);
    }

    fn consume(&mut self, expr: &Expr, input: &[Path]) -> Vec<Path> {
        let output = self.follow(expr, input);
        self.read(&output);
        output
    }

    fn copy(&mut self, expr: &Expr, input: &[Path]) {
        let output = self.consume(expr, input);
        add(&mut self.copied, output);
    }

    /// Returns the paths that the results can have. A computed result has none.
    fn follow(&mut self, expr: &Expr, input: &[Path]) -> Vec<Path> {
        let mut output = match expr {
            Expr::Identity => input.to_vec(),
            Expr::Variable(root) => vec![(*root).into()],
            Expr::Local(distance) => self.locals[self.locals.len() - 1 - distance].clone(),
            Expr::Path(base, steps) => join(
                &self.follow(base, input),
                steps.iter().map(|access| &access.step),
            ),
            Expr::Pipe(left, right) => {
                let between = self.follow(left, input);
                let output = self.follow(right, &between);
                self.keep_roots(between, &output);
                output
            }
            Expr::Bind(source, body) => self.bind(source, input, |usage| usage.follow(body, input)),
            Expr::Select(condition) => {
                self.consume(condition, input);
                input.to_vec()
            }
            Expr::If {
                condition,
                then,
                otherwise,
            } => {
                self.consume(condition, input);
                [self.follow(then, input), self.follow(otherwise, input)].concat()
            }
            Expr::Alternative(left, right) => {
                self.consume(left, input);
                self.follow(right, input)
            }
            Expr::Try(inner, _) | Expr::Limit(_, inner) => self.follow(inner, input),
            Expr::List(items) => items
                .iter()
                .flat_map(|item| self.follow(item, input))
                .collect(),
            Expr::Update(..) | Expr::Delete(_) => {
                self.change(expr, input);
                input.to_vec()
            }
            _ => {
                self.compute(expr, input);
                Vec::new()
            }
        };
        let excess = output.split_off(output.len().min(MAX_ALTERNATIVES));
        self.read(&excess);
        output
    }

    fn compute(&mut self, expr: &Expr, input: &[Path]) {
        match expr {
            Expr::Reduce {
                source,
                start,
                update,
            } => {
                self.consume(start, input);
                self.bind(source, input, |usage| usage.consume(update, &[]));
            }
            Expr::Object(fields) => {
                for (name, value) in fields {
                    self.consume(name, input);
                    self.copy(value, input);
                }
            }
            Expr::Compare(operand, _, other) | Expr::Compare(other, _, operand)
                if matches!(**other, Expr::Literal(Value::Null)) =>
            {
                let paths = self.follow(operand, input);
                self.read_shape(&paths);
            }
            Expr::Call(..) if expr.calls("type") => self.read_shape(input),
            Expr::Compare(left, comparison, right) => {
                let paths = [self.consume(left, input), self.consume(right, input)];
                for (paths, other) in paths.into_iter().zip([right, left]) {
                    let constants = if let Expr::List(items) = &**other {
                        &items[..]
                    } else {
                        std::slice::from_ref(&**other)
                    };
                    if let Some(Expr::Literal(constant)) = constants.first() {
                        add(
                            &mut self.compared,
                            paths.into_iter().map(|path| ComparedPath {
                                path,
                                operator: *comparison,
                                constant: constant.clone(),
                            }),
                        );
                    }
                }
            }
            Expr::Call(_, Some(argument))
                if expr.calls("has") && matches!(**argument, Expr::Literal(_)) =>
            {
                let step = match &**argument {
                    Expr::Literal(Value::String(name)) => Some(Step::Field(name.to_string())),
                    Expr::Literal(Value::Number(index)) => index.to_i64().map(Step::Index),
                    _ => None,
                };
                self.read_shape(&join(input, step.iter()));
            }
            _ => {
                if matches!(expr, Expr::Recurse | Expr::Walk(_) | Expr::Call(..)) {
                    self.read(input);
                }
                let input = if matches!(expr, Expr::Walk(_)) {
                    &[]
                } else {
                    input
                };
                for operand in expr.operands() {
                    self.consume(operand, input);
                }
            }
        }
    }

    fn change(&mut self, expr: &Expr, input: &[Path]) {
        match expr {
            Expr::Update(targets, change) => {
                let paths: Vec<_> = targets
                    .iter()
                    .flat_map(|target| self.reach(target, input))
                    .collect();
                let output = self.follow(change, &paths);
                let sources: Vec<_> = output
                    .into_iter()
                    .filter(|path| !paths.contains(path))
                    .collect();
                self.read(&sources);
                add(&mut self.copied, sources);
                add(
                    &mut self.written,
                    paths.into_iter().filter(|path| !path.steps.is_empty()),
                );
            }
            Expr::Delete(targets) => {
                for target in targets {
                    let paths = self.reach(target, input);
                    self.read(&paths);
                }
            }
            _ => {}
        }
    }

    fn reach(&mut self, target: &Target, input: &[Path]) -> Vec<Path> {
        target.iter().fold(input.to_vec(), |paths, hop| match hop {
            Hop::Access(access) => join(&paths, [&access.step].into_iter()),
            Hop::Select(condition) => {
                self.consume(condition, &paths);
                paths
            }
        })
    }

    fn bind(
        &mut self,
        source: &Expr,
        input: &[Path],
        body: impl FnOnce(&mut Self) -> Vec<Path>,
    ) -> Vec<Path> {
        let paths = self.follow(source, input);
        self.locals.push(paths.clone());
        let output = body(self);
        self.locals.pop();
        self.keep_roots(paths, &output);
        output
    }

    /// These paths are evaluated even if what follows ignores them, so their part of the message
    /// must be read.
    fn keep_roots(&mut self, mut paths: Vec<Path>, output: &[Path]) {
        paths.retain(|path| {
            self.read
                .iter()
                .chain(output)
                .all(|other| other.root != path.root)
        });
        add(&mut self.read, paths);
    }
}

fn join<'s>(paths: &[Path], steps: impl Iterator<Item = &'s Step> + Clone) -> Vec<Path> {
    paths
        .iter()
        .map(|path| path.clone().join(steps.clone().cloned()))
        .collect()
}

fn add<T: PartialEq>(list: &mut Vec<T>, items: impl IntoIterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}
