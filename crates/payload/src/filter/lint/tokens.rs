//! Finds the mistakes that jq's parser would reject or misread.

use super::{FUNCTIONS, other_spelling, run};
use crate::filter::compile::is_function;
use crate::{FilterError, quote};
use jaq_core::load::lex::{StrPart, Tok, Token};
use jaq_core::load::span;

const MAX_OPERATORS: usize = 200;
/// The limit on `if`, `try`, `as`, slices and interpolations, each of which takes several times the
/// stack of an operator.
const MAX_CONSTRUCTS: usize = 32;
const COMPARISONS: [&str; 6] = ["==", "!=", "<", "<=", ">", ">="];
const ASSIGNMENTS: [&str; 8] = ["=", "|=", "+=", "-=", "*=", "/=", "%=", "//="];
const KEYWORDS: [&str; 11] = [
    "and", "or", "as", "if", "then", "elif", "else", "end", "try", "catch", "reduce",
];
/// The other jq functions without arguments that people try. Any other bare word is more likely a
/// field name or text.
const OTHER_FUNCTIONS: &str = "ascii debug env error explode halt halt_error implode infinite \
                               input inputs isnan leaf_paths nan paths recurse scalars sqrt \
                               stderr tostream transpose";

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Purpose {
    /// Also a column.
    Filter,
    Rule,
}

pub(crate) fn check_tokens(
    text: &str,
    tokens: &[Token<&str>],
    purpose: Purpose,
) -> Result<(), FilterError> {
    let is_operator = |token: &str| {
        matches!(
            token,
            "|" | "," | "?" | "+" | "-" | "*" | "/" | "%" | "//" | "and" | "or"
        ) || ASSIGNMENTS.contains(&token)
    };
    let is_computed_index = |inner: &str| {
        !inner.trim_start().starts_with(['"', '{', '['])
            && inner.contains([':', '.', '$'])
            && !inner.contains(',')
    };
    let is_construct = |token: &str| {
        matches!(token, "if" | "elif" | "try" | "as" | "\\(")
            || token.strip_prefix('[').is_some_and(is_computed_index)
    };
    let remedy = match purpose {
        Purpose::Filter => {
            r#"shorten it, for example with a pattern such as .id | test("^(a|b|c)$")"#
        }
        Purpose::Rule => "split it into several rules",
    };
    if count(tokens, &is_operator) > MAX_OPERATORS {
        return Err(FilterError::new(
            format!("the expression has more than {MAX_OPERATORS} operators"),
            remedy,
        ));
    }
    if count(tokens, &is_construct) > MAX_CONSTRUCTS {
        let cause = format!(
            "the expression has more than {MAX_CONSTRUCTS} of if, try, as, slices and \
             interpolations"
        );
        return Err(FilterError::new(cause, remedy));
    }
    Linter { text, purpose }.block(tokens, false)
}

/// Counts at any depth. An interpolation counts as the token `\(`.
pub(crate) fn count(tokens: &[Token<&str>], accepts: &dyn Fn(&str) -> bool) -> usize {
    let in_token = |token: &Token<&str>| match &token.1 {
        Tok::Block(inner) => usize::from(accepts(token.0)) + count(inner, accepts),
        Tok::Str(_) => interpolations(token)
            .map(|inner| usize::from(accepts("\\(")) + count(inner, accepts))
            .sum(),
        _ => usize::from(accepts(token.0)),
    };
    tokens.iter().map(in_token).sum()
}

fn interpolations<'t, 'a>(token: &'t Token<&'a str>) -> impl Iterator<Item = &'t [Token<&'a str>]> {
    let parts = if let Tok::Str(parts) = &token.1 {
        &parts[..]
    } else {
        &[]
    };
    parts.iter().filter_map(|part| {
        if let StrPart::Term(inner) = part {
            Some(std::slice::from_ref(inner))
        } else {
            None
        }
    })
}

struct Linter<'a> {
    text: &'a str,
    purpose: Purpose,
}

