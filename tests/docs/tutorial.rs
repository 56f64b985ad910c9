//! Runs the tutorial's kubectl commands in order. A test consumer plays the part of the demo's
//! shop.

use super::read;
use crate::plugin::manual::code_blocks;
use crate::plugin::user::User;
use crate::support::{Scenario, accept, reject, until};

const NAME: &str = "tutorial";
const ORDERS: usize = 50;
const FIRST_STEP: usize = 10;
const EXIT_MESSAGES_RETURNED: i32 = 2;

#[tokio::test]
async fn tutorial_replays_every_order() {
    let scenario = Scenario::with_one_partition(NAME, ORDERS).await;
    let user = User::in_namespace(NAME).await;
    let page = read("docs/tutorial/first-replay.md")
        .replace("-n shop", &format!("-n {NAME}"))
        .replace("orders", NAME);

    for line in code_blocks(&page, "sh").flat_map(str::lines) {
        if line.starts_with("kubectl ") {
            // The tutorial's only `replay` command runs while the consumer is still broken.
            let exit_code = if line.contains("redrive replay ") {
                EXIT_MESSAGES_RETURNED
            } else {
                0
            };
            user.shell(line, exit_code).await;
        } else if line.ends_with(" start broken") {
            scenario.start_consumer(reject()).await;
        } else if line.ends_with(" start fixed") {
            until(
                "the first step to return",
                || scenario.dead_letters(),
                |all| all.len() == ORDERS + FIRST_STEP,
            )
            .await;
            scenario.clients.change_rules(NAME, accept()).await;
        }
    }

    // The topic holds the original orders, the step that returned, and one successful replay of
    // each order.
    assert_eq!(
        scenario.clients.read(NAME, "read_committed").await.len(),
        ORDERS + FIRST_STEP + ORDERS
    );
}
