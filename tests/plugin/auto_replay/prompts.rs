//! What a person at a prompt can rely on, for both kinds of queue.

use crate::compat::queue::Queue;
use crate::plugin::user::{CTRL_C, User, assert_contains, suggested_command};
use redrive::api::QueueKind;
use serde_json::json;

#[tokio::test]
async fn share_group() {
    assert_prompts_are_safe("kr-prompts", QueueKind::ShareGroupDLQ).await;
}

#[tokio::test]
async fn consumer_group() {
    assert_prompts_are_safe("kr-prompts-cg", QueueKind::ConsumerGroupDLQ).await;
}

async fn assert_prompts_are_safe(name: &str, kind: QueueKind) {
    let queue = Queue::start(name, kind).await;
    queue.fill(100, 0).await;
    queue.patch(json!({"autoReplay": {"delay": "1h"}})).await;
    let user = User::in_namespace(name).await;

    early_answer_is_discarded(&user, name).await;
    for address in ["0@999".into(), format!("{name}-0@999")] {
        let error = format!("No message matches {address}.");
        user.expect_output(
            &format!("replay {name} --message {address} --yes"),
            1,
            &[&error],
        )
        .await;
    }
    assert_eq!(queue.source_records().await.len(), 100);

    overtaken_preview_goes_on_unless_it_has_a_token(&user, name).await;
    let records = queue.source_records().await;
    let values: Vec<_> = records.iter().map(|record| &record.value).collect();
    assert_eq!(values[100..], values[..3]);

    printed_commands_stop_and_resume(&user, name).await;
}

async fn early_answer_is_discarded(user: &User, queue: &str) {
    let mut terminal = user.run_on_terminal(&format!("replay {queue} --limit 1"));
    terminal.press("y\n");
    terminal.wait_for("[y/N").await;
    terminal.press("\n");
    assert_contains(&terminal.wait_for_exit(5).await, &["Nothing was changed."]);
}

async fn overtaken_preview_goes_on_unless_it_has_a_token(user: &User, queue: &str) {
    let preview = user.run(&format!("preview {queue} --limit 3"), 0).await;
    let mut terminal = user.run_on_terminal(&format!("replay {queue} --limit 3"));
    terminal.wait_for("[y/N").await;
    user.run(&format!("replay {queue} --limit 1 --yes"), 0)
        .await;

    user.expect_output(
        suggested_command(&preview, "start"),
        5,
        &["Nothing is sent"],
    )
    .await;
    terminal.press("y\n");
    terminal.wait_for_exit(0).await;
    assert_contains(
        &terminal.transcript(),
        &["1 of the 3 previewed messages was handled", "the other 2."],
    );
}

async fn printed_commands_stop_and_resume(user: &User, queue: &str) {
    let mut terminal = user.run_on_terminal(&format!("replay {queue} --limit 90 --rate 1 --yes"));
    terminal.wait_for("Ctrl-C leaves it running.").await;
    terminal.press(CTRL_C);
    terminal.wait_for_exit(3).await;
    let first = terminal.transcript();
    user.run(
        &suggested_command(&first, "cancel").replace("cancel", "pause"),
        0,
    )
    .await;

    let second = user
        .run(&format!("replay {queue} --message 0@99 --yes --no-wait"), 0)
        .await;
    user.run(suggested_command(&second, "resume"), 0).await;
    user.run(suggested_command(&first, "cancel"), 0).await;
    user.run(suggested_command(&second, "status"), 0).await;
}