impl Linter<'_> {
    /// `holds_literals` is set for the arguments of a function and the items of an array, where a
    /// bare word must be text.
    fn block(&self, tokens: &[Token<&str>], holds_literals: bool) -> Result<(), FilterError> {
        for (index, token) in tokens.iter().enumerate() {
            let previous = index.checked_sub(1).map(|index| &tokens[index]);
            let next = tokens.get(index + 1).map_or("", |token| token.0);
            match &token.1 {
                Tok::Sym => self.symbol(token.0, next)?,
                Tok::Word => self.word(token.0, previous, next, holds_literals)?,
                Tok::Fmt if !is_function(token.0) => {
                    return Err(FilterError::unsupported(
                        "that format",
                        "the formats are @base64, @base64d, @json and @text",
                    ));
                }
                Tok::Block(inner) if token.0.starts_with('{') => self.object(inner)?,
                Tok::Block(inner) => {
                    let function = previous.filter(|token| {
                        matches!(token.1, Tok::Word) && !KEYWORDS.contains(&token.0)
                    });
                    let takes_text = function.is_some_and(|token| !takes_fields(token.0));
                    self.block(inner, takes_text || token.0.starts_with('['))?;
                }
                Tok::Str(_) => {
                    interpolations(token).try_for_each(|inner| self.block(inner, false))?
                }
                Tok::Var | Tok::Num | Tok::Fmt => {}
            }
        }
        let ends_operand = |token: &Token<&str>| {
            matches!(token.0, "|" | "," | ";" | ":")
                || (KEYWORDS.contains(&token.0) && !matches!(token.0, "and" | "or"))
        };
        tokens
            .split(ends_operand)
            .try_for_each(|tokens| self.precedence(tokens))
    }

    /// A bare word at the start of a field is its name.
    fn object(&self, tokens: &[Token<&str>]) -> Result<(), FilterError> {
        tokens
            .split(|token| token.0 == ",")
            .try_for_each(|field| match field {
                [Token(_, Tok::Word), rest @ ..] => self.block(rest, true),
                _ => self.block(field, true),
            })
    }

    /// Refuses what jq and jaq's parser group differently, or neither as it was meant.
    fn precedence(&self, tokens: &[Token<&str>]) -> Result<(), FilterError> {
        let is_one_of = |token: &Token<&str>, names: &[&str]| names.contains(&token.0);
        let mut assignments =
            (0..tokens.len()).filter(|index| is_one_of(&tokens[*index], &ASSIGNMENTS));
        if let Some(first) = assignments.next() {
            if let Some(second) = assignments.next() {
                let error =
                    FilterError::new("one assignment follows another", "join changes with |");
                let and = tokens[first..second].iter().rfind(|token| token.0 == "and");
                return Err(and.map_or(error.clone(), |and| {
                    error.with_fix(span(self.text, and.0), "|")
                }));
            }
            if tokens.iter().any(|token| token.0 == "//") {
                let remedy = r#"put the right side in parentheses, as in .c = (.d // "CHF"), or write .c //= "CHF""#;
                return Err(FilterError::new(
                    "in jq, // would apply to the result of the whole assignment",
                    remedy,
                ));
            }
        }
        for operand in tokens
            .split(|token| is_one_of(token, &["and", "or", "//"]) || is_one_of(token, &ASSIGNMENTS))
        {
            if operand
                .iter()
                .filter(|token| is_one_of(token, &COMPARISONS))
                .count()
                > 1
            {
                return Err(FilterError::new(
                    "comparisons cannot be chained",
                    "join them, as in .n > 1 and .n < 9",
                ));
            }
            for side in operand.split(|token| is_one_of(token, &COMPARISONS)) {
                if side
                    .iter()
                    .skip_while(|token| !is_one_of(token, &["*", "/"]))
                    .any(|token| token.0 == "%")
                {
                    return Err(FilterError::unsupported(
                        "% after * or /",
                        "add parentheses, as in (.a * 100) % 5",
                    ));
                }
            }
        }
        Ok(())
    }

    fn symbol(&self, symbol: &str, next: &str) -> Result<(), FilterError> {
        let (text, is_filter) = (self.text, self.purpose == Purpose::Filter);
        Err(match symbol {
            "=" if is_filter => FilterError::new("= is an assignment", "compare with ==")
                .with_fix(span(text, symbol), "=="),
            _ if is_filter && ASSIGNMENTS.contains(&symbol) => FilterError::unsupported(
                &format!("the assignment {symbol}"),
                "a filter only compares, as in .n == 5",
            ),
            "=|" if !is_filter => other_spelling(text, symbol, "|="),
            "===" => other_spelling(text, symbol, "=="),
            "!==" | "<>" => other_spelling(text, symbol, "!="),
            "=>" => other_spelling(text, symbol, ">="),
            "=<" => other_spelling(text, symbol, "<="),
            "||" => other_spelling(text, symbol, "or"),
            "!" => misplaced_not("!"),
            _ if symbol.starts_with('.') && next.starts_with('(') => misplaced_function(),
            _ => return Ok(()),
        })
    }

    fn word(
        &self,
        word: &str,
        previous: Option<&Token<&str>>,
        next: &str,
        holds_literals: bool,
    ) -> Result<(), FilterError> {
        let (text, range) = (self.text, span(self.text, word));
        let follows = |names: &[&str]| previous.is_some_and(|token| names.contains(&token.0));
        let follows_value = previous.is_some_and(|token| match token.1 {
            Tok::Sym => token.0.starts_with('.') || token.0 == "?",
            _ => token.0 == "end" || !KEYWORDS.contains(&token.0),
        });
        let is_call = next.starts_with('(');
        let is_value = follows(&COMPARISONS) || follows(&["="]);
        let lowercase = word.to_lowercase();
        Err(match word {
            "null" | "true" | "false" => return Ok(()),
            _ if KEYWORDS.contains(&word) => return Ok(()),
            "def" | "foreach" | "label" | "break" | "import" | "include" => {
                FilterError::unsupported(&format!("the keyword {word}"), FUNCTIONS)
            }
            _ if matches!(lowercase.as_str(), "and" | "or" | "null" | "true" | "false") => {
                other_spelling(text, word, &lowercase)
            }
            "None" | "nil" | "undefined" => other_spelling(text, word, "null"),
            _ if follows_value && lowercase == "in" => {
                FilterError::unsupported(word, r#"list the cases, as in (.c | IN("a", "b"))"#)
            }
            _ if follows_value && lowercase == "is" => {
                FilterError::new("is is not jq", "compare with == or !=")
            }
            _ if follows_value => misplaced_function(),
            _ if lowercase == "not" && next.starts_with(['.', '$', '(']) => misplaced_not("not"),
            _ if follows(&["="]) && is_function(word) && (!is_call || changes_its_input(word)) => {
                let operator = text[..range.start]
                    .rfind('=')
                    .expect("= comes before the word");
                FilterError::new(
                    format!("{word} after = would apply to the whole value"),
                    "write |= to change the field",
                )
                .with_fix(operator..operator, "|")
            }
            "not" | "type" | "length" => return Ok(()),
            _ if is_function(word) && (is_call || !is_value) => return Ok(()),
            "now" => FilterError::unsupported(
                "now",
                "a preview must not change with time, so write the time itself",
            ),
            _ if is_call || (!is_value && OTHER_FUNCTIONS.split(' ').any(|name| name == word)) => {
                FilterError::unsupported(&format!("the function {word}"), FUNCTIONS)
            }
            _ if follows(&["|="]) => FilterError::new("no known function follows |=", FUNCTIONS),
            _ if (is_value || holds_literals) && !next.starts_with(['.', '[']) => {
                let unquoted = run(&text[range.start..], |c| {
                    c.is_alphanumeric() || "_-".contains(c)
                });
                let remedy = "put it in double quotes, and in a shell put single quotes around \
                              the whole expression";
                FilterError::new("text has no quotes", remedy)
                    .with_fix(span(text, unquoted), quote(unquoted))
            }
            _ => FilterError::new(
                "a field has no leading dot",
                "write it as in .total.currency",
            )
            .with_fix(range, format!(".{word}")),
        })
    }
}

fn takes_fields(function: &str) -> bool {
    matches!(
        function,
        "del" | "select" | "map" | "any" | "all" | "with_entries"
    ) || function.ends_with("_by")
}

fn changes_its_input(function: &str) -> bool {
    matches!(
        function,
        "sub"
            | "gsub"
            | "ltrimstr"
            | "rtrimstr"
            | "split"
            | "join"
            | "map"
            | "map_values"
            | "with_entries"
    ) || matches!(function, "del" | "walk")
        || function.ends_with("_by")
}

fn misplaced_not(found: &str) -> FilterError {
    FilterError::new(
        format!("{found} before a condition is not jq"),
        "put not after it, as in (.paid | not)",
    )
}

fn misplaced_function() -> FilterError {
    FilterError::new(
        "an operator is missing",
        r#"compare with ==, or pass a value to a function with |, as in (.name | startswith("a"))"#,
    )
}
