use super::*;
use crate::Value;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

const ORDER: &str = r#"{"id":9007199254740993,"total":{"amount":12.50,"currency":"CHF"},"payment":{"iban":null},
    "items":[{"sku":"a","qty":1},{"sku":"b","qty":200}],"trace-id":"t"}"#;

fn message(value: &str) -> DecodedMessage<'_> {
    let headers = [
        (&b"tenant"[..], Some(&b"acme"[..])),
        (&b"id"[..], Some(&b"\0\x01"[..])),
    ];
    DecodedMessage::new(Some(b"cust-3"), Some(value.as_bytes()), headers)
}

fn filter(text: &str) -> Filter {
    Filter::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn texts<T: ToString>(items: impl IntoIterator<Item = T>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}

#[test]
fn negating_a_condition_on_items_is_noticed() {
    for (text, expected) in [
        (r#"(.id > 0 and .items[].sku == "a") | not"#, true),
        (r#".id > 0 and ((.items[].sku | test("a")) | not)"#, true),
        (r#"(.items[].sku | test("a") | not)"#, false),
        (".items[] | (.qty > 1 | not)", false),
        ("(.id > 0) | not", false),
    ] {
        assert_eq!(filter(text).negates_items(), expected, "{text}");
    }
}

#[test]
fn column_list_is_corrected_as_a_whole() {
    assert_eq!(
        Column::parse_list("id,.a, cur")
            .expect_err("no dots")
            .suggestion(),
        Some(".id,.a,.cur")
    );
}

#[test]
fn filters_read_the_value_and_the_variables() {
    for (text, expected) in [
        (
            r#".total.currency == "CHF" and .payment.iban == null"#,
            true,
        ),
        (".items[].qty > 100", true),
        (r#".items[] | .sku == "a" and .qty > 100"#, false),
        (".id == 9007199254740993", true),
        (".id == 9007199254740992", false),
        (".total.amount == 12.5", true),
        (r#"."trace-id" == "t""#, true),
        (r#"$key | test("^CUST-\\d$"; "i")"#, true),
        (
            r#"$headers.tenant != "test" and $headers.id == "0x0001""#,
            true,
        ),
        ("$size > 100 and $schemaId == null", true),
        ("$malformed", false),
        (".payment.iban", false),
    ] {
        assert_eq!(filter(text).matches(&message(ORDER)), expected, "{text}");
    }
}

#[test]
fn undecodable_value_matches_only_what_does_not_depend_on_it() {
    for (text, expected) in [
        (".iban == null", Outcome::Undecodable),
        (".iban != null", Outcome::Undecodable),
        (r#"has("iban") | not"#, Outcome::Undecodable),
        (".iban == null and $malformed", Outcome::Undecodable),
        ("$malformed", Outcome::Match),
        ("$malformed or .iban == null", Outcome::Match),
        (".iban == null or $malformed", Outcome::Match),
        (r#"$key == "cust-3""#, Outcome::Match),
        (r#".iban == null and $key == "other""#, Outcome::NoMatch),
    ] {
        assert_eq!(
            filter(text).evaluate(&message(r#"{"iban": nu"#)),
            expected,
            "{text}"
        );
    }
}

#[test]
fn errors_name_types_only() {
    let Outcome::Error(error) = filter(".total.currency.code == 1").evaluate(&message(ORDER))
    else {
        panic!()
    };
    assert_eq!(
        error.to_string(),
        "a field name cannot be applied to a string"
    );
    assert_eq!(
        filter(".total.currency.code? == 1").evaluate(&message(ORDER)),
        Outcome::NoMatch
    );
}

#[test]
fn only_pairwise_comparisons_run_out_of_steps() {
    let numbers = format!("[{}]", ["1"; 5000].join(","));
    let linear = [".[] == 1"; 10].join(" and ") + " and .[] == 2";
    assert_eq!(
        filter(&linear).evaluate(&message(&numbers)),
        Outcome::NoMatch
    );
    assert_eq!(
        filter(".[] != .[]").evaluate(&message(&numbers)),
        Outcome::Error(EvalError::TooManySteps)
    );
}

#[test]
fn typical_mistakes_get_a_correction() {
    for (typed, suggestion) in [
        (".a = 1", ".a == 1"),
        (".a == 'CHF'", r#".a == "CHF""#),
        (".a == “Zürich”", r#".a == "Zürich""#),
        ("'.a == 1'", ".a == 1"),
        ("total.currency = CHF", r#".total.currency == "CHF""#),
        (".id == cust-3", r#".id == "cust-3""#),
        (".a==1&&.b<>2||.c", ".a==1 and .b!=2 or .c"),
        (".a == None AND .b === True", ".a == null and .b == true"),
        (
            "$headers.x-trace-id == null",
            r#"$headers."x-trace-id" == null"#,
        ),
        (".größe > .5", r#"."größe" > 0.5"#),
        (
            "$.items[*].qty > .items.0.qty",
            ".items[].qty > .items[0].qty",
        ),
        (r#".a | test("\d")"#, r#".a | test("\\d")"#),
        (".a | startswith(CH)", r#".a | startswith("CH")"#),
        (".items[] | qty > 1", ".items[] | .qty > 1"),
        (
            "$header.a == null or $schemaid == 1",
            "$headers.a == null or $schemaId == 1",
        ),
        (".a\u{a0}== 1", ".a == 1"),
    ] {
        let error = Filter::parse(typed).expect_err(typed);
        assert_eq!(error.suggestion(), Some(suggestion), "{typed}: {error}");
    }
}

#[test]
fn everything_else_is_refused_by_name() {
    for (typed, named) in [
        ("", "single quotes"),
        ("env.HOME == null", "function env"),
        ("$ENV.HOME", "variable $ENV"),
        ("last(repeat(1))", "function repeat"),
        ("def f: f; f", "keyword def"),
        ("if .a then 1 else 2 end", "always true"),
        (".a // 1", "with a default"),
        (".a |= 1", "|="),
        (".a, .b", "commas"),
        (".a | @sh", "format"),
        (".a * 2 % 3 == 1", "parentheses"),
        (".a < now", "change with time"),
        (".a | test(.b)", "constant"),
        (r#".a | test("(?=a)")"#, "look-around"),
        (r#".a | test("\\w{999}")"#, "too large"),
        (r#".a in ["x"]"#, "in is not supported"),
        (r#".a contains "x""#, "operator is missing"),
        (r#".a.startswith("x")"#, "operator is missing"),
        ("not .a", "put not after"),
        ("1 < .a < 5", "chained"),
        (".a == 007", "leading zeros"),
        ("(.a == 1", "closing parenthesis"),
        (".a ==", "ends early"),
        (".a == 1 2", "character 9"),
    ] {
        let error = Filter::parse(typed).expect_err(typed).to_string();
        assert!(error.contains(named), "{typed}: {error}");
    }
}

#[test]
fn conditions_that_cannot_depend_on_the_message_are_refused() {
    for typed in [
        r#".currency == "CHF" or "EUR""#,
        r#""currency" != "CHF""#,
        r#"type != "refund""#,
        ".items | length",
        "$headers.retries > 3",
        r#".a == 1 and .b | test("x")"#,
        "true",
        ".items | map(.qty == 0)",
        "[.items[] | select(.qty == 0)]",
        ".a + 1",
        ".a | ascii_downcase",
        r#".a > 1 and .c | IN("x")"#,
    ] {
        assert!(Filter::parse(typed).is_err(), "{typed}");
    }
}

#[test]
fn redacted_errors_quote_no_constants() {
    for typed in [
        ".a = 'Meier'",
        ".a == Meier",
        "Meier",
        r#".a | test("Meier(")"#,
        r#".a "Meier""#,
        ".Meier-1",
    ] {
        let error = Filter::parse(typed)
            .expect_err(typed)
            .redacted()
            .to_string();
        assert!(!error.contains("Meier"), "{error}");
    }
}

#[test]
fn nesting_and_length_are_bounded() {
    for typed in [
        "(".repeat(4000),
        "-".repeat(4000),
        ".|".repeat(2000),
        "try ".repeat(1000),
        ".a".repeat(3000),
    ] {
        assert!(Filter::parse(&typed).is_err());
    }
    for longest in [
        ".|".repeat(200) + ".id",
        ".a or ".repeat(200) + ".id",
        ".a".repeat(2000) + " == null",
    ] {
        assert!(filter(&longest).matches(&message(ORDER)));
    }
}

#[test]
fn every_construct_fits_the_stack() {
    let operators = [
        ".a+".repeat(167),
        ".a//".repeat(167),
        "(.a|.a)+".repeat(83),
        format!("{{{}a:.}}|", "a:.,".repeat(166)),
    ];
    let constructs = [
        "try ".repeat(32),
        ". as $a|".repeat(32),
        format!(r#""{}"|"#, r"\(1)".repeat(32)),
        format!("$schemaId{}|", "[$size]".repeat(32)),
    ];
    for operators in &operators {
        for constructs in &constructs {
            let text = format!("{constructs}{operators}$size").replace(".a", "$schemaId.a");
            assert_eq!(
                Column::parse(&text)
                    .expect(&text)
                    .values(&message(ORDER))
                    .unwrap()
                    .len(),
                1,
                "{text}"
            );
        }
    }
}

#[test]
fn what_an_expression_builds_is_bounded() {
    let numbers = format!("[{}]", ["1"; 5000].join(","));
    for text in [
        "[.[] as $x | .]",
        r#"reduce .[] as $x ("a"; . + .)"#,
        "reduce .[] as $x (.; [.])",
        ". as $a | join($a | tojson)",
    ] {
        let outcome = filter(&format!("({text})? == 1")).evaluate(&message(&numbers));
        assert_eq!(outcome, Outcome::Error(EvalError::TooLarge), "{text}");
    }
}

#[test]
fn arithmetic_and_times_are_exact() {
    for (text, expected) in [
        (".id + 2", "9007199254740995"),
        (".total.amount * 100", "1250"),
        (".total.amount - 12.4 + 0.2", "0.3"),
        (".total.amount / 1000", "0.0125"),
        (".total.amount / 3", "4.166666666666667"),
        ("-.total.amount | [floor, ceil, round]", "[-13,-12,-13]"),
        (".id * .id * .id", ""),
        (
            r#". | "2026-01-01T01:00:00.5+01:00" | fromdateiso8601"#,
            "1767225600.5",
        ),
    ] {
        let values = Column::parse(text)
            .expect(text)
            .values(&message(ORDER))
            .unwrap();
        assert_eq!(
            texts(values.iter().map(Value::to_json)).concat(),
            expected,
            "{text}"
        );
    }
}

#[test]
fn comparisons_that_ignore_the_value_get_a_caution() {
    let value = r#"{"ts":"2026-01-01T01:00:00+02:00","state":"OPEN","id":4711,"none":null}"#;
    for (text, expected) in [
        (
            ".ts > 1790000000000",
            "Compare (.ts | fromdateiso8601) with seconds",
        ),
        (".state != 1", "an enum's name"),
        (r#".id == "4711""#, "a number without quotes"),
        (r#".ts > "2026-01-01T00:00:00Z""#, "another zone"),
        (
            r#".ts > "2025-01-01T00:00:00Z" and .id > 1 and .none != 1"#,
            "",
        ),
    ] {
        let mut comparisons = Comparisons::new(&[filter(text)]);
        comparisons.observe(&message(value));
        let cautions = comparisons.cautions().concat();
        assert!(
            cautions.contains(expected) && cautions.is_empty() == expected.is_empty(),
            "{text}: {cautions}"
        );
    }
}

#[test]
fn paths_follow_pipes() {
    let filter =
        filter(r#"(.items[] | .qty > 1 and has("x-y")) or $headers.a == null or .items[].qty < 0"#);
    assert_eq!(
        texts(filter.paths()),
        [".items[].qty", r#".items[]["x-y"]"#, "$headers.a"]
    );
    assert_eq!(
        filter.reads(),
        Reads {
            key: false,
            value: true,
            headers: true
        }
    );
    assert!(self::filter(".a | $size > 1").reads().value);
    let nested = self::filter(
        "any(.items[]; .qty == 0) or (.total as $t | $t.amount > 1) or (.tags | map(.id) | add) > \
         1",
    );
    assert_eq!(
        texts(nested.paths()),
        [".items[].qty", ".total.amount", ".tags[].id"]
    );
    assert!(!self::filter("$key | length > 1").reads().value);
}

#[test]
fn columns_list_every_result() {
    let columns =
        Column::parse_list(r#".total.amount, .items[].sku,.items | length,.["a,b"],$key,"#)
            .expect("columns");
    let cells = columns
        .iter()
        .map(|column| Value::Array(column.values(&message(ORDER)).unwrap()).to_json());
    assert_eq!(
        texts(cells),
        ["[12.50]", r#"["a","b"]"#, "[2]", "[null]", r#"["cust-3"]"#]
    );
    let defaults = Column::for_filters(&[
        filter(".a > 1 and .a < 5 or $malformed"),
        filter(r#"$headers.t == "x""#),
    ]);
    assert_eq!(
        texts(defaults.iter().map(Column::as_str)),
        [".a", "$headers.t"]
    );
}

#[test]
fn missing_paths_come_with_the_nearest() {
    for (text, nearest, public) in [
        (
            ".payment.ibna",
            Some(".payment.iban"),
            Some(".payment.iban"),
        ),
        (
            ".Total.currency",
            Some(".total.currency"),
            Some(".total.currency"),
        ),
        (".items.qty", Some(".items[].qty"), Some(".items[].qty")),
        (
            "$headers.Tenant",
            Some("$headers.tenant"),
            Some("$headers.tenant"),
        ),
        (".currency", Some(".total.currency"), None),
        (".payment.reference", Some(".payment"), Some(".payment")),
        (".nothing", None, None),
    ] {
        let mut coverage = Coverage::new(&[filter(text), filter(".payment.iban")]);
        for value in ["{", "{}", ORDER] {
            coverage.observe(&message(value));
        }
        let [missing] = coverage.missing() else {
            panic!("{text}")
        };
        assert_eq!(
            missing.nearest().map(|path| path.to_string()).as_deref(),
            nearest,
            "{text}"
        );
        assert_eq!(
            missing
                .public_nearest()
                .map(|path| path.to_string())
                .as_deref(),
            public,
            "{text}"
        );
    }
}

#[test]
fn names_that_are_data_stay_out_of_a_status() {
    let mut coverage = Coverage::new(&[filter(".accounts.ch9301")]);
    coverage.observe(&message(r#"{"accounts":{"ch9300":1}}"#));
    let missing = &coverage.missing()[0];
    assert_eq!(missing.path.redacted(), r#".accounts["…"]"#);
    assert_eq!(
        missing.public_nearest().expect("a prefix").to_string(),
        ".accounts"
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_text_parses_or_is_refused(text in r#"(\.a|\.|\$key|\$|[-\[\](){}"'“\\|=<!&?,:;@ü01 ]|and|not|test|x|if|then|end|map|as|//|\+){0,12}"#) {
        match Filter::parse(&text) {
            Ok(filter) => prop_assert_ne!(filter.evaluate(&message(ORDER)), Outcome::Undecodable),
            Err(error) => prop_assert!(error.suggestion().is_none_or(|text| Filter::parse(text).is_ok())),
        }
    }

    #[test]
    fn paths_parse_as_displayed(names in prop::collection::vec("\\PC{0,3}|[a-z]{2}|and|\\p{Cc}", 1..4), is_key: bool) {
        let root = if is_key { Root::Key } else { Root::Value };
        let path = Path { root, steps: names.into_iter().map(Step::Field).collect() };
        let filter = filter(&path.to_string());
        prop_assert_eq!(filter.paths(), [path]);
    }
}
