//! Finds the root exception of a dead letter. The one in its headers is usually a framework's
//! wrapper. Pure.

use memchr::memmem::FinderRev;
use regex::bytes::Regex;
use std::sync::LazyLock;

/// Suppressed exceptions are indented, so this finds only the main chain of a Java stack trace.
const CAUSED_BY: &str = "\nCaused by: ";
const MAX_CLASS_BYTES: usize = 200;

static LAST_CAUSE: LazyLock<FinderRev<'static>> = LazyLock::new(|| FinderRev::new(CAUSED_BY));
static LAST_TRACEBACK: LazyLock<FinderRev<'static>> =
    LazyLock::new(|| FinderRev::new("Traceback (most recent call last):"));

/// The start of a line that cannot quote a payload: a class, or a frame of Java, .NET, Node or
/// Python.
static CLASS_OR_FRAME: LazyLock<Regex> = LazyLock::new(|| {
    let patterns = [
        r"^(?<class>\s*(Caused by: |Suppressed: )?([A-Za-z_][\w$]*\.)*([A-Z][\w$]*)?(Exception|Error))(:|\s*$)",
        r"^\s+at [\w$/@<>`+|\[\]-]+(\.[\w$/@<>`+|\[\]-]+)+ ?\([^()]*\)",
        r"^\s+\.\.\. \d+ (more|common frames omitted)",
        r#"^\s+File "[^"]+", line \d+, in [\w<>]+"#,
    ];
    Regex::new(&format!("(?-u){}", patterns.join("|"))).expect("the patterns are valid")
});

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Exception<'r> {
    /// Empty unless it looks like a class name, because it appears in statuses.
    pub class: &'r str,
    pub message: Option<&'r [u8]>,
    pub trace: Option<&'r [u8]>,
}

impl<'r> Exception<'r> {
    /// Prefers the last cause in the trace to the `class` and `message` headers.
    pub fn new(
        class: Option<&'r [u8]>,
        message: Option<&'r [u8]>,
        trace: Option<&'r [u8]>,
    ) -> Self {
        if let Some((class, cause_message)) = trace.and_then(last_cause) {
            return Self {
                class,
                message: cause_message.or(message),
                trace,
            };
        }
        let class = class.and_then(leading_class_name);
        // Some applications put the whole traceback where a message is expected.
        if let Some((raised, text)) = message.and_then(python_exception) {
            return Self {
                class: class.unwrap_or(raised),
                message: text,
                trace: trace.or(message),
            };
        }
        let (raised, text) = trace.and_then(python_exception).unwrap_or_default();
        Self {
            class: class.unwrap_or(raised),
            message: message.or(text),
            trace,
        }
    }
}

/// Returns the lines of a trace without the text of its exceptions.
pub fn classes_and_frames(trace: &[u8]) -> impl Iterator<Item = &[u8]> {
    trace.split(|byte| *byte == b'\n').filter_map(|line| {
        let found = CLASS_OR_FRAME.captures(line)?;
        Some(found.name("class").or(found.get(0))?.as_bytes())
    })
}

/// Splits `Caused by: CLASS: MESSAGE`. The message ends at the first stack frame, and may span
/// lines.
fn last_cause(trace: &[u8]) -> Option<(&str, Option<&[u8]>)> {
    let cause = &trace[LAST_CAUSE.rfind(trace)? + CAUSED_BY.len()..];
    let cause =
        cause[..memchr::memmem::find(cause, b"\n\t").unwrap_or(cause.len())].trim_ascii_end();
    class_and_message(cause).filter(|(class, _)| class.contains('.'))
}

/// Returns what follows the frames of the last traceback, which are indented.
fn python_exception(trace: &[u8]) -> Option<(&str, Option<&[u8]>)> {
    let frames = &trace[LAST_TRACEBACK.rfind(trace)?..];
    let end = frames
        .array_windows()
        .position(|&[byte, next]| byte == b'\n' && !next.is_ascii_whitespace())?;
    let last = frames[end..].trim_ascii();
    Some(class_and_message(last).unwrap_or(("", Some(last))))
}

fn class_and_message(text: &[u8]) -> Option<(&str, Option<&[u8]>)> {
    match memchr::memchr(b':', text) {
        Some(colon) => Some((
            class_name(&text[..colon])?,
            Some(text[colon + 1..].trim_ascii_start()),
        )),
        None => Some((class_name(text)?, None)),
    }
}

