use super::user::{CTRL_C, User, advised, assert_says};
use crate::queue::World;
use crate::support::{Cluster, Operator, Story, accept, base64, forged, reject, until};
use kube::ResourceExt;
use serde_json::{Value, json};

async fn objects(story: &Story) -> Vec<String> {
    story.replays().list(&Default::default()).await.expect("the replays").iter().map(ResourceExt::name_any).collect()
}

/// How often the message with each of the keys k0, k1, ... was replayed, as an independent consumer finds it.
async fn times_sent(story: &Story, keys: usize) -> Vec<usize> {
    let mut found = story.clients.read(&story.name, "read_uncommitted").await;
    found.retain(|record| record.header("redrive.replay").is_some());
    (0..keys).map(|key| found.iter().filter(|record| record.key == Some(format!("k{key}").into())).count()).collect()
}

#[tokio::test]
async fn an_incident_is_ended_by_the_commands_that_the_terminal_shows() {
    let (story, user) = (Story::with_one_partition("kr-incident", 40).await, User::of("kr-incident").await);
    story.start_consumer(reject()).await;
    let mut terminal = user.types("replay kr-incident --first-step 1 --reason 'a guess'");
    terminal.shows("Send 40 messages to kr-incident? [y/N]").await;
    terminal.press("y\n");
    let stopped = terminal.ends(2).await;
    assert_says(&stopped, &["Stopped: 1 of 1 message came back. Not sent: 39. 0@40 rejected"]);
    assert!(terminal.written().contains("\x1b[31mStopped"));
    user.reads(advised(&stopped, "message"), 0, &["\"a guess\"). It came back.", "Key: k0"]).await;
    let mut plain = user.on_terminal("NO_COLOR=1 kubectl redrive status kr-incident");
    plain.ends(2).await;
    assert!(!plain.written().contains('\x1b'));

    story.clients.change_rules(&story.name, accept()).await;
    let mut terminal = user.types(&format!("{} --first-step 10 --reason fixed", advised(&stopped, "rest")));
    terminal.shows("Send 40 messages to kr-incident? [y/N]").await;
    terminal.press("yes\n");
    let screen = terminal.ends(0).await;
    let drawn: Vec<_> = screen.lines().skip_while(|line| !line.ends_with("[y/N] yes")).skip(3).collect();
    let steps = ["  10   ██████████   done", "  20   ██████████   done", "  10   ██████████   done"];
    assert_eq!(drawn, [&steps[..], &["Done: 40 messages. None came back."]].concat());
    assert_eq!(times_sent(&story, 40).await, [vec![2], vec![1; 39]].concat());

    user.shell("kubectl delete dlqreplays --all", 0).await;
    user.reads("log", 0, &["all 40 done fixed", "stopped, 1 came back a guess"]).await;
}

#[tokio::test]
async fn a_replay_does_not_depend_on_an_earlier_preview_of_the_same_messages() {
    let (story, user) = (Story::with_one_partition("kr-twin", 4).await, User::of("kr-twin").await);
    story.create_replay("earlier", json!({})).await;
    story.previewed("earlier").await;
    story.start_consumer(reject()).await;
    let stopped = user.run("replay kr-twin --first-step 1 --yes", 2).await;
    assert_says(&stopped, &["0@4 rejected"]);
    user.reads("message kr-twin 0@0", 0, &["If it came back, it has a newer dead letter."]).await;
    user.shell("kubectl delete dlqreplay earlier", 0).await;
    story.clients.change_rules(&story.name, accept()).await;
    user.reads(&format!("{} --yes", advised(&stopped, "rest")), 0, &["Done: 4 messages."]).await;
}

