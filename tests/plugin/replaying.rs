use super::manual::code_blocks;
use super::user::{CTRL_C, User, assert_contains, contains_phrase, suggested_command};
use crate::queue::World;
use crate::support::{
    Cluster, Operator, Scenario, accept, base64, forged_dead_letter, reject, until,
};
use kube::ResourceExt;
use serde_json::{Value, json};

/// The plugin prints this when the operator has stopped updating a replay.
const STALE_WARNING: &str = "No recent updates";

/// Sets up a queue with `count` dead letters, and a user in its namespace.
pub(super) async fn set_up(name: &str, count: usize) -> (Scenario, User) {
    (
        Scenario::with_one_partition(name, count).await,
        User::in_namespace(name).await,
    )
}

pub(super) async fn replay_names(scenario: &Scenario) -> Vec<String> {
    let replays = scenario
        .replays()
        .list(&Default::default())
        .await
        .expect("the replays are listed");
    replays.iter().map(ResourceExt::name_any).collect()
}

/// Counts how often each of the keys k0, k1, ... was replayed, as seen by an independent consumer.
pub(super) async fn times_sent(scenario: &Scenario, keys: usize) -> Vec<usize> {
    let mut records = scenario
        .clients
        .read(&scenario.name, "read_uncommitted")
        .await;
    records.retain(|record| record.header("redrive.replay").is_some());
    (0..keys)
        .map(|key| {
            records
                .iter()
                .filter(|record| record.key == Some(format!("k{key}").into()))
                .count()
        })
        .collect()
}

#[tokio::test]
async fn suggested_commands_resolve_an_incident() {
    let (scenario, user) = set_up("kr-incident", 40).await;
    scenario.start_consumer(reject()).await;
    let mut terminal = user.run_on_terminal("replay kr-incident --first-step 1 --reason 'a guess'");
    terminal
        .wait_for("Send 40 messages to kr-incident? [y/N]")
        .await;
    terminal.press("y\n");
    let stopped = terminal.wait_for_exit(2).await;
    assert_contains(
        &stopped,
        &["Stopped: 1 failed again, 39 not sent. kr-incident-0@0 rejected"],
    );
    assert!(terminal.raw_output().contains("\x1b[31mStopped"));
    user.expect_output(
        "message kr-incident kr-incident-0@0",
        0,
        &["\"a guess\"). It failed again.", "Key: k0"],
    )
    .await;
    let mut plain = user.on_terminal("NO_COLOR=1 kubectl redrive status kr-incident");
    plain.wait_for_exit(2).await;
    assert!(!plain.raw_output().contains('\x1b'));

    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    let mut terminal = user.run_on_terminal(&format!(
        "{} --first-step 10 --reason fixed",
        suggested_command(&stopped, "rest")
    ));
    terminal
        .wait_for("Send 40 messages to kr-incident? [y/N]")
        .await;
    terminal.press("yes\n");
    let screen = terminal.wait_for_exit(0).await;
    let progress: Vec<_> = screen
        .lines()
        .skip_while(|line| !line.ends_with("[y/N] yes"))
        .skip(2)
        .collect();
    assert_eq!(
        progress,
        ["Done: 40 processed.", "No other messages are open."]
    );
    let steps = "10 ██████████ processed 20 ██████████ processed 10 ██████████ processed";
    assert_contains(
        &user
            .run_on_terminal("status kr-incident")
            .wait_for_exit(0)
            .await,
        &[steps],
    );
    assert_eq!(
        times_sent(&scenario, 40).await,
        [vec![2], vec![1; 39]].concat()
    );

    user.shell("kubectl delete dlqreplays --all", 0).await;
    user.expect_output("log", 0, &["all 40 processed", "stopped, 1 failed again"])
        .await;
    user.expect_output(
        "log --no-headers",
        0,
        &["all 40 settled fixed", "stopped, 1 returned a guess"],
    )
    .await;
}