/// Some applications write `CLASS: MESSAGE` where only the class is expected.
fn leading_class_name(text: &[u8]) -> Option<&str> {
    match memchr::memmem::find(text, b": ") {
        Some(end) => class_name(&text[..end]).filter(|name| name.contains('.')),
        None => class_name(text),
    }
}

pub fn class_name(text: &[u8]) -> Option<&str> {
    let is_legal = |byte: &u8| byte.is_ascii_alphanumeric() || b"._$:+`".contains(byte);
    let is_class = text.len() <= MAX_CLASS_BYTES
        && text.first()?.is_ascii_alphabetic()
        && text.iter().all(is_legal);
    if is_class {
        str::from_utf8(text).ok()
    } else {
        None
    }
}

/// Tells `SocketTimeout` and `shop.Declined` from the words of a message, such as `Timeout` and
/// `ECONNRESET`.
pub fn looks_like_class(text: &str) -> bool {
    class_name(text.as_bytes()).is_some_and(|name| {
        name[1..].contains(char::is_uppercase) && name.contains(char::is_lowercase)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn python_traceback_gives_its_last_exception() {
        let traceback = |last: &str| {
            format!(
                "Traceback (most recent call last):\r\n  File \"a.py\", line 1, in f\r\n    \
                 f()\r\n{last}\r\n"
            )
        };
        let chained = traceback("KeyError: 'iban'")
            + "\nDuring handling:\n\n"
            + &traceback("shop.Invalid: 1 error\niban: missing");
        for (trace, class, message) in [
            (chained, "shop.Invalid", Some("1 error\niban: missing")),
            (traceback("AssertionError"), "AssertionError", None),
        ] {
            let trace = Some(trace.as_bytes());
            for exception in [
                Exception::new(None, None, trace),
                Exception::new(None, trace, None),
            ] {
                assert_eq!(
                    (exception.class, exception.message),
                    (class, message.map(str::as_bytes))
                );
            }
        }
    }

    fn root(class: &'static str, trace: &'static str) -> (&'static str, &'static str) {
        let exception = Exception::new(
            Some(class.as_bytes()),
            Some(b"outer"),
            Some(trace.as_bytes()),
        );
        (
            exception.class,
            str::from_utf8(exception.message.unwrap()).unwrap(),
        )
    }

    #[test]
    fn last_cause_of_the_main_chain_wins() {
        let trace = "a.Wrapper: x\n\tat f\nCaused by: a.Middle\n\tat g\nCaused by: a.Root$Inner: \
                     no iban: 7\n at [line 1]\r\n\tat h\n\tSuppressed: a.B\n\tCaused by: a.Hidden";
        assert_eq!(
            root("a.Wrapper", trace),
            ("a.Root$Inner", "no iban: 7\n at [line 1]")
        );
        assert_eq!(
            root("a.Wrapper", "a.Wrapper\nCaused by: a.Root\n\t... 3 more"),
            ("a.Root", "outer")
        );
        assert_eq!(root("a.Only", "a.Only: outer\n\tat f"), ("a.Only", "outer"));
    }

    #[test]
    fn only_a_class_name_is_public() {
        assert_eq!(
            root("a.Only", "a.Only: bad\nCaused by: Jane Doe: x").0,
            "a.Only"
        );
        assert_eq!(root("a.Only: password=1", "").0, "a.Only");
        for text in [
            "",
            "Jane: 1",
            "iban is null",
            "4111111111111111",
            "{\"id\":1}",
        ] {
            assert_eq!(root(text, "").0, "");
        }
    }

    #[test]
    fn masked_trace_has_only_classes_and_frames() {
        let trace = "org.x.FailedException: card 4111\n\tat \
                     org.x.Listener.on(Listener.java:12)\nCaused by: \
                     java.lang.IllegalStateException: for\njane.Doe\n  at home (Zurich)\n\t... 3 \
                     more\n  File \"app.py\", line 7, in pay\n    pay('4111')\nValueError: 4111";
        let lines = Vec::from_iter(classes_and_frames(trace.as_bytes())).join(&b'|');
        assert_eq!(
            String::from_utf8_lossy(&lines),
            "org.x.FailedException|\tat org.x.Listener.on(Listener.java:12)|Caused by: \
             java.lang.IllegalStateException|\t... 3 more|  File \"app.py\", line 7, in \
             pay|ValueError"
        );
    }
}
