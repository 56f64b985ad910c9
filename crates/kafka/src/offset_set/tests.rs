use super::*;
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use std::collections::BTreeSet;

/// Generates clustered offsets, so that runs form. Some straddle the boundary between Roaring's
/// 32-bit halves.
fn offsets() -> impl Strategy<Value = BTreeSet<i64>> {
    let near = prop_oneof![
        0..200i64,
        (1i64 << 32) - 40..(1i64 << 32) + 40,
        Just(i64::MAX)
    ];
    let runs = vec((near.clone(), 0..30i64), 0..6);
    let runs = runs.prop_map(|runs| {
        runs.into_iter()
            .flat_map(|(first, more)| first..=first.saturating_add(more))
            .collect()
    });
    prop_oneof![btree_set(near, 0..120), runs]
}

fn set(members: &BTreeSet<i64>) -> OffsetSet {
    members.iter().copied().collect()
}

/// A shrunk set with few runs has a different representation.
fn maybe_shrunk(members: &BTreeSet<i64>, shrink: bool) -> OffsetSet {
    let mut set = set(members);
    if shrink {
        set.shrink_to_fit();
    }
    set
}

#[test]
fn formats_as_ranges() {
    let offsets = OffsetSet::from_iter([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 12]);
    assert_eq!(offsets.to_ranges(), "0-9,12");
    assert_eq!(OffsetSet::new().to_ranges(), "");
}

#[test]
fn parses_ranges_in_any_order() {
    assert_eq!(
        OffsetSet::parse(" 12, 3-4 ,0-3,,").map(|set| set.to_ranges()),
        Ok("0-4,12".into())
    );
    assert_eq!(OffsetSet::parse(""), Ok(OffsetSet::new()));
}

#[test]
fn parse_error_names_bad_range() {
    for bad in ["a", "1-", "-1", "1-2-3", "+1", "99999999999999999999"] {
        assert_eq!(
            OffsetSet::parse(&format!("5,{bad}")),
            Err(ParseOffsetsError::InvalidRange(bad.into()))
        );
    }
    assert_eq!(
        OffsetSet::parse("9-3"),
        Err(ParseOffsetsError::ReversedRange("9-3".into()))
    );
}

#[test]
fn negative_offsets_are_never_members() {
    let mut offsets = OffsetSet::from_iter([-1, 3]);
    assert!(!offsets.insert(-1001) && !offsets.contains(-1) && offsets.rank_of(-1).is_none());
    assert_eq!(offsets.insert_range(-5..=1), 2);
    assert_eq!(offsets.to_ranges(), "0-1,3");
}

#[test]
fn long_ranges_serialize_compactly() {
    let mut long = OffsetSet::new();
    long.insert_range(5..=1_000_000);
    let text = serde_json::to_string(&long).unwrap();
    assert!(text.len() < 500, "{} bytes", text.len());
    assert_eq!(serde_json::from_str::<OffsetSet>(&text).unwrap(), long);
}

#[test]
fn runs_continue_across_roaring_boundaries() {
    let text = "3,65530-200000,4294967290-4294967300,9223372036854775807";
    let mut offsets = OffsetSet::parse(text).unwrap();
    assert_eq!(offsets.to_ranges(), text);
    offsets.shrink_to_fit();
    assert_eq!(offsets.to_ranges(), text);
}

#[test]
fn invalid_serialization_is_rejected() {
    for bad in ["\"%\"", "\"AAAA\"", "\"AQAAAAAAAAA=\"", "7"] {
        assert!(serde_json::from_str::<OffsetSet>(bad).is_err(), "{bad}");
    }
}

#[test]
fn too_many_runs_become_one_span_for_each_partition() {
    let sets = PartitionSets::from_pairs([(0, 1), (0, 2), (0, 900), (1, 5)]);
    let spans = |limit| {
        Vec::from_iter(
            sets.runs_or_spans(limit)
                .iter()
                .map(|span| (span.partition, span.from..span.until)),
        )
    };
    assert_eq!(spans(3), [(0, 1..3), (0, 900..901), (1, 5..6)]);
    assert_eq!(spans(2), [(0, 1..901), (1, 5..6)]);
}