#[tokio::test]
async fn replay_does_not_depend_on_an_identical_earlier_preview() {
    let (scenario, user) = set_up("kr-twin", 4).await;
    scenario.create_replay("earlier", json!({})).await;
    scenario.until_previewed("earlier").await;
    scenario.start_consumer(reject()).await;
    let stopped = user.run("replay kr-twin --first-step 1 --yes", 2).await;
    assert_contains(&stopped, &["kr-twin-0@0 rejected"]);
    user.expect_output(
        "message kr-twin 0@0",
        0,
        &[
            "It failed again.",
            "Failed again, on delivery 1 (dead letter 0@4).",
        ],
    )
    .await;
    user.shell("kubectl delete dlqreplay earlier", 0).await;
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    user.expect_output(
        &format!("{} --yes", suggested_command(&stopped, "rest")),
        0,
        &["Done: 4 processed."],
    )
    .await;
    user.expect_output("message kr-twin 0@4", 0, &["It was processed."])
        .await;
}

#[tokio::test]
async fn returned_message_is_shown_by_its_address_in_this_queue() {
    let (scenario, user) = set_up("kr-named", 3).await;
    scenario.start_consumer(reject()).await;
    scenario
        .create_replay("quoted", json!({"selection": {"limit": 1}}))
        .await;
    let token = scenario.until_previewed("quoted").await.token;
    scenario
        .create_replay(
            "quoting",
            json!({"action": "Replay", "previewToken": token}),
        )
        .await;
    user.expect_output("status quoting --watch", 2, &["kr-named-0@0 rejected"])
        .await;

    // Another group rejects message 0@2, which becomes the first dead letter in that group's queue.
    let other = "kr-named-other";
    scenario.clients.create_topic(other, 1, json!({})).await;
    let world = World {
        client: Cluster::shared().await.client().await,
        namespace: scenario.namespace.clone(),
    };
    let spec = json!({"topic": {"create": "Always"}, "groupConfig": {"share.auto.offset.reset": "earliest"}});
    world.apply(other, &scenario.kafka.proxied(), spec).await;
    world.reaches(other, "Ready").await;
    scenario
        .clients
        .start_share_consumer(other, other, other, reject())
        .await;
    let offsets = json!([{"partition": 0, "ranges": "2"}]);
    let target = json!({"topic": other, "groupId": other});
    scenario
        .create_replay(
            "elsewhere",
            json!({"action": "Replay", "selection": {"offsets": offsets}, "target": target}),
        )
        .await;
    user.expect_output("status elsewhere --watch", 2, &["0@2 rejected"])
        .await;
    let (_, status) = scenario.until_finished("elsewhere").await;
    assert_eq!(
        (
            status.returned[0].dead_letter_offset,
            status.returned[0].in_same_queue
        ),
        (0, Some(false))
    );
}

#[tokio::test]
async fn rest_sends_only_the_remaining_messages_once() {
    let (scenario, user) = set_up("kr-rest", 80).await;
    // More messages return than the status can list. The consumer starts only after the whole step
    // is sent.
    user.run(
        "replay kr-rest --limit 70 --include-replayed --strategy all-at-once --yes --no-wait",
        0,
    )
    .await;
    let first = replay_names(&scenario).await.remove(0);
    scenario.until_sent(&first, 70).await;
    user.expect_output(
        &format!("rest {first} --yes"),
        1,
        &["is not a finished replay"],
    )
    .await;
    scenario.reject_until(150).await;
    user.run("status kr-rest --watch", 2).await;
    scenario.start_consumer(accept()).await;
    user.expect_output(&format!("rest {first} --yes"), 0, &["Done: 70 processed."])
        .await;
    user.run(&format!("rest {first} --yes"), 0).await;
    user.expect_output("rest kr-rest --yes", 0, &["has no remaining messages"])
        .await;
    assert_eq!(
        times_sent(&scenario, 80).await,
        [vec![2; 70], vec![0; 10]].concat()
    );
}

