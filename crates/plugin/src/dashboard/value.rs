//! The value of an open message: decoded, as raw text or as a hex dump. No I/O.

use super::params::Params;
use super::syntax::{self, Code, Line};
use crate::views::{
    payload::{self, Part},
    text,
};
use askama::Template;
use redrive_api::dlq_query::Content;
use redrive_payload::filter::{Path, Root, Step};

/// Longer values are truncated on the page.
pub const MAX_BYTES: usize = 16 * 1024;
const MAX_LINES: usize = 1024;
const HEX_BYTES_PER_LINE: usize = 16;
/// The width of the offset at the start of a hex line, with the gap after it.
const HEX_OFFSET_WIDTH: usize = 10;

/// A way to show a value. It displays as the value of the `as` parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(ascii_case_insensitive)]
pub enum View {
    #[strum(to_string = "Decoded", serialize = "Pretty")]
    Decoded,
    Raw,
    Hex,
}

#[derive(Template)]
#[template(path = "value.html")]
pub struct ValueView {
    view: View,
    /// Each view, with its URL unless the value cannot be decoded.
    views: Vec<(View, Option<String>)>,
    description: String,
    /// Why it cannot be decoded, and what is invisible in it.
    warnings: Vec<String>,
    lines: Vec<Line>,
    /// The named fields that the value does not have.
    missing: Vec<String>,
    /// Says that only the start is shown.
    truncation: Option<String>,
    copy: String,
    /// `None` if the bytes are withheld.
    download: Option<String>,
}

/// What to highlight in a decoded value.
#[derive(Default)]
pub struct Highlights {
    /// Each path with the reason to show.
    pub paths: Vec<(Path, &'static str)>,
    pub texts: Vec<String>,
}

impl View {
    /// Returns the requested view if it is possible, or else the most readable one.
    pub fn choose(requested: &str, part: Part<'_>) -> Self {
        let is_text = part
            .raw
            .is_some_and(|raw| payload::text(&raw.bytes, raw.is_truncated()).is_some());
        match requested.parse() {
            Ok(view @ (Self::Raw | Self::Hex)) if !part.is_masked => view,
            _ if is_decodable(part) => Self::Decoded,
            _ if is_text => Self::Raw,
            _ => Self::Hex,
        }
    }

