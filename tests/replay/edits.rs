//! An edit is stated by each replay, and never inherited.

use crate::support::{Scenario, accept, accept_except};
use serde_json::json;

#[tokio::test]
async fn token_and_remainder_do_not_inherit_an_edit() {
    let scenario = Scenario::with_one_partition("edit-stated", 3).await;
    let edit = json!({"rules": [r#". |= sub("^"; "new-")"#]});
    scenario.start_consumer(accept_except("3", "REJECT")).await;
    scenario
        .create_replay("edited", json!({"edit": edit}))
        .await;
    scenario.create_replay("plain", json!({})).await;
    let (edited, plain) = (
        scenario.until_previewed("edited").await,
        scenario.until_previewed("plain").await,
    );
    assert_ne!(edited.token, plain.token);
    for (name, token, edit) in [
        ("drops", &edited.token, json!(null)),
        ("adds", &plain.token, edit.clone()),
    ] {
        let mut spec = json!({"action": "Replay", "previewToken": token});
        if !edit.is_null() {
            spec["edit"] = edit;
        }
        scenario.create_replay(name, spec).await;
        assert_eq!(
            scenario.until_finished(name).await.0,
            "TokenUnknown",
            "{name}"
        );
    }

    let canary = json!({"initialStepSize": 1});
    let first =
        json!({"action": "Replay", "previewToken": edited.token, "edit": edit, "canary": canary});
    scenario.create_replay("first", first).await;
    assert_eq!(scenario.until_finished("first").await.0, "MessagesReturned");
    let selection = json!({"remainderOf": "first"});
    scenario
        .create_replay(
            "unedited",
            json!({"action": "Replay", "selection": selection}),
        )
        .await;
    let (reason, status) = scenario.until_finished("unedited").await;
    let problem = &status.preview.expect("a preview").problems[0];
    assert_eq!(
        (reason.as_str(), problem.name(), problem.messages),
        ("Blocked", "EditMismatch", 2)
    );

    let other_edit = json!({"edit": {"rules": [r#". |= sub("^"; "newer-")"#]}});
    for (name, spec, kind, blocks, messages) in [
        ("whole", json!({}), "EditUnfinished", true, 2),
        ("other", other_edit, "EditSuspect", false, 1),
    ] {
        scenario.create_replay(name, spec).await;
        let problems = scenario.until_previewed(name).await.problems;
        let found = problems.iter().find(|problem| problem.name() == kind);
        assert_eq!(
            found.map(|problem| (problem.blocking, problem.messages)),
            Some((blocks, messages)),
            "{problems:?}"
        );
    }

    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    scenario
        .create_replay(
            "rest",
            json!({"action": "Replay", "selection": selection, "edit": edit}),
        )
        .await;
    assert_eq!(scenario.until_finished("rest").await.0, "AllSettled");
    let records = scenario
        .clients
        .read(&scenario.name, "read_uncommitted")
        .await;
    let values: Vec<_> = records[3..]
        .iter()
        .map(|record| record.value.as_deref().expect("a value"))
        .collect();
    assert_eq!(
        values,
        [b"new-v0", b"new-v0", b"new-v1", b"new-v2"],
        "a returned message is not edited twice"
    );
}