#[tokio::test]
async fn blocked_preview_is_not_started_until_its_problem_is_fixed() {
    let (scenario, user) = set_up("kr-unfixed", 4).await;
    let topic = "kr-unfixed-scratch";
    let args = format!("preview kr-unfixed --to {topic} --strategy all-at-once");
    let preview = user.run(&args, 4).await;
    let names = replay_names(&scenario).await;
    let start = suggested_command(&preview, "start");
    for command in [start, &format!("start {} --yes --no-wait", names[0])] {
        user.expect_output(command, 4, &["Blocked:", topic]).await;
    }
    assert_eq!(replay_names(&scenario).await, names);
    assert_eq!(scenario.replay(&names[0]).await.spec.preview_token, None);

    scenario.clients.create_topic(topic, 1, json!({})).await;
    let output = user.run(start, 0).await;
    assert!(!output.contains("Blocked"), "{output}");
    assert_eq!(
        scenario.clients.read(topic, "read_committed").await.len(),
        4
    );
}

#[tokio::test]
async fn rest_of_blocked_replay_keeps_target_and_skips_newer_messages() {
    let (scenario, user) = set_up("kr-blocked", 4).await;
    let args = "kr-blocked --to kr-scratch --strategy all-at-once";
    user.expect_output(
        &format!("replay {args} --yes"),
        4,
        &["Blocked:", "kr-scratch"],
    )
    .await;
    let mut blocked = Vec::new();
    for filter in ["--limit 1", "--message 0@3-9", ""] {
        let preview = user.json(&format!("preview {args} {filter}"), 4).await;
        let name = preview["metadata"]["name"].as_str().expect("a name");
        scenario.start_replay(name, json!({})).await;
        assert_eq!(scenario.until_finished(name).await.0, "Blocked");
        blocked.push(name.to_owned());
    }
    scenario.clients.produce(&scenario.name, 2, 1).await;
    scenario.reject_until(6).await;
    scenario
        .clients
        .create_topic("kr-scratch", 1, json!({}))
        .await;
    user.expect_output(
        &format!("rest {} --yes", blocked[0]),
        1,
        &["its filters may now select different messages"],
    )
    .await;
    for (name, sent) in [(&blocked[1], 1), (&blocked[2], 4)] {
        user.run(&format!("rest {name} --yes"), 0).await;
        assert_eq!(
            scenario
                .clients
                .read("kr-scratch", "read_uncommitted")
                .await
                .len(),
            sent
        );
    }
}

#[tokio::test]
async fn nothing_is_sent_without_confirmation_or_the_matching_token() {
    let (scenario, user) = set_up("kr-consent", 3).await;
    assert_contains(
        &user
            .shell("echo y | kubectl redrive replay kr-consent", 1)
            .await,
        &["3 messages", "Add --yes"],
    );
    for keys in ["\n", "no\n", "\x04", CTRL_C] {
        let mut terminal = user.run_on_terminal("replay kr-consent >log");
        terminal
            .wait_for("Send 3 messages to kr-consent? [y/N]")
            .await;
        terminal.press(keys);
        assert_contains(&terminal.wait_for_exit(5).await, &["Nothing was changed."]);
    }
    assert_eq!(replay_names(&scenario).await, [""; 0]);

    let preview = user.run("preview kr-consent --key k1", 0).await;
    let name = replay_names(&scenario).await.remove(0);
    let other_token =
        user.json("preview kr-consent", 0).await["status"]["preview"]["token"].clone();
    user.expect_output(
        &format!("start {name} --token {other_token}"),
        1,
        &["token does not match"],
    )
    .await;
    scenario.start_consumer(accept()).await;
    let finished = user
        .json(
            &format!("{} --reason late", suggested_command(&preview, "start")),
            0,
        )
        .await;
    assert_eq!(
        (
            &finished["spec"]["reason"],
            finished["spec"].get("ttlSecondsAfterFinished")
        ),
        (&json!("late"), None)
    );
    user.expect_output(
        suggested_command(&preview, "start"),
        1,
        &["has already been started"],
    )
    .await;
    let preview = user.run("preview kr-consent", 0).await;
    let finished = user
        .json(
            &format!("{} --dismiss", suggested_command(&preview, "start")),
            0,
        )
        .await;
    assert_eq!(finished["status"]["progress"]["dismissed"], 2);
    assert_eq!(times_sent(&scenario, 3).await, [0, 1, 0]);
}

