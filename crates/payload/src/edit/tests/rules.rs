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
        (".a = 1, .b = 2", "comma"),
        (".a |= tostring | ascii_upcase", "not applied to a field"),
        ("select(.b) | .a = 1", "filter"),
        (".a[] | select(.b) | .c = 1", "replace the whole message"),
        (r#".a = .b // "x""#, "parentheses"),
        (r#"{"a": 1}"#, "changes nothing"),
        ("$key = 1", "only the value"),
        (".a = $ENV", "variable"),
        (".a[1:] = 1", "index"),
        ("del(.)", "del needs"),
        (r#".a |= sub("a", "b")"#, "semicolon"),
        (r#".a |= sub("("; "b")"#, "invalid"),
        (r#".a |= sub("a"; "b"; "x")"#, "flag"),
        (r#".a |= sub("(a)"; "$1")"#, "plain text"),
        (r#".a |= sub("(?<x>a)"; "\(.y)")"#, "does not have"),
        (r#".a |= sub("a"; "\(1)")"#, "interpolation"),
    ];
    for (rule, cause) in cases {
        assert!(
            error(rule).to_string().contains(cause),
            "{rule}: {}",
            error(rule)
        );
    }
}

#[test]
fn errors_hide_constants() {
    let error = Edit::parse(&[".a = 1", ".b = secret"])
        .unwrap_err()
        .redacted();
    assert_eq!(error.rule, 1);
    assert!(!format!("{error} {error:?}").contains("secret"));
}

#[test]
fn rules_are_limited() {
    assert!(Edit::parse(&[".a = 1"; MAX_RULES]).is_ok());
    assert_eq!(
        Edit::parse(&[".a = 1"; MAX_RULES + 1]).unwrap_err().rule,
        MAX_RULES
    );
    for rule in [
        ".a=".repeat(1000) + "1",
        ".a".repeat(2000) + "=1",
        format!("del({}.a)", ".a,".repeat(MAX_CHANGES)),
    ] {
        error(&rule);
    }
}

#[test]
fn growth_is_limited() {
    let list = format!("[{}0]", "0,".repeat(5000));
    let text = format!(r#"["{}"]"#, "A".repeat(100_000));
    let cases = [
        (".[] = .".to_owned(), &list, Cause::TooLarge),
        (
            [".[0] = . | .[1] = ."; 40].join("|"),
            &list,
            Cause::TooLarge,
        ),
        (
            format!("{0} = 1 | {0} = .", ".a".repeat(100)),
            &"{}".to_owned(),
            Cause::TooLarge,
        ),
        (
            format!(r#".[0] |= gsub("A"; "{}")"#, "b".repeat(20)),
            &text,
            Cause::TooLarge,
        ),
        (
            format!(r#".[0] |= gsub("A"; "{}")"#, "b".repeat(4000)),
            &text,
            Cause::TooLarge,
        ),
        (
            r#".[0] |= gsub("x*A"; "")"#.to_owned(),
            &text,
            Cause::Expression(crate::EvalError::SlowPattern),
        ),
    ];
    for (rule, value, cause) in cases {
        assert_eq!(
            failed(apply(&Decoder::default(), &rule, value.as_bytes())).1,
            cause,
            "{rule}"
        );
    }
}

#[test]
fn everyday_repairs_keep_the_other_bytes() {
    let order = r#"{ "items": [{"qty":0}, {"qty":7, "p":1.10}], "amount":19.90, "id":"A-7" }"#;
    for (rule, old, new) in [
        (
            "(.items[] | select(.qty == 0) | .qty) = 1",
            r#""qty":0"#,
            r#""qty":1"#,
        ),
        (
            ".items |= map(if .qty == 0 then .qty = 1 else . end)",
            r#""qty":0"#,
            r#""qty":1"#,
        ),
        ("del(.items[] | select(.qty == 0))", r#"{"qty":0}, "#, ""),
        (".amount *= 100", "19.90", "1990"),
        (".amount = (.amount | tostring)", "19.90", r#""19.90""#),
        (r#".id |= ltrimstr("A-")"#, "A-7", "7"),
        (
            r#"if .amount > 1 then .id = "\(.id)/\(.items | length)" end"#,
            "A-7",
            "A-7/2",
        ),
        (r#". + {id: .id[2:]}"#, "A-7", "7"),
    ] {
        let edited = changed(apply(&Decoder::default(), rule, order.as_bytes())).bytes;
        assert_eq!(
            String::from_utf8(edited).unwrap(),
            order.replace(old, new),
            "{rule}"
        );
    }
}

#[test]
fn mistyped_paths_are_found() {
    let typos = |rule: &str| {
        let (edit, decoder) = (Edit::parse(&[rule]).unwrap(), Decoder::default());
        let message = message(
            &decoder,
            br#"{"amount": 5, "currency": "CHF", "IBAN": "x"}"#,
        );
        let mut check = TypoCheck::new(&edit);
        check.observe(&message, &edit.apply(&message));
        Vec::from_iter(
            check
                .typos()
                .into_iter()
                .map(|typo| (typo.effect, typo.nearest.unwrap_or_default())),
        )
    };
    assert_eq!(
        typos(".amount = .amuont"),
        [(TypoEffect::Erases, ".amount".into())]
    );
    assert_eq!(
        typos(". + {amount: .amuont}"),
        [(TypoEffect::Erases, ".amount".into())]
    );
    assert_eq!(
        typos(".amount = .amuont + 1"),
        [(TypoEffect::ReadsNull, ".amount".into())]
    );
    assert_eq!(
        typos(r#".curency = "EUR""#),
        [(TypoEffect::AddsField, ".currency".into())]
    );
    for rule in [
        ".iban = .IBAN | del(.IBAN)",
        ".note = 1",
        ".note //= 1",
        ".tmp = 1 | .amount = .tmp",
        ".amount = null",
    ] {
        assert_eq!(typos(rule), [], "{rule}");
    }
}

#[test]
fn every_change_in_a_long_text_is_listed() {
    let text = |marks: [&str; 3]| {
        marks
            .map(|mark| format!("{} {mark} ", "word ".repeat(80)))
            .concat()
    };
    let changes = diff_text(
        ".",
        &text(["a", "b", "c"]),
        &text(["X", "Y", "Z"]),
        DiffLimits::BRIEF,
    )
    .changes;
    let marks = changes.iter().map(|change| {
        change
            .after
            .clone()
            .unwrap()
            .replace(|c: char| !c.is_uppercase(), "")
    });
    assert_eq!(Vec::from_iter(marks), ["X", "Y", "Z"]);
}

#[test]
fn headers_name_compression_and_other_formats() {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    std::io::Write::write_all(&mut gzip, br#"{"a":1}"#).unwrap();
    let gzip = gzip.finish().unwrap();
    let with = |value, name: &'static str, text: &'static str| {
        DecodedMessage::new(
            None,
            Some(value),
            [(name.as_bytes(), Some(text.as_bytes()))],
        )
    };
    let rule = Edit::parse(&[r#". |= sub("a"; "b")"#]).unwrap();

    let packed = with(&gzip[..], "Content-Encoding", "gzip");
    assert_eq!(
        packed.value().value.as_ref().unwrap().to_json(),
        r#"{"a":1}"#
    );
    assert_eq!(failed(rule.apply(&packed)).1, Cause::Compressed);
    assert!(with(&gzip[..12], "content-encoding", "gzip").is_malformed());

    let cbor = with(b"\xa1aacabc", "content-type", "application/cbor");
    assert!(!cbor.is_malformed());
    assert_eq!(
        failed(rule.apply(&cbor)).1,
        Cause::Undecodable(crate::DecodeError::Unsupported("CBOR"))
    );
    assert_eq!(
        with(b"{1:F01BANKBEBBAXXX}{2:I103}", "a", "b")
            .value()
            .format,
        Format::Text
    );
}
