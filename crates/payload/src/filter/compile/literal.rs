//! Evaluates the terms that are constant JSON.

use crate::filter::syntax::Term;
use crate::{FilterError, Value};
use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::BinaryOp;

pub(crate) fn literal(term: &Term<'_>) -> Result<Value, FilterError> {
    let mut json = String::new();
    write_json(term, &mut json)?;
    Value::parse_json(&json).map_err(|_| {
        FilterError::new(
            "a constant is not valid JSON",
            "write a number without leading zeros, or quote it",
        )
    })
}

fn write_json(term: &Term<'_>, json: &mut String) -> Result<(), FilterError> {
    let not_constant = || {
        FilterError::new(
            "a constant is needed",
            r#"write a number, or text in double quotes"#,
        )
    };
    match term {
        Term::Num(digits) => json.push_str(digits),
        Term::Call(name @ ("null" | "true" | "false"), arguments) if arguments.is_empty() => {
            json.push_str(name)
        }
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
            items
                .iter()
                .try_for_each(|items| write_items(items, json))?;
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
    let Term::BinOp(left, BinaryOp::Comma, right) = items else {
        return write_json(items, json);
    };
    write_items(left, json)?;
    json.push(',');
    write_items(right, json)
}