proptest! {
    #[test]
    fn behaves_like_btree_set(members in offsets(), probes in vec(0..250i64, 20), shrink: bool) {
        let actual = maybe_shrunk(&members, shrink);
        prop_assert_eq!(actual.len(), members.len() as u64);
        prop_assert_eq!(actual.is_empty(), members.is_empty());
        prop_assert_eq!(actual.iter().collect::<Vec<_>>(), members.iter().copied().collect::<Vec<_>>());
        prop_assert_eq!((actual.first(), actual.last()), (members.first().copied(), members.last().copied()));
        for probe in probes {
            prop_assert_eq!(actual.contains(probe), members.contains(&probe));
            let rank = members.iter().position(|&member| member == probe).map(|rank| rank as u64);
            prop_assert_eq!(actual.rank_of(probe), rank);
            let within: BTreeSet<_> = members.range(probe..probe + 50).copied().collect();
            prop_assert_eq!(actual.len_within(probe, probe + 50), within.len() as u64);
            prop_assert_eq!(actual.within(probe, probe + 50), set(&within));
        }
    }

    #[test]
    fn nth_is_inverse_of_rank(members in offsets(), shrink: bool) {
        let actual = maybe_shrunk(&members, shrink);
        for (rank, &member) in members.iter().enumerate() {
            prop_assert_eq!(actual.nth(rank as u64), Some(member));
            prop_assert_eq!(actual.rank_of(member), Some(rank as u64));
        }
        prop_assert_eq!(actual.nth(members.len() as u64), None);
    }

    #[test]
    fn sets_combine(a in offsets(), b in offsets(), shrink_a: bool, shrink_b: bool) {
        let (left, right) = (maybe_shrunk(&a, shrink_a), maybe_shrunk(&b, shrink_b));
        let (mut union, mut difference) = (left.clone(), left.clone());
        union.union_with(&right);
        difference.subtract(&right);
        prop_assert_eq!(union, set(&a.union(&b).copied().collect()));
        prop_assert_eq!(difference, set(&a.difference(&b).copied().collect()));
        prop_assert_eq!(left.len_without(&right), a.difference(&b).count() as u64);
        prop_assert_eq!((left.is_disjoint(&right), left == right), (a.is_disjoint(&b), a == b));
    }

    #[test]
    fn shrunk_set_can_be_changed(mut members in offsets(), added in 0..250i64, removed in 0..250i64) {
        let mut actual = maybe_shrunk(&members, true);
        prop_assert_eq!(actual.insert(added), members.insert(added));
        actual.shrink_to_fit();
        prop_assert_eq!(actual.remove(removed), members.remove(&removed));
        prop_assert!(actual.iter().eq(members));
    }

    #[test]
    fn text_and_json_round_trip(members in offsets(), shrink: bool) {
        let actual = maybe_shrunk(&members, shrink);
        prop_assert_eq!(OffsetSet::parse(&actual.to_ranges()).unwrap(), actual.clone());
        let json = serde_json::to_string(&actual).unwrap();
        prop_assert_eq!(serde_json::from_str::<OffsetSet>(&json).unwrap(), actual);
    }

    #[test]
    fn truncated_text_is_a_prefix(members in offsets(), max in 0..200usize) {
        let actual = set(&members);
        let (text, complete) = actual.ranges_within(max);
        let whole = actual.to_ranges();
        prop_assert!(text.len() <= max && whole.starts_with(&text));
        prop_assert_eq!(complete, text == whole);
        prop_assert!(OffsetSet::parse(&text).unwrap().iter().all(|offset| members.contains(&offset)));
    }
}

/// Preview tokens hash the encoding, which must not depend on how a set was built.
#[test]
fn batches_encode_like_single_offsets() {
    for count in [3, 9, 5000, 70_000] {
        for run in [1, 2, 3, 1000] {
            let offsets: Vec<i64> = (0..count).map(|index| index + index / run).collect();
            let mut batched = OffsetSet::new();
            for batch in offsets.chunks(4500) {
                batched.union_with(&OffsetSet::from_vec([batch, &[-1, 0]].concat()));
            }
            assert_eq!(
                serde_json::json!(batched),
                serde_json::json!(OffsetSet::from_iter(offsets))
            );
        }
    }
}
