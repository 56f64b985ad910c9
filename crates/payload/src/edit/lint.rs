//! Recognizes typical mistakes and unsupported syntax in a rule's tokens, and bounds the parser's recursion.

use jaq_core::load::lex::{Tok, Token};
use jaq_core::load::span;

use crate::filter::lint::{JQ_FUNCTIONS, MAX_OPERATORS, count};
use crate::{FilterError, quote};

pub const FORMS: &str = r#"write a rule as in .currency = "CHF", .currency |= ascii_upcase or del(.note)"#;
pub const FUNCTIONS: &str = "the functions after |= are tonumber, tostring, ascii_upcase, ascii_downcase, sub and gsub";
const CONDITIONS: &str = "a rule applies to every selected message, so put the condition in a filter";

pub fn check_tokens(text: &str, tokens: &[Token<&str>]) -> Result<(), FilterError> {
    if count(tokens, &|token| matches!(token, "|" | "," | "-" | "?" | "=" | "|=")) > MAX_OPERATORS {
        let cause = format!("the rule has more than {MAX_OPERATORS} operators");
        return Err(FilterError::new(cause, "split it into several rules"));
    }
    check_block(text, tokens, false)
}

/// `holds_literals` is set for the arguments of `sub` and the items of an array, where a bare word must be text.
fn check_block(text: &str, tokens: &[Token<&str>], holds_literals: bool) -> Result<(), FilterError> {
    for (index, token) in tokens.iter().enumerate() {
        let previous = index.checked_sub(1).map_or("", |index| tokens[index].0);
        let next = tokens.get(index + 1);
        match &token.1 {
            Tok::Sym if token.0 == "-" && next.is_some_and(|next| matches!(next.1, Tok::Num)) => {}
            Tok::Sym => check_symbol(text, token.0)?,
            Tok::Word => check_word(text, token.0, previous, next.map_or("", |next| next.0), holds_literals)?,
            Tok::Fmt => return Err(FilterError::unsupported("a format such as @base64", FUNCTIONS)),
            Tok::Block(inner) => {
                check_block(text, inner, matches!(previous, "sub" | "gsub") || !token.0.starts_with('('))?;
            }
            Tok::Var | Tok::Num | Tok::Str(_) => {}
        }
    }
    Ok(())
}

fn check_symbol(text: &str, symbol: &str) -> Result<(), FilterError> {
    Err(match symbol {
        "=" | "|=" | "|" | "," | ";" | ":" | "?" | ")" | "]" | "}" => return Ok(()),
        ".." => FilterError::unsupported("recursive descent (..)", "write the whole path, as in .items[].sku"),
        _ if symbol.starts_with('.') => return Ok(()),
        "==" => FilterError::new("== is a comparison", "assign with =").with_fix(span(text, symbol), "="),
        "=|" => FilterError::new("=| is not jq", "write |=").with_fix(span(text, symbol), "|="),
        "!=" | "<" | "<=" | ">" | ">=" | "//" | "//=" => {
            FilterError::unsupported(&format!("the operator {symbol}"), CONDITIONS)
        }
        "+" | "-" | "*" | "/" | "%" | "+=" | "-=" | "*=" | "/=" | "%=" => FilterError::unsupported(
            &format!("arithmetic ({symbol})"),
            r#"assign a constant, or add text with sub, as in .id |= sub("^"; "A-")"#,
        ),
        _ => FilterError::unsupported(&format!("the operator {symbol}"), FORMS),
    })
}

fn check_word(text: &str, word: &str, previous: &str, next: &str, holds_literals: bool) -> Result<(), FilterError> {
    let range = span(text, word);
    let lowercase = word.to_lowercase();
    Err(match word {
        _ if next == ":" => return Ok(()),
        "null" | "true" | "false" | "del" => return Ok(()),
        "tonumber" | "tostring" | "ascii_upcase" | "ascii_downcase" | "sub" | "gsub" if previous == "=" => {
            let operator = text[..range.start].rfind('=').expect("= comes before the word");
            FilterError::new(format!("{word} after = would apply to the whole value"), "write |= to change the field")
                .with_fix(operator..operator, "|")
        }
        "tonumber" | "tostring" | "ascii_upcase" | "ascii_downcase" | "sub" | "gsub" => return Ok(()),
        "select" | "if" => FilterError::unsupported(word, CONDITIONS),
        "and" => FilterError::new("and joins conditions", "join changes with |").with_fix(range, "|"),
        "or" | "as" | "def" | "try" | "reduce" | "foreach" | "label" | "break" | "import" | "include" => {
            FilterError::unsupported(&format!("the keyword {word}"), FORMS)
        }
        "map" if next.starts_with('(') => {
            FilterError::unsupported("the function map", "write [] for every item, as in .tags[] |= ascii_upcase")
        }
        _ if matches!(lowercase.as_str(), "null" | "true" | "false") => {
            FilterError::new(format!("{word} is not jq"), format!("write {lowercase}")).with_fix(range, lowercase)
        }
        _ if next.starts_with('(') || JQ_FUNCTIONS.split(' ').any(|name| name == word) && previous == "|=" => {
            FilterError::unsupported(&format!("the function {word}"), FUNCTIONS)
        }
        _ if previous == "|=" => FilterError::new("no known function follows |=", FUNCTIONS),
        _ if (previous == "=" || holds_literals) && !next.starts_with(['.', '[']) => {
            let remedy = "put it in double quotes, and in a shell put single quotes around the whole rule";
            FilterError::new("text has no quotes", remedy).with_fix(range, quote(word))
        }
        _ => FilterError::new("a field has no leading dot", "write it as in .total.currency")
            .with_fix(range, format!(".{word}")),
    })
}