#[tokio::test]
async fn replay_survives_ctrl_c_and_is_controlled_by_queue_name() {
    let (scenario, user) = set_up("kr-control", 30).await;
    let mut terminal = user.run_on_terminal("replay kr-control --yes --step-timeout 10m");
    terminal.wait_for("1 of 30 sent, 0 processed.").await;
    terminal.wait_for("Group kr-control has no consumer").await;
    terminal.press(CTRL_C);
    let screen = terminal.wait_for_exit(3).await;
    let piped = user
        .run(
            &format!("{} --timeout 1s", suggested_command(&screen, "status")),
            3,
        )
        .await;
    assert!(screen.contains('░') && !piped.contains(['░', '\x1b']));
    assert_contains(&piped, &["Still running."]);
    user.expect_output("pause kr-control", 0, &["is paused: 1 of 30 sent"])
        .await;
    let why = user.run("why kr-control", 0).await;
    assert_contains(&why, &["has not ended: paused"]);
    assert!(!why.contains("kubectl redrive replay"), "{why}");
    user.expect_output(suggested_command(&why, "status"), 4, &["1 of 30 sent"])
        .await;
    assert_eq!(
        user.json("rate kr-control 7", 0).await["spec"]["messagesPerSecond"],
        7
    );
    assert_eq!(
        user.json("pace kr-control 8", 0).await["spec"]["messagesPerSecond"],
        8,
        "pace is an alias of rate"
    );
    user.run(
        suggested_command(&user.run("status kr-control --watch", 4).await, "resume"),
        0,
    )
    .await;
    let name = replay_names(&scenario).await.remove(0);
    assert_eq!(
        user.run("__complete cancel ''", 0).await,
        format!("{name}\n:4\n")
    );

    scenario
        .create_replay("second", json!({"action": "Replay", "suspend": true}))
        .await;
    user.expect_output("cancel kr-control", 1, &["Specify one", "second (", &name])
        .await;
    assert_eq!(user.json("cancel second", 0).await["spec"]["cancel"], true);
    user.expect_output("pause second", 1, &["has already ended"])
        .await;

    let mut terminal = user.run_on_terminal("status kr-control -w");
    terminal.wait_for("Ctrl-C leaves it running.").await;
    user.shell(&format!("kubectl delete dlqreplay {name}"), 0)
        .await;
    assert_contains(&terminal.wait_for_exit(5).await, &["was deleted"]);
}