#[tokio::test]
async fn what_came_back_is_named_by_its_dead_letter_in_this_queue() {
    let (story, user) = (Story::with_one_partition("kr-named", 3).await, User::of("kr-named").await);
    story.start_consumer(reject()).await;
    story.create_replay("looked", json!({"selection": {"limit": 1}})).await;
    let token = story.previewed("looked").await.token;
    story.create_replay("quoting", json!({"action": "Replay", "previewToken": token})).await;
    user.reads("status quoting --watch", 2, &["0@3 rejected"]).await;

    // Another group fails 0@2, as the first dead letter of its own queue.
    let other = "kr-named-other";
    story.clients.create_topic(other, 1, json!({})).await;
    let world = World { client: Cluster::shared().await.client().await, namespace: story.namespace.clone() };
    let spec = json!({"topic": {"create": "Always"}, "groupConfig": {"share.auto.offset.reset": "earliest"}});
    world.apply(other, &story.kafka.proxied(), spec).await;
    world.reaches(other, "Ready").await;
    story.clients.start_share_consumer(other, other, other, reject()).await;
    let (offsets, target) = (json!([{"partition": 0, "ranges": "2"}]), json!({"topic": other, "groupId": other}));
    story
        .create_replay("elsewhere", json!({"action": "Replay", "selection": {"offsets": offsets}, "target": target}))
        .await;
    user.reads("status elsewhere --watch", 2, &["0@2 rejected"]).await;
    let (_, status) = story.finished("elsewhere").await;
    assert_eq!((status.returned[0].dead_letter_offset, status.returned[0].in_same_queue), (0, Some(false)));
}

#[tokio::test]
async fn the_rest_never_takes_other_messages_or_sends_one_twice() {
    let (story, user) = (Story::with_one_partition("kr-rest", 80).await, User::of("kr-rest").await);
    // More come back than a status lists. The consumer starts once all of the step is sent.
    user.run("replay kr-rest --limit 70 --include-replayed --first-step 60 --yes --no-wait", 0).await;
    let first = objects(&story).await.remove(0);
    story.until_sent(&first, 60).await;
    user.reads(&format!("rest {first} --yes"), 1, &["has no rest"]).await;
    story.reject_until(140).await;
    user.run("status kr-rest --watch", 2).await;
    story.start_consumer(accept()).await;
    user.reads(&format!("rest {first} --yes"), 0, &["Done: 70 messages."]).await;
    user.run(&format!("rest {first} --yes"), 0).await;
    user.reads("rest kr-rest --yes", 0, &["has left nothing"]).await;
    assert_eq!(times_sent(&story, 80).await, [vec![2; 60], vec![1; 10], vec![0; 10]].concat());
}

#[tokio::test]
async fn the_rest_of_a_blocked_replay_keeps_its_target_and_leaves_newer_dead_letters() {
    let (story, user) = (Story::with_one_partition("kr-blocked", 4).await, User::of("kr-blocked").await);
    let wish = "kr-blocked --to kr-scratch --strategy all-at-once";
    user.reads(&format!("replay {wish} --yes"), 4, &["Blocked:", "kr-scratch"]).await;
    let mut blocked = Vec::new();
    for filter in ["--limit 1", "--message 0@3-9", ""] {
        let shown = user.run(&format!("preview {wish} {filter}"), 4).await;
        blocked.push(user.json(advised(&shown, "start"), 5).await["metadata"]["name"].clone());
    }
    story.clients.produce(&story.name, 2, 1).await;
    story.reject_until(6).await;
    story.clients.create_topic("kr-scratch", 1, json!({})).await;
    user.reads(&format!("rest {} --yes", blocked[0]), 1, &["its limit may take other messages"]).await;
    for (name, sent) in [(&blocked[1], 1), (&blocked[2], 4)] {
        user.run(&format!("rest {name} --yes"), 0).await;
        assert_eq!(story.clients.read("kr-scratch", "read_uncommitted").await.len(), sent);
    }
}

#[tokio::test]
async fn nothing_is_sent_without_a_yes_or_the_very_token() {
    let (story, user) = (Story::with_one_partition("kr-consent", 3).await, User::of("kr-consent").await);
    assert_says(&user.shell("echo y | kubectl redrive replay kr-consent", 1).await, &["3 messages", "Add --yes"]);
    for keys in ["\n", "no\n", "\x04", CTRL_C] {
        let mut terminal = user.types("replay kr-consent >log");
        terminal.shows("up to 100 a second. Send 3 messages to kr-consent? [y/N]").await;
        terminal.press(keys);
        assert_says(&terminal.ends(5).await, &["Nothing was changed."]);
    }
    assert_eq!(objects(&story).await, [""; 0]);

    let shown = user.run("preview kr-consent --key k1", 0).await;
    let name = objects(&story).await.remove(0);
    let other = user.json("preview kr-consent", 0).await["status"]["preview"]["token"].clone();
    user.reads(&format!("start {name} --token {other}"), 1, &["another preview"]).await;
    story.start_consumer(accept()).await;
    let ended = user.json(&format!("{} --reason late", advised(&shown, "start")), 0).await;
    assert_eq!((&ended["spec"]["reason"], ended["spec"].get("ttlSecondsAfterFinished")), (&json!("late"), None));
    user.reads(advised(&shown, "start"), 1, &["was started already"]).await;
    let shown = user.run("preview kr-consent", 0).await;
    let ended = user.json(&format!("{} --dismiss", advised(&shown, "start")), 0).await;
    assert_eq!(ended["status"]["progress"]["dismissed"], 2);
    assert_eq!(times_sent(&story, 3).await, [0, 1, 0]);
}

