//! A strict JSON parser. Unlike serde_json, it keeps the text of numbers and duplicate keys, and
//! reports byte positions.

mod compare;

pub use compare::Comparison;

use super::limits::Budget;
use super::{DecodeError, Defect, Format};
use crate::{Number, Text, Value};

/// Most objects fit, so that they are allocated only once.
const INITIAL_FIELDS: usize = 8;

pub fn parse(text: &str) -> Result<Value, DecodeError> {
    let mut parser = Parser::new(text);
    let value = parser.value()?;
    match parser.next_token() {
        None => Ok(value),
        Some(_) => Err(parser.error(Defect::TrailingData)),
    }
}

/// Whether the text was meant to be JSON, so that failing to parse it is an error. A log line such
/// as `[INFO] started` or `[2026-01-01] started` was not.
pub fn is_intended(text: &[u8]) -> bool {
    match text.trim_ascii_start() {
        // The basic header block of a SWIFT message.
        [b'{', b'1', b':', b'A'..=b'Z', ..] => false,
        [b'{', ..] | [b'"', b'{', ..] => true,
        [b'[', rest @ ..] => {
            let rest = rest.trim_ascii_start();
            let first_item = rest.split(|byte| *byte == b',').next().unwrap_or_default();
            matches!(rest.first(), None | Some(b'{' | b'[' | b'"'))
                || str::from_utf8(first_item).is_ok_and(|item| parse(item).is_ok())
        }
        _ => false,
    }
}

/// Locates a byte as an editor does.
pub fn line_and_column(text: &str, position: usize) -> (usize, usize) {
    let before = String::from_utf8_lossy(&text.as_bytes()[..position.min(text.len())]);
    (
        before.matches('\n').count() + 1,
        before
            .chars()
            .rev()
            .take_while(|character| *character != '\n')
            .count()
            + 1,
    )
}

