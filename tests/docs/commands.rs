//! Every printed command is run by a test, or is named here with the reason why not.

use super::printed::{PRINTED, matching};
use super::{installing, kafka, on_call, pem};
use crate::plugin::manual::PAGES;

const NOT_RUN: [(&str, &str); 6] = [
    ("([A-Z_]+=[^ ]+ )*(make|cargo) ", "they build Redrive, or run these very tests"),
    ("docker ", "it takes a daemon and a registry; tests/install/image.rs builds the image"),
    ("flux ", "it takes Flux's controllers"),
    ("text: (kubectl|helm) [a-z]+$", "the name of a command, without arguments"),
    ("keytool -importkeystore$", "the name of a command, without arguments"),
    ("kafka-reassign-partitions.sh --bootstrap-server ...$", "the plan for it is the user's"),
];

const RUN_ELSEWHERE: [(&str, &str); 8] = [
    ("./README.md: kubectl ", "plugin::manual"),
    ("docs/reference/kubectl-redrive.md: ", "plugin::replaying"),
    ("kubectl redrive dashboard$", "dashboard"),
    ("kubectl redrive dismiss orders --include-replayed$", "dlq::backlog"),
    ("kubectl .*ACCEPT_CLUSTER", "dlq::states"),
    ("kubectl .*ACCEPT_LEDGER", "replay_fencing"),
    ("kubectl -n shop patch dlqreplay orders .* -p '.patch.'$", "replay_ordinary::selections"),
    ("kubectl redrive start orders -n shop --token [^ ]+$", "plugin::manual"),
];

#[test]
fn no_printed_command_is_without_a_test() {
    let of_pages = format!("docs/({}).md: kubectl ", PAGES.join("|"));
    let here = [installing::STEPS, kafka::STEPS, on_call::STEERING, on_call::AFTERWARDS].concat();
    let paired = NOT_RUN.iter().chain(&RUN_ELSEWHERE).chain(&pem::INPUTS).map(|(pattern, _)| *pattern);
    let mut left = PRINTED.clone();
    for pattern in paired.chain(here).chain([kafka::SHORTHAND, of_pages.as_str()]) {
        let found = matching(pattern);
        assert!(!found.is_empty(), "nothing prints {pattern} any more");
        left.retain(|entry| !found.contains(&entry));
    }
    assert!(left.is_empty(), "add these to the steps of a test in tests/docs/: {left:#?}");
}