#[tokio::test]
async fn a_replay_outlives_ctrl_c_and_is_steered_by_the_name_of_its_queue() {
    let (story, user) = (Story::with_one_partition("kr-steer", 30).await, User::of("kr-steer").await);
    let mut terminal = user.types("replay kr-steer --yes --step-timeout 10m");
    terminal.shows("10 of 30 sent, 0 done, none came back. Group kr-steer has no consumer").await;
    terminal.press(CTRL_C);
    let left = terminal.ends(3).await;
    let piped = user.run(&format!("{} --timeout 1s", advised(&left, "status")), 3).await;
    assert!(left.contains('░') && !piped.contains(['░', '\x1b']));
    user.reads("pause kr-steer", 0, &["is paused: 10 of 30 sent"]).await;
    assert_eq!(user.json("pace kr-steer 7", 0).await["spec"]["messagesPerSecond"], 7);
    user.run(advised(&user.run("status kr-steer --watch", 4).await, "resume"), 0).await;
    let name = objects(&story).await.remove(0);
    assert_eq!(user.run("__complete cancel ''", 0).await, format!("{name}\n:4\n"));

    story.create_replay("second", json!({"action": "Replay", "suspend": true})).await;
    user.reads("cancel kr-steer", 1, &["Name one", "second", &name]).await;
    assert_eq!(user.json("cancel second", 0).await["spec"]["cancel"], true);
    user.reads("pause second", 1, &["has ended already"]).await;

    let mut terminal = user.types("status kr-steer -w");
    terminal.shows("Ctrl-C leaves it running.").await;
    user.shell(&format!("kubectl delete dlqreplay {name}"), 0).await;
    assert_says(&terminal.ends(5).await, &["was deleted"]);
}

#[tokio::test]
async fn an_operator_that_is_down_is_named_and_nothing_is_claimed() {
    let (story, user) = (Story::with_one_partition("kr-down", 3).await, User::of("kr-down").await);
    story.create_replay("running", json!({"action": "Replay", "selection": {"limit": 1}})).await;
    story.until_sent("running", 1).await;
    story.operator.kill();
    let mut terminal = user.types("replay kr-down --yes");
    terminal.shows("Taking the preview.").await;
    terminal.press(CTRL_C);
    assert_says(&terminal.ends(5).await, &["Nothing was changed."]);
    story.patch_replay("running", json!({"suspend": true})).await;
    assert!(!user.run("status running", 3).await.contains("It goes on"));
    let silent = ["The operator does not answer.", "kubectl get pods"];
    tokio::join!(
        user.reads("", 0, &["kr-down"]),
        user.reads("messages kr-down", 1, &silent),
        user.reads("replay kr-down --yes", 1, &silent),
        user.reads("check", 1, &silent),
        user.reads("pause running", 3, &["has not confirmed it"]),
    );
    let status = user.run("status running", 3).await;
    assert!(status.contains("No news for a while") && !status.contains("It goes on"), "{status}");
    assert_says(&status, &["A pause is saved, but the operator has not confirmed it yet."]);
    let watched = user.run("status running --watch --timeout 1s", 3).await;
    assert_eq!(watched.matches("No news for a while").count(), 2, "at once, and at the end: {watched}");
    user.reads("", 0, &["The replay of kr-down/kr-down: No news for a while"]).await;
    assert_eq!(objects(&story).await, ["running"]);
}

#[tokio::test]
async fn the_commands_of_the_manual_work_in_their_order() {
    let (story, user) = (Story::with_one_partition("kr-manual", 200).await, User::of("kr-manual").await);
    story.start_consumer(accept()).await;
    let manual = include_str!("../../docs/reference/kubectl-redrive.md").replace("payments", "kr-manual");
    for block in manual.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()) {
        let mut terminal = user.on_terminal(block);
        terminal.press("y\n");
        terminal.ends(0).await;
    }
    assert_eq!(times_sent(&story, 200).await, [vec![1; 3], vec![0], vec![1; 196]].concat());
}