#[tokio::test]
async fn commands_report_that_the_operator_is_down() {
    let (scenario, user) = set_up("kr-down", 3).await;
    scenario
        .create_replay(
            "running",
            json!({"action": "Replay", "selection": {"limit": 1}}),
        )
        .await;
    scenario.until_sent("running", 1).await;
    scenario.operator.kill();
    let mut terminal = user.run_on_terminal("replay kr-down --yes");
    terminal.wait_for("Preparing the preview.").await;
    terminal.press(CTRL_C);
    assert_contains(&terminal.wait_for_exit(5).await, &["Nothing was changed."]);
    scenario
        .patch_replay("running", json!({"suspend": true}))
        .await;
    assert!(!contains_phrase(
        &user.run("status running", 3).await,
        "Still running"
    ));
    let operator_down = ["The operator is not responding.", "kubectl get pods"];
    tokio::join!(
        user.expect_output("", 0, &["kr-down", "these numbers may be stale"]),
        user.expect_output("show kr-down", 1, &["it may be stale"]),
        user.expect_output("messages kr-down", 1, &operator_down),
        user.expect_output("replay kr-down --yes", 1, &operator_down),
        user.expect_output("check", 1, &operator_down),
        user.expect_output("pause running", 3, &["has not confirmed it"]),
    );
    let status = user.run("status running", 3).await;
    assert!(!contains_phrase(&status, "Still running"), "{status}");
    assert_contains(
        &status,
        &[
            STALE_WARNING,
            "pause request is saved, but the operator has not confirmed it",
        ],
    );
    let list_warning = format!("The replay of kr-down/kr-down: {STALE_WARNING}");
    let list_warning = [list_warning.as_str()];
    tokio::join!(
        user.expect_output("status running --watch --timeout 1s", 3, &[STALE_WARNING]),
        user.expect_output("", 0, &list_warning),
    );
    assert_eq!(replay_names(&scenario).await, ["running"]);
}

#[tokio::test]
async fn reference_page_commands_work_in_order() {
    let (scenario, user) = set_up("kr-manual", 200).await;
    scenario.start_consumer(accept()).await;
    let page =
        include_str!("../../docs/reference/kubectl-redrive.md").replace("payments", "kr-manual");
    for block in code_blocks(&page, "sh") {
        let mut terminal = user.on_terminal(block);
        terminal.confirm_if_asked().await;
        terminal.wait_for_exit(0).await;
    }
    assert_eq!(
        times_sent(&scenario, 200).await,
        [vec![1; 3], vec![0], vec![1; 196]].concat()
    );
}

#[tokio::test]
async fn queue_name_never_resolves_to_an_idle_replay_or_a_dismissal() {
    let (scenario, user) = set_up("kr-names", 30).await;
    scenario.create_replay("kr-names", json!({})).await;
    scenario
        .create_replay("running", json!({"action": "Replay"}))
        .await;
    scenario.until_sent("running", 1).await;
    user.expect_output(
        "cancel kr-names",
        1,
        &["Specify the running replay: running"],
    )
    .await;
    user.shell("kubectl delete dlqreplay kr-names", 0).await;
    user.run("cancel kr-names", 0).await;
    user.run("dismiss kr-names --message 0@29 --yes", 0).await;
    scenario.start_consumer(accept()).await;
    user.expect_output("rest kr-names --yes", 0, &["Done: 28 processed."])
        .await;
}

#[tokio::test]
async fn rest_works_for_replay_canceled_before_first_ledger_entry() {
    let (scenario, user) = set_up("kr-early", 5).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "other",
            json!({"action": "Replay", "selection": {"limit": 1}}),
        )
        .await;
    let owner = scenario
        .until_finished("other")
        .await
        .1
        .owner
        .expect("the replay has an owner");
    scenario.create_replay("early", json!({})).await;
    scenario.until_previewed("early").await;
    scenario
        .start_replay("early", json!({"cancel": true}))
        .await;
    scenario.until_finished("early").await;
    // The window between setting the owner and writing the first ledger entry is too short to hit,
    // so it is simulated.
    let set_owner = kube::api::Patch::Merge(json!({"status": {"owner": owner}}));
    scenario
        .replays()
        .patch_status("early", &Default::default(), &set_owner)
        .await
        .expect("the status is patched");
    user.run("rest early --yes", 0).await;
    assert_eq!(times_sent(&scenario, 5).await, [1; 5]);
}

