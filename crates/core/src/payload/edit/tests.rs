use super::*;

const QUEUE: &str = "shop/1/billing";

fn editable(value: &str, headers: &[(&str, &str)]) -> Editable {
    let record = Record {
        partition: 0,
        offset: 7,
        timestamp: 0,
        key: Some("k".into()),
        value: Some(value.to_owned().into()),
        headers: headers
            .iter()
            .map(|(name, value)| Header::new(name, Some(value.as_bytes())))
            .collect(),
        codec: None,
        producer_id: -1,
    };
    Editable {
        dead_letter: (0, 3),
        topic: "orders".into(),
        record,
        replay: None,
    }
}

fn editor(spec: serde_json::Value) -> Editor {
    Editor::new(
        &serde_json::from_value(spec).expect("an edit"),
        &EditKey::default(),
        QUEUE,
        &Masks::default(),
    )
    .expect("a valid edit")
}

fn changed(editor: &Editor, editable: &Editable) -> Option<Record> {
    match editor
        .apply(&Decoder::default(), editable)
        .expect("the message can be edited")
    {
        Applied::Changed(record) => Some(record),
        Applied::Unchanged | Applied::AlreadyEdited => None,
    }
}

fn sealed(key: &EditKey, salt: &str) -> api::Edit {
    let value = NewValue {
        salt: salt.into(),
        queue: QUEUE.into(),
        partition: 0,
        offset: 3,
        document: "{}".into(),
    };
    api::Edit {
        sealed_value: Some(value.seal(&key.public()).expect("a valid key")),
        ..api::Edit::default()
    }
}

#[test]
fn headers_change_in_place_whatever_the_value() {
    let editor =
        editor(json!({"setHeaders": [{"name": "a", "value": "1"}], "removeHeaders": ["b"]}));
    let before = editable("{\"cut", &[("a", "0"), ("b", "0"), ("c", "0"), ("a", "2")]);
    let after = editable("{\"cut", &[("a", "1"), ("c", "0")]);
    assert_eq!(changed(&editor, &before).as_ref(), Some(&after.record));
    assert_eq!(changed(&editor, &after), None);
    assert_eq!(
        changed(&editor, &editable("", &[("c", "0")])),
        Some(editable("", &[("c", "0"), ("a", "1")]).record)
    );
}

#[test]
fn returned_message_is_not_edited_twice() {
    let editor = editor(json!({"rules": [r#".id |= sub("^"; "x")"#]}));
    let marked = || editable(r#"{"id":"x1"}"#, &[(EDITED, &editor.digest)]);
    assert!(
        changed(&editor, &marked()).is_some(),
        "a producer's header proves nothing"
    );
    assert_eq!(
        changed(
            &editor,
            &Editable {
                replay: Some(Arc::default()),
                ..marked()
            }
        ),
        None
    );
    let replay = ReplayRef {
        edit_digest: Some(editor.digest.clone()),
        ..ReplayRef::default()
    };
    assert_eq!(
        changed(
            &editor,
            &Editable {
                replay: Some(replay.into()),
                ..editable(r#"{"id":"x1"}"#, &[])
            }
        ),
        None
    );
}

#[test]
fn spacing_does_not_make_another_edit() {
    let digest = |rules: &[&str]| editor(json!({"rules": rules})).digest;
    let compact = digest(&[r#".id|=(tostring|sub("^";"x"))"#, ".a=1"]);
    assert_eq!(
        digest(&[r#" .id |= ( tostring | sub("^"; "x") ) | .a = 1"#]),
        compact
    );
    assert_ne!(
        digest(&[r#".id|=(tostring|sub("^";"x "))"#, ".a=1"]),
        compact
    );
}

#[test]
fn new_value_is_bound_to_its_leader_queue_and_message() {
    let key = EditKey::default();
    let spec = sealed(&key, "salt");
    assert!(matches!(
        Editor::new(&spec, &EditKey::default(), QUEUE, &Masks::default()),
        Err(InvalidEdit::KeyLost)
    ));
    assert!(matches!(
        Editor::new(&spec, &key, "other/1/billing", &Masks::default()),
        Err(InvalidEdit::OtherQueue)
    ));
    let editor =
        Editor::new(&spec, &key, QUEUE, &Masks::default()).expect("the right key and queue");
    assert_eq!(
        changed(&editor, &editable("{\"cut", &[])),
        Some(editable("{}", &[]).record)
    );
    let other = Editable {
        dead_letter: (0, 4),
        ..editable("{\"cut", &[])
    };
    assert!(matches!(
        editor.apply(&Decoder::default(), &other),
        Err(EditFailure::OtherMessage)
    ));
    assert_ne!(
        editor.digest,
        Editor::new(&sealed(&key, "pepper"), &key, QUEUE, &Masks::default())
            .expect("valid")
            .digest
    );
}

#[tokio::test]
async fn parallel_results_keep_their_order() {
    let editor = Arc::new(editor(json!({"rules": [".a = 1"]})));
    let editables = (0..500)
        .map(|offset| Editable {
            dead_letter: (0, offset),
            ..editable("{}", &[])
        })
        .collect();
    let offsets = editor
        .apply_all(&Payloads::default(), editables, None, |editable, _| {
            editable.dead_letter.1
        })
        .await;
    assert_eq!(
        offsets
            .expect("no schemas are needed")
            .collect::<Vec<_>>()
            .await,
        Vec::from_iter(0..500)
    );
}

#[test]
fn new_value_for_a_masked_queue_needs_the_unmasked_name() {
    let (key, masks) = (EditKey::default(), Masks::all());
    assert!(matches!(
        Editor::new(&sealed(&key, "salt"), &key, QUEUE, &masks),
        Err(InvalidEdit::NeedsUnmask)
    ));
    let queue = key.unmasked_name(QUEUE);
    let value = NewValue {
        salt: "salt".into(),
        queue,
        partition: 0,
        offset: 3,
        document: "{}".into(),
    };
    let spec = api::Edit {
        sealed_value: value.seal(&key.public()).ok(),
        ..api::Edit::default()
    };
    assert!(Editor::new(&spec, &key, QUEUE, &masks).is_ok());
    assert!(matches!(
        Editor::new(&spec, &key, "other/1/billing", &masks),
        Err(InvalidEdit::OtherQueue)
    ));
}