struct Parser<'a> {
    text: &'a str,
    position: usize,
    budget: Budget,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Self {
        Self {
            text,
            position: 0,
            budget: Budget::default(),
        }
    }

    fn value(&mut self) -> Result<Value, DecodeError> {
        match self.next_token() {
            Some(b'"') => self.string().map(Value::String),
            Some(b'{') => self.object(),
            Some(b'[') => self.array(),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b't') => self.literal("true", Value::Bool(true)),
            Some(b'f') => self.literal("false", Value::Bool(false)),
            Some(b'n') => self.literal("null", Value::Null),
            _ => Err(self.error(Defect::Expected("a value"))),
        }
    }

    fn object(&mut self) -> Result<Value, DecodeError> {
        let mut fields = Vec::new();
        self.members(b'}', "a comma or a closing brace", |parser| {
            if parser.next_token() != Some(b'"') {
                return Err(parser.error(Defect::Expected("a field name in double quotes")));
            }
            let name = parser.string()?;
            if !parser.accept(b':') {
                return Err(parser.error(Defect::Expected("a colon")));
            }
            let value = parser.value()?;
            // Reserving for an object with one field would let a chain of them take eight times the
            // memory.
            if fields.is_empty() {
                fields.reserve_exact(if parser.peek() == Some(b',') {
                    INITIAL_FIELDS
                } else {
                    1
                });
            }
            fields.push((name, value));
            Ok(())
        })?;
        Ok(Value::Object(fields.into()))
    }

    fn array(&mut self) -> Result<Value, DecodeError> {
        let mut items = Vec::new();
        self.members(b']', "a comma or a closing bracket", |parser| {
            items.push(parser.value()?);
            Ok(())
        })?;
        Ok(Value::Array(items))
    }

    /// Reads from an opening bracket or brace to the `close` that matches it.
    fn members(
        &mut self,
        close: u8,
        expected: &'static str,
        mut read_member: impl FnMut(&mut Self) -> Result<(), DecodeError>,
    ) -> Result<(), DecodeError> {
        self.budget.enter()?;
        self.position += 1;
        if !self.accept(close) {
            loop {
                self.budget.add_items(1)?;
                read_member(self)?;
                if !self.accept(b',') {
                    break;
                }
            }
            if !self.accept(close) {
                return Err(self.error(Defect::Expected(expected)));
            }
        }
        self.budget.leave();
        Ok(())
    }

    fn string(&mut self) -> Result<Text, DecodeError> {
        self.position += 1;
        let mut unescaped = String::new();
        loop {
            let rest = &self.text[self.position..];
            let plain = &rest[..plain_length(rest.as_bytes())];
            self.position += plain.len();
            match self.peek() {
                Some(b'"') => {
                    self.position += 1;
                    return Ok(if unescaped.is_empty() {
                        plain.into()
                    } else {
                        (unescaped + plain).into()
                    });
                }
                Some(b'\\') => {
                    unescaped.push_str(plain);
                    unescaped.push(self.escape()?);
                }
                _ => return Err(self.error(Defect::Invalid("control character in a string"))),
            }
        }
    }

    fn escape(&mut self) -> Result<char, DecodeError> {
        self.position += 1;
        let c = match self.peek() {
            Some(byte @ (b'"' | b'\\' | b'/')) => char::from(byte),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode_escape(),
            _ => return Err(self.error(Defect::Invalid("escape sequence"))),
        };
        self.position += 1;
        Ok(c)
    }

    /// JSON allows half of a surrogate pair, which is not a character. It becomes U+FFFD.
    fn unicode_escape(&mut self) -> Result<char, DecodeError> {
        let first = self.code_unit()?;
        if (0xd800..0xdc00).contains(&first) && self.text[self.position..].starts_with("\\u") {
            let after_first = self.position;
            self.position += 1;
            if let Some(Ok(c)) = char::decode_utf16([first, self.code_unit()?]).next() {
                return Ok(c);
            }
            self.position = after_first;
        }
        Ok(char::from_u32(first.into()).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    /// Reads `u` and four hex digits.
    fn code_unit(&mut self) -> Result<u16, DecodeError> {
        self.position += 1;
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.peek().and_then(|byte| char::from(byte).to_digit(16));
            unit = unit << 4
                | digit.ok_or_else(|| self.error(Defect::Invalid("escape sequence")))? as u16;
            self.position += 1;
        }
        Ok(unit)
    }

    fn number(&mut self) -> Result<Value, DecodeError> {
        match Number::parse_prefix(&self.text[self.position..]) {
            Ok(number) => {
                self.position += number.as_str().len();
                Ok(Value::Number(number))
            }
            Err(offset) => {
                self.position += offset;
                Err(self.error(Defect::Expected("a digit")))
            }
        }
    }

    fn literal(&mut self, word: &str, value: Value) -> Result<Value, DecodeError> {
        let rest = &self.text[self.position..];
        if rest.starts_with(word) {
            self.position += word.len();
            return Ok(value);
        }
        if word.starts_with(rest) {
            self.position = self.text.len();
        }
        Err(self.error(Defect::Expected("a value")))
    }

    fn accept(&mut self, token: u8) -> bool {
        let is_next = self.next_token() == Some(token);
        self.position += usize::from(is_next);
        is_next
    }

    /// Skips whitespace and returns the next byte without consuming it.
    fn next_token(&mut self) -> Option<u8> {
        while let Some(b' ' | b'\t' | b'\n' | b'\r') = self.peek() {
            self.position += 1;
        }
        self.peek()
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    #[cold]
    fn error(&self, defect: Defect) -> DecodeError {
        let defect = if self.peek().is_none() {
            Defect::EndsEarly
        } else {
            defect
        };
        DecodeError::Malformed {
            format: Format::Json,
            defect,
            position: self.position,
        }
    }
}

/// Counts the bytes before the first quote, backslash or control character. It tests eight bytes at
/// a time.
pub fn plain_length(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // Sets the top bit of the first byte that is less than `bound`. Later bytes may be flagged
    // wrongly.
    let less_than = |word: u64, bound: u64| word.wrapping_sub(ONES * bound) & !word & (ONES * 0x80);
    let equal_to = |word: u64, byte: u8| less_than(word ^ (ONES * u64::from(byte)), 1);
    let (chunks, tail) = bytes.as_chunks::<8>();
    for (index, chunk) in chunks.iter().enumerate() {
        let word = u64::from_le_bytes(*chunk);
        let flags = equal_to(word, b'"') | equal_to(word, b'\\') | less_than(word, 0x20);
        if flags != 0 {
            return index * 8 + flags.trailing_zeros() as usize / 8;
        }
    }
    chunks.len() * 8
        + tail
            .iter()
            .take_while(|byte| !matches!(byte, b'"' | b'\\' | ..b' '))
            .count()
}