#[tokio::test]
async fn blocked_preview_suggests_only_remedies_that_work() {
    let (scenario, user) = set_up("kr-advice", 1).await;
    let preview = user.run("preview kr-advice --to dlq.kr-advice", 4).await;
    assert_contains(&preview, &["dlq.kr-advice is a dead-letter topic"]);
    assert!(!preview.contains("--token"), "{preview}");

    scenario.clients.produce(&scenario.name, 1, 1).await;
    let mut dead_letter = forged_dead_letter(&scenario.name, &scenario.name, 0, 1, json!({}));
    dead_letter["headers"][4] = json!(["__dlq.errors.message", base64(&"x".repeat(5000))]);
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [dead_letter]}),
        )
        .await;
    scenario
        .clients
        .create_topic("kr-advice-to", 1, json!({}))
        .await;
    let replay = "replay kr-advice --to kr-advice-to --strategy all-at-once --yes";
    user.expect_output(replay, 4, &["--error-headers drop"])
        .await;
    user.run(&format!("{replay} --error-headers drop"), 0).await;
    assert_eq!(
        scenario
            .clients
            .read("kr-advice-to", "read_committed")
            .await
            .len(),
        2
    );
}

#[tokio::test]
async fn preview_warns_that_the_queue_is_not_ready() {
    const WARNING: &str = "kr-unready is not ready. A replay waits until it is";
    let (scenario, user) = set_up("kr-unready", 2).await;
    assert!(
        !user
            .run("preview kr-unready", 0)
            .await
            .contains("not ready")
    );
    let spec = json!({"spec": {"topic": {"config": {"segment.ms": "soon"}}}});
    user.shell(
        &format!("kubectl patch sharegroupdlq kr-unready --type merge -p '{spec}'"),
        0,
    )
    .await;
    scenario.until_dlq("Ready", "False").await;
    user.expect_output("preview kr-unready", 0, &[WARNING, "segment.ms"])
        .await;
    user.expect_output("replay kr-unready", 1, &[WARNING, "--yes"])
        .await;
    assert!(
        !user
            .run("dismiss kr-unready --yes", 0)
            .await
            .contains("not ready"),
        "a dismissal does not wait"
    );
}

/// Simulates 100 messages from the same offset of a topic that was recreated after each one. The
/// group has no offsets for that topic.
#[tokio::test]
async fn rest_keeps_source_topics_and_distinguishes_embedded_payloads() {
    let (scenario, user) = set_up("kr-copies", 1).await;
    scenario
        .clients
        .create_topic("kr-copies-from", 1, json!({}))
        .await;
    scenario
        .clients
        .create_topic("kr-copies-to", 1, json!({}))
        .await;
    let dead_letter = |i| {
        forged_dead_letter(
            &scenario.name,
            "kr-copies-from",
            0,
            0,
            json!({"value": base64(&format!("copy{i}"))}),
        )
    };
    let records: Value = (0..100).map(dead_letter).collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;
    let replay =
        "replay kr-copies --source-topic kr-copies-from --to kr-copies-to --strategy all-at-once";
    // --pace is an alias of --rate.
    user.run(&format!("{replay} --pace 1 --yes --no-wait"), 0)
        .await;
    let first = replay_names(&scenario).await.remove(0);
    scenario.until_sent(&first, 1).await;
    user.run(&format!("cancel {first}"), 0).await;
    user.run(&format!("rest {first} --rate 100 --yes"), 0).await;
    let sent = scenario
        .clients
        .read("kr-copies-to", "read_uncommitted")
        .await;
    assert_eq!(sent.len(), 100);
}

