use super::*;

fn error(rule: &str) -> FilterError {
    Edit::parse(&[rule]).expect_err(rule).error
}

#[test]
fn mistakes_are_corrected() {
    let cases = [
        (".c = CHF", r#".c = "CHF""#),
        (".c = 'CHF'", r#".c = "CHF""#),
        (r#"c == "CHF""#, r#".c = "CHF""#),
        (".c = ascii_upcase", ".c |= ascii_upcase"),
        (".a = True and .b = 2", ".a = true | .b = 2"),
        ("del(trace)", "del(.trace)"),
        (".trace-id = 1", r#"."trace-id" = 1"#),
        (r#".a |= sub("\d"; "")"#, r#".a |= sub("\\d"; "")"#),
    ];
    for (rule, suggestion) in cases {
        assert_eq!(error(rule).suggestion(), Some(suggestion), "{rule}");
    }
}

#[test]
fn errors_name_the_cause() {
    let cases = [
        (" ", "empty"),
        (".a", "changes nothing"),
        (".a += 1", "arithmetic"),
        (".a = .b[]", "exactly one"),
        (".a = (.b | tostring)", "neither a constant nor a path"),
        (".a = 1, .b = 2", "comma"),
        (".a |= tostring | ascii_upcase", "not applied to a field"),
        (".a |= floor", "floor"),
        (".a |= 1", "no function"),
        ("(.a[] | select(.b)) = 1", "filter"),
        ("$key = 1", "only the value"),
        (".a = $ENV", "variable"),
        (".a[1:] = 1", "index"),
        ("del(.)", "del needs"),
        (r#".a |= sub("a", "b")"#, "semicolon"),
        (r#".a |= sub("("; "b")"#, "invalid"),
        (r#".a |= sub("a"; "b"; "x")"#, "flag"),
        (r#".a |= sub("(a)"; "$1")"#, "plain text"),
        (r#".a |= sub("(?<x>a)"; "\(.y)")"#, "does not have"),
        (r#".a |= sub("a"; "\(env)")"#, "interpolation"),
    ];
    for (rule, cause) in cases {
        assert!(error(rule).to_string().contains(cause), "{rule}: {}", error(rule));
    }
}

#[test]
fn errors_hide_constants() {
    let error = Edit::parse(&[".a = 1", ".b = secret"]).unwrap_err().redacted();
    assert_eq!(error.rule, 1);
    assert!(!format!("{error} {error:?}").contains("secret"));
}

#[test]
fn rules_are_limited() {
    assert!(Edit::parse(&[".a = 1"; MAX_RULES]).is_ok());
    assert_eq!(Edit::parse(&[".a = 1"; MAX_RULES + 1]).unwrap_err().rule, MAX_RULES);
    for rule in [".a=".repeat(1000) + "1", ".a".repeat(2000) + "=1", format!("del({}.a)", ".a,".repeat(MAX_CHANGES))] {
        error(&rule);
    }
}

#[test]
fn growth_is_limited() {
    let list = format!("[{}0]", "0,".repeat(5000));
    let text = format!(r#"["{}"]"#, "A".repeat(100_000));
    let cases = [
        (".[] = .".to_owned(), &list, Cause::TooLarge),
        ([".[0] = . | .[1] = ."; 40].join("|"), &list, Cause::TooLarge),
        (format!("{0} = 1 | {0} = .", ".a".repeat(100)), &"{}".to_owned(), Cause::TooLarge),
        (format!(r#".[0] |= gsub("A"; "{}")"#, "b".repeat(20)), &text, Cause::TooLarge),
        (format!(r#".[0] |= gsub("A"; "{}")"#, "b".repeat(4000)), &text, Cause::TooLarge),
        (r#".[0] |= gsub("x*A"; "")"#.to_owned(), &text, Cause::TooManyMatches),
    ];
    for (rule, value, cause) in cases {
        assert_eq!(failed(apply(&Decoder::default(), &rule, value.as_bytes())).1, cause, "{rule}");
    }
}
