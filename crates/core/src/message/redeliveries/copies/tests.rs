use super::*;
use crate::fixtures;
use proptest::prelude::*;

/// The copy at this offset, whose dead letter has the same offset.
fn copy(offset: i64, named: &[i64]) -> FailedCopy {
    let dead_letter = fixtures::dead_letter(offset);
    FailedCopy {
        id: CopyId {
            dlq_id: fixtures::TOPIC_ID,
            dead_letter: dead_letter.id(),
        },
        source: dead_letter.source.record().clone(),
        named: named
            .iter()
            .map(|offset| Coordinates::new("orders", 0, *offset))
            .collect(),
        replayed_at: None,
        has_queue: true,
        key_hash: None,
        content: Fingerprint::default(),
    }
}

fn index(copies: impl IntoIterator<Item = FailedCopy>) -> Copies {
    let mut log = CopyLog::default();
    copies.into_iter().for_each(|copy| log.add(copy));
    log.take_update().expect("there are copies")
}

fn need(copies: &Copies, offset: i64) -> Option<Need> {
    copies.need(&Message {
        embedded: Some(Fingerprint::default()),
        ..fixtures::message(offset)
    })
}

#[test]
fn event_with_forwarded_headers_does_not_hide_a_copy() {
    let copies = index([
        copy(1, &[0]),
        FailedCopy {
            key_hash: Some(7),
            ..copy(2, &[0])
        },
    ]);
    assert_eq!(
        need(&copies, 0),
        Some(Need::No(DuplicateOf::Copy(copy(1, &[]).id)))
    );
}

#[test]
fn headers_that_form_a_cycle_leave_one_dead_letter() {
    let copies = index([copy(0, &[1]), copy(1, &[2]), copy(2, &[0])]);
    assert_eq!(
        (0..3)
            .filter(|offset| need(&copies, *offset).is_none())
            .count(),
        1
    );
}

#[test]
fn copies_past_the_limit_are_unconfirmed() {
    let limit = MAX_COPIES as i64;
    let copies = index((0..=limit).map(|pair| copy(2 * pair + 1, &[2 * pair])));
    assert!(matches!(
        [need(&copies, 0), need(&copies, 1)],
        [Some(Need::No(_)), None]
    ));
    for offset in [2 * limit, 2 * limit + 1] {
        assert!(matches!(need(&copies, offset), Some(Need::Unknown(_))));
        assert!(copies.may_replace(fixtures::message(offset).source()));
    }
}

proptest! {
    #[test]
    fn one_uncopied_record_stands_for_a_family(
        offsets in Just(Vec::from_iter(0..20i64)).prop_shuffle(),
        choices in prop::collection::vec(any::<prop::sample::Index>(), 20),
    ) {
        let parents: Vec<_> = (1..20).map(|index| offsets[choices[index].index(index)]).collect();
        let copies = index(offsets[1..].iter().zip(&parents).map(|(offset, parent)| copy(*offset, &[*parent])));

        let needed: Vec<_> = (0..20).filter(|offset| need(&copies, *offset).is_none()).collect();
        prop_assert!(matches!(needed[..], [only] if !parents.contains(&only)), "{needed:?}");
        for offset in 0..20 {
            prop_assert_eq!(copies.may_replace(fixtures::message(offset).source()), offset != needed[0]);
        }
    }
}