#[tokio::test]
async fn the_name_of_a_queue_means_neither_an_idle_namesake_nor_a_dismissal() {
    let (story, user) = (Story::with_one_partition("kr-names", 30).await, User::of("kr-names").await);
    story.create_replay("kr-names", json!({})).await;
    story.create_replay("running", json!({"action": "Replay"})).await;
    story.until_sent("running", 10).await;
    user.reads("cancel kr-names", 1, &["Name the one that runs: running"]).await;
    user.shell("kubectl delete dlqreplay kr-names", 0).await;
    user.run("cancel kr-names", 0).await;
    user.run("dismiss kr-names --message 0@29 --yes", 0).await;
    story.start_consumer(accept()).await;
    user.reads("rest kr-names --yes", 0, &["Done: 19 messages."]).await;
}

#[tokio::test]
async fn a_replay_that_is_cancelled_before_the_ledger_knows_it_has_a_rest() {
    let (story, user) = (Story::with_one_partition("kr-early", 5).await, User::of("kr-early").await);
    story.start_consumer(accept()).await;
    story.create_replay("other", json!({"action": "Replay", "selection": {"limit": 1}})).await;
    let owner = story.finished("other").await.1.owner.expect("an owner");
    story.create_replay("early", json!({})).await;
    story.previewed("early").await;
    story.patch_replay("early", json!({"action": "Replay", "cancel": true})).await;
    story.finished("early").await;
    // The moment between getting an owner and the first entry is too short to aim a cancel at.
    let owned = kube::api::Patch::Merge(json!({"status": {"owner": owner}}));
    story.replays().patch_status("early", &Default::default(), &owned).await.expect("it is taken");
    user.run("rest early --yes", 0).await;
    assert_eq!(times_sent(&story, 5).await, [1; 5]);
}

#[tokio::test]
async fn a_blocked_preview_advises_only_what_can_be_followed() {
    let (story, user) = (Story::with_one_partition("kr-advice", 1).await, User::of("kr-advice").await);
    let shown = user.run("preview kr-advice --to dlq.kr-advice", 4).await;
    assert_says(&shown, &["dlq.kr-advice is a dead-letter topic"]);
    assert!(!shown.contains("--token"), "{shown}");

    story.clients.produce(&story.name, 1, 1).await;
    let mut letter = forged(&story.name, &story.name, 0, 1, json!({}));
    letter["headers"][4] = json!(["__dlq.errors.message", base64(&"x".repeat(5000))]);
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [letter]})).await;
    story.clients.create_topic("kr-advice-to", 1, json!({})).await;
    let replay = "replay kr-advice --to kr-advice-to --strategy all-at-once --yes";
    user.reads(replay, 4, &["--error-headers drop"]).await;
    user.run(&format!("{replay} --error-headers drop"), 0).await;
    assert_eq!(story.clients.read("kr-advice-to", "read_committed").await.len(), 2);
}

#[tokio::test]
async fn a_queue_that_is_not_ready_is_warned_of_before_the_question() {
    const WARNING: &str = "kr-unready is not ready. A replay waits for that, then sends by itself.";
    let (story, user) = (Story::with_one_partition("kr-unready", 2).await, User::of("kr-unready").await);
    assert!(!user.run("preview kr-unready", 0).await.contains("not ready"));
    let spec = json!({"spec": {"topic": {"config": {"segment.ms": "soon"}}}});
    user.shell(&format!("kubectl patch sharegroupdlq kr-unready --type merge -p '{spec}'"), 0).await;
    story.until_dlq("Ready", "False").await;
    user.reads("preview kr-unready", 0, &[WARNING, "segment.ms"]).await;
    user.reads("replay kr-unready", 1, &[WARNING, "--yes"]).await;
    assert!(!user.run("dismiss kr-unready --yes", 0).await.contains("not ready"), "a dismissal does not wait");
}