#[tokio::test]
async fn uncertain_messages_are_reported_until_sent_or_dismissed() {
    let (scenario, user) = set_up("kr-crash", 12).await;
    // At this rate, a batch has ten messages.
    let spec = json!({"strategy": "AllAtOnce", "messagesPerSecond": 20});
    scenario.crash_before_first_commit("cut", spec).await;
    let _successor = Operator::start(&scenario.namespace, &[]).await;
    assert_eq!(scenario.until_finished("cut").await.0, "Interrupted");
    scenario.start_consumer(accept()).await;
    user.expect_output(
        "rest cut --yes",
        0,
        &["left 10 messages unconfirmed", "Done: 2 processed."],
    )
    .await;
    user.expect_output(
        "preview kr-crash",
        0,
        &[
            "No other dead letter matches",
            "messages kr-crash --unconfirmed",
        ],
    )
    .await;
    user.expect_output(
        "message kr-crash 0@0",
        0,
        &[
            "Interrupted while sending",
            "may or may not have been delivered",
        ],
    )
    .await;
    user.expect_output(
        "messages kr-crash",
        0,
        &["10 open messages are unconfirmed", "--unconfirmed"],
    )
    .await;

    user.run("dismiss kr-crash --include-replayed --message 0@4 --yes", 0)
        .await;
    let queue = user.run("show kr-crash", 0).await;
    assert_contains(
        &queue,
        &["9 open in kr-crash.", "9 open messages are unconfirmed"],
    );
    let two = user
        .run("messages kr-crash --unconfirmed --message '0@0 0@1'", 0)
        .await;
    user.expect_output(
        suggested_command(&two, "dismiss"),
        1,
        &["2 messages would be dismissed"],
    )
    .await;
    let listed = user.run(suggested_command(&queue, "messages"), 0).await;
    let sent = user
        .run(
            &format!("{} --yes", suggested_command(&listed, "replay")),
            0,
        )
        .await;
    assert_contains(
        &sent,
        &[
            "9 messages were possibly processed already",
            "Done: 9 processed.",
        ],
    );
    assert!(!sent.contains("SECOND TIME"), "{sent}");
    assert_eq!(
        user.json("show kr-crash", 0).await["uncertain"],
        Value::Null
    );
    user.expect_output(
        "preview kr-crash --include-replayed --message 0@0",
        0,
        &["A SECOND TIME"],
    )
    .await;
    let records = scenario
        .clients
        .read(&scenario.name, "read_uncommitted")
        .await;
    assert_eq!(
        records
            .iter()
            .filter(|record| record.header("redrive.replay").is_some())
            .count(),
        11
    );
}

#[tokio::test]
async fn waiting_replay_is_not_reported_as_stale() {
    let (scenario, user) = set_up("kr-waits", 30).await;
    scenario
        .create_replay(
            "first",
            json!({"action": "Replay", "selection": {"limit": 20}}),
        )
        .await;
    scenario.until_sent("first", 1).await;
    backdate(&scenario, &user, "first").await;
    let within_step = user.run("status first", 3).await;
    assert!(
        !contains_phrase(&within_step, STALE_WARNING),
        "{within_step}"
    );

    user.run("pause first", 0).await;
    scenario
        .create_replay("second", json!({"action": "Replay"}))
        .await;
    let is_waiting = |output: &String| contains_phrase(output, "waiting for another replay");
    until(
        "the second replay to wait",
        || user.run("show kr-waits", 0),
        is_waiting,
    )
    .await;
    backdate(&scenario, &user, "second").await;
    let status = user.run("status second", 3).await;
    let list = user.run("", 0).await;
    assert!(
        !contains_phrase(&status, STALE_WARNING) && !contains_phrase(&list, STALE_WARNING),
        "{status}{list}"
    );
    assert_contains(&list, &["Paused, 1 of 20 sent"]);
}

/// Replaces the managed fields, which makes the replay look as if it was last updated long ago.
async fn backdate(scenario: &Scenario, user: &User, replay: &str) {
    let entry = json!({"manager": "old", "operation": "Update", "apiVersion": "redrive.dev/v1alpha1",
        "time": "2026-01-01T00:00:00Z", "fieldsType": "FieldsV1", "fieldsV1": {"f:spec": {"f:action": {}}}});
    let patch = json!({"metadata": {"managedFields": [entry]}});
    let replace = || async {
        user.shell(
            &format!("kubectl patch dlqreplay {replay} --type merge -p '{patch}'"),
            0,
        )
        .await;
        scenario.replay(replay).await.managed_fields().len()
    };
    until(
        "the backdated entry to be the only one",
        replace,
        |managers| *managers == 1,
    )
    .await;
}