    /// Formats the whole value as text.
    pub fn to_text(self, part: Part<'_>, raw: &Content) -> String {
        match self {
            Self::Decoded => part.pretty(),
            Self::Raw => String::from_utf8_lossy(&raw.bytes).into(),
            Self::Hex => payload::hex(&raw.bytes),
        }
    }
}

impl ValueView {
    /// Returns `None` if the value is null or unavailable.
    pub fn new(
        part: Part<'_>,
        highlights: &Highlights,
        params: &Params,
        path: &str,
    ) -> Option<Self> {
        let raw = part.raw?;
        let view = View::choose(params.text("as"), part);
        let (mut lines, truncation) = lines(view, part, raw);
        let mut missing = Vec::new();
        if view == View::Decoded {
            highlight(&mut lines, highlights);
        }
        if truncation.is_none() && lines.iter().any(|line| line.steps.is_some()) {
            missing = missing_paths(&lines, highlights);
        }
        let link = |view| {
            (view != View::Decoded || is_decodable(part)).then(|| params.with("as", view).url(path))
        };
        let views = if part.is_masked {
            vec![view]
        } else {
            vec![View::Decoded, View::Raw, View::Hex]
        };
        let this_message = params.only(&["open", "unmask"]);
        let value_path = format!("{path}/value");
        Some(Self {
            view,
            views: views.into_iter().map(|view| (view, link(view))).collect(),
            description: part.description().join(" · "),
            warnings: part.warnings(),
            lines,
            missing,
            truncation,
            copy: this_message.with("text", view).url(&value_path),
            download: (!part.is_masked).then(|| this_message.url(&value_path)),
        })
    }
}

/// Returns whether the operator reported no decoding error.
fn is_decodable(part: Part<'_>) -> bool {
    part.decoded.is_none_or(|decoded| decoded.error.is_none())
}

/// Returns the lines to show, and a sentence if they are not the whole value.
fn lines(view: View, part: Part<'_>, raw: &Content) -> (Vec<Line>, Option<String>) {
    let decoded = if view == View::Decoded {
        part.json()
    } else {
        None
    };
    let string = decoded.zip(part.string()).map(|(json, string)| {
        // The length of truncated text is unknown, but it is close to the number of its bytes.
        let size = if json.is_truncated() {
            raw.size.max(string.len() + 1)
        } else {
            string.len()
        };
        Content {
            bytes: string.into_bytes(),
            size,
        }
    });

    let whole = string.as_ref().or(decoded).unwrap_or(raw);
    let start = Content::excerpt(&whole.bytes, MAX_BYTES).bytes;
    let is_cut = start.len() < whole.size;
    let defect = part.decoded.and_then(|decoded| decoded.error_position);
    let defect = defect.filter(|position| *position < start.len() || !is_cut);
    let mut lines = match view {
        View::Decoded if string.is_some() => text_lines(&start, None),
        View::Decoded if decoded.is_some() => {
            syntax::json_lines(&String::from_utf8_lossy(&start), MAX_LINES + 1)
        }
        View::Decoded => text_lines(payload::pretty(&start).as_bytes(), None),
        View::Raw => text_lines(&start, defect),
        View::Hex => hex_lines(&start, defect),
    };

    let [max_lines, shown, size] =
        [MAX_LINES, start.len(), whole.size].map(|count| text::number(count as i64));
    if lines.len() > MAX_LINES {
        lines.truncate(MAX_LINES);
        return (lines, Some(format!("The first {max_lines} lines.")));
    }
    // The last field may be incomplete, so it must not become a filter.
    if is_cut && let Some(last) = lines.last_mut() {
        last.steps = None;
    }
    (
        lines,
        is_cut.then(|| format!("The first {shown} of {size} bytes.")),
    )
}

fn text_lines(bytes: &[u8], defect: Option<usize>) -> Vec<Line> {
    let mut start = 0;
    let mut lines = Vec::new();
    for bytes in bytes.split(|byte| *byte == b'\n').take(MAX_LINES + 1) {
        let position = defect
            .and_then(|defect| defect.checked_sub(start))
            .filter(|position| *position <= bytes.len());
        let (before, rest) = bytes.split_at(position.unwrap_or(bytes.len()));
        // A browser would turn a carriage return into a line break.
        let [before, rest] =
            [before, rest].map(|bytes| String::from_utf8_lossy(bytes).replace('\r', "␍"));
        lines.push(if position.is_some() {
            with_defect(&before, &rest, 1)
        } else {
            plain_line(&before)
        });
        start += bytes.len() + 1;
    }
    lines
}

fn hex_lines(bytes: &[u8], defect: Option<usize>) -> Vec<Line> {
    // A value that ends early fails after its last byte.
    let defect = defect.map(|position| position.min(bytes.len().saturating_sub(1)));
    let line = |(index, line): (usize, &str)| match defect {
        Some(position) if position / HEX_BYTES_PER_LINE == index => {
            let (before, rest) =
                line.split_at(HEX_OFFSET_WIDTH + position % HEX_BYTES_PER_LINE * 3);
            with_defect(before, rest, 2)
        }
        _ => plain_line(line),
    };
    payload::hex(bytes).lines().enumerate().map(line).collect()
}

fn plain_line(text: &str) -> Line {
    Line {
        code: Code::plain(text),
        ..Line::default()
    }
}

/// Marks the first `chars` characters of `rest`.
fn with_defect(before: &str, rest: &str, chars: usize) -> Line {
    let (marked, after) = rest.split_at(
        rest.char_indices()
            .nth(chars)
            .map_or(rest.len(), |(index, _)| index),
    );
    let mut line = plain_line(before);
    line.code.push("defect", marked);
    line.code.push("", after);
    Line {
        highlight: Some("Decoding fails here"),
        ..line
    }
}

fn highlight(lines: &mut [Line], highlights: &Highlights) {
    let squeeze = |text: &str| text.to_lowercase().replace(char::is_whitespace, "");
    let texts: Vec<_> = highlights
        .texts
        .iter()
        .map(|text| squeeze(text))
        .filter(|text| !text.is_empty())
        .collect();

    for line in lines {
        let named = highlights
            .paths
            .iter()
            .find(|(path, _)| line.is_at(path))
            .map(|(_, reason)| *reason);
        let own_text = squeeze(&line.code.text());
        let is_match = texts.iter().any(|text| own_text.contains(text));
        line.highlight = match named {
            None if is_match => Some("Matches the search"),
            reason => reason,
        };
    }
}

fn missing_paths(lines: &[Line], highlights: &Highlights) -> Vec<String> {
    // Lines do not know their position from the end of an array.
    let is_locatable = |path: &&Path| {
        path.root == Root::Value
            && !path.steps.is_empty()
            && !path
                .steps
                .iter()
                .any(|step| matches!(step, Step::Index(..0)))
    };
    let paths = highlights
        .paths
        .iter()
        .map(|(path, _)| path)
        .filter(is_locatable);
    let mut missing: Vec<_> = paths
        .filter(|path| !lines.iter().any(|line| line.is_at(path)))
        .map(Path::to_string)
        .collect();
    missing.sort();
    missing.dedup();
    missing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use redrive_api::dlq_query::{Decoded, Message};
    use redrive_payload::Filter;
    use serde_json::json;

    fn message(raw: &[u8], decoded: Result<&str, usize>) -> Message {
        let content = |bytes| Content::excerpt(bytes, usize::MAX);
        let decoded = Decoded {
            format: "JSON".into(),
            json: decoded.ok().map(|json| content(json.as_bytes())),
            error: decoded.err().map(|_| "malformed".into()),
            error_position: decoded.err(),
            ..Decoded::default()
        };
        fixtures::message(json!({"value": content(raw), "decodedValue": decoded})).message
    }

    fn show(message: &Message, query: &str, highlights: &Highlights) -> ValueView {
        ValueView::new(Part::value(message), highlights, &Params::parse(query), "/")
            .expect("a value")
    }

    fn highlighted(view: &ValueView) -> Vec<String> {
        let lines = view.lines.iter().filter(|line| line.highlight.is_some());
        lines
            .map(|line| line.code.render().expect("HTML"))
            .collect()
    }

    #[test]
    fn named_fields_are_highlighted_or_reported_as_missing() {
        let filter = Filter::parse(".items[].qty > 1 and .iban == null").expect("a filter");
        let paths = filter
            .paths()
            .iter()
            .map(|path| (path.clone(), "Named"))
            .collect();
        let order = message(b"\0", Ok(r#"{"qty":1,"items":[{"qty":2.50}]}"#));
        let view = show(
            &order,
            "as=Pretty",
            &Highlights {
                paths,
                texts: Vec::new(),
            },
        );
        assert!(matches!(&highlighted(&view)[..], [line] if line.contains(">2.50<")));
        assert_eq!(view.missing, [".iban"]);
    }

    #[test]
    fn undecodable_value_marks_the_byte() {
        let broken = message(b"[1,\n2;]", Err(5));
        let raw = show(&broken, "as=Pretty", &Highlights::default());
        assert_eq!(
            (raw.view, highlighted(&raw)),
            (
                View::Raw,
                vec![r#"2<span class="defect">;</span>]"#.to_owned()]
            )
        );
        assert!(highlighted(&show(&broken, "as=Hex", &Highlights::default()))[0].contains(">3b<"));
        let binary = message(b"\0\xff", Err(2));
        assert!(highlighted(&show(&binary, "", &Highlights::default()))[0].contains(">ff<"));
    }

    #[test]
    fn long_value_says_that_it_is_cut() {
        let json = format!("[{}0]", "0,".repeat(5000));
        let view = show(
            &message(json.as_bytes(), Ok(&json)),
            "",
            &Highlights::default(),
        );
        assert!(view.lines.len() == MAX_LINES && view.truncation.is_some());
    }
}