/// A hundred messages were at the same offset of a topic that was made anew each time, and that the group has no offsets for.
#[tokio::test]
async fn the_rest_keeps_its_source_topics_and_tells_copies_from_one_offset_apart() {
    let (story, user) = (Story::with_one_partition("kr-copies", 1).await, User::of("kr-copies").await);
    story.clients.create_topic("kr-copies-from", 1, json!({})).await;
    story.clients.create_topic("kr-copies-to", 1, json!({})).await;
    let letter = |i| forged(&story.name, "kr-copies-from", 0, 0, json!({"value": base64(&format!("copy{i}"))}));
    let records: Value = (0..100).map(letter).collect();
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": records})).await;
    let replay = "replay kr-copies --source-topic kr-copies-from --to kr-copies-to --strategy all-at-once";
    user.run(&format!("{replay} --pace 1 --yes --no-wait"), 0).await;
    let first = objects(&story).await.remove(0);
    story.until_sent(&first, 1).await;
    user.run(&format!("cancel {first}"), 0).await;
    user.run(&format!("rest {first} --pace 100 --yes"), 0).await;
    let sent = story.clients.read("kr-copies-to", "read_uncommitted").await;
    assert_eq!(sent.len(), 100);
}

#[tokio::test]
async fn what_a_crash_has_cut_off_is_named_until_it_is_sent_or_dismissed() {
    const CUT_OFF: &str = "Consumers with read_committed did not get them";
    let (story, user) = (Story::with_one_partition("kr-crash", 12).await, User::of("kr-crash").await);
    story.apply_dlq(json!({"groupConfig": {"share.isolation.level": "read_committed"}})).await;
    let heard = async || story.until_dlq("Ready", "True").await.status.and_then(|status| status.observed_generation);
    until("the isolation level", heard, |generation| *generation == Some(2)).await;
    story.cut_off_first_slice("cut", json!({})).await;
    let _next = Operator::start(&story.namespace, &[]).await;
    assert_eq!(story.finished("cut").await.0, "Interrupted");
    story.start_consumer(accept()).await;
    user.reads("rest cut --yes", 0, &["cut off while sending 10 messages", "Done: 2 messages."]).await;
    user.reads("preview kr-crash", 0, &["No other dead letter matches", "10 dead letters left out as uncertain"]).await;
    user.reads("message kr-crash 0@0", 0, &["Cut off on its way to kr-crash", "did not get that copy"]).await;
    user.reads("messages kr-crash", 0, &["while sending 10 messages", CUT_OFF, "--message 0@0-9"]).await;

    user.run("dismiss kr-crash --include-replayed --message 0@4 --yes", 0).await;
    let shown = user.run("show kr-crash", 0).await;
    assert_says(&shown, &["while sending 9 messages", CUT_OFF, "--message 0@0-3,0@5-9"]);
    let sent = user.run(&format!("{} --yes", advised(&shown, "replay")), 0).await;
    assert_says(&sent, &["9 messages were cut off on the way", "Done: 9 messages."]);
    assert!(!sent.contains("SECOND TIME"), "{sent}");
    assert_eq!(user.json("show kr-crash", 0).await["uncertain"], Value::Null);
    user.reads("preview kr-crash --include-replayed --message 0@0", 0, &["A SECOND TIME"]).await;
    let committed = story.clients.read(&story.name, "read_committed").await;
    assert_eq!(committed.iter().filter(|record| record.header("redrive.replay").is_some()).count(), 11);
}

#[tokio::test]
async fn a_replay_that_waits_for_a_paused_one_is_no_sign_that_the_operator_is_down() {
    let (story, user) = (Story::with_one_partition("kr-waits", 30).await, User::of("kr-waits").await);
    story.create_replay("first", json!({"action": "Replay", "selection": {"limit": 20}})).await;
    story.until_sent("first", 10).await;
    user.run("pause first", 0).await;
    story.create_replay("second", json!({"action": "Replay"})).await;
    until("that it waits", || user.run("show kr-waits", 0), |shown| shown.contains("waits for another replay")).await;
    // As if it was last written long ago.
    let entry = json!({"manager": "old", "operation": "Update", "apiVersion": "redrive.dev/v1alpha1",
        "time": "2026-01-01T00:00:00Z", "fieldsType": "FieldsV1", "fieldsV1": {"f:spec": {"f:action": {}}}});
    let aged = json!({"metadata": {"managedFields": [entry]}});
    let age = || async {
        user.shell(&format!("kubectl patch dlqreplay second --type merge -p '{aged}'"), 0).await;
        story.replay("second").await.managed_fields().len()
    };
    until("that nobody has written since", age, |writers| *writers == 1).await;
    let (status, list) = (user.run("status second", 3).await, user.run("", 0).await);
    assert!(!status.contains("No news") && !list.contains("No news"), "{status}{list}");
    assert_says(&list, &["paused, 10 of 20 sent"]);
}
