//! A producer renames the card field, on a queue with the example's masks and approval.

use super::sensitive_data::install;
use crate::plugin::user::{User, assert_contains, contains_phrase, suggested_command};
use crate::support::{Clients, Cluster, Kafka, Operator, accept, base64, resync_often, until};
use serde_json::{Value, json};

/// The name of the namespace, the topic, the share group and the queue.
const NAME: &str = "renamed";
const CARD: &str = "4012888888881881";
const RENAME: &str = ".card.pan = .card.number | del(.card.number)";
const TRUNCATED: &str = r#"{"amount":22,"card":{"pan":"4012888888881881"#;
const EKS_USER: &str = "arn:aws:sts::1:assumed-role/oncall/botocore-session-1798761600";

fn payment(id: usize, field: &str) -> String {
    format!(r#"{{"id":{id},"card":{{"{field}":"{CARD}"}}}}"#)
}

fn record(customer: usize, value: &str) -> Value {
    json!({"key": base64(&format!("c{customer}@example.com")), "value": base64(value)})
}

struct Incident {
    user: User,
    clients: Clients,
    operator: Operator,
}

#[tokio::test]
async fn approver_declines_one_fix_and_approves_the_next() {
    // Only a resync compares the protections of queues.
    resync_often();
    let cluster = Cluster::without_crds().await;
    let incident = Incident::start(&cluster).await;
    incident.previewer_finds_the_cause().await;
    incident.unmasked_export_logs_positions().await;
    incident.first_fix_is_declined().await;
    incident
        .retries_go_on_until_the_second_fix_is_approved()
        .await;
    incident.log_outlives_the_objects().await;
    incident.repair_cannot_be_compared_while_masked().await;
    incident.second_group_inherits_the_masks().await;
}

impl Incident {
    /// Of 40 payments, every fifth has the renamed field and is rejected. The next two fail until
    /// they are retried.
    async fn start(cluster: &Cluster) -> Self {
        let user = User::of_cluster(cluster, NAME).await;
        install(cluster, &user, NAME).await;
        let operator = Operator::start_as(cluster, NAME, "redrive", &[]).await;
        let kafka = Kafka::shared().await;
        let clients = kafka.clients();
        clients.create_topic(NAME, 1, json!({})).await;

        let mut queue: Value =
            serde_saphyr::from_str(include_str!("../../manifests/examples/sensitive-data.yaml"))
                .expect("YAML");
        queue["metadata"] = json!({"name": NAME});
        queue["spec"]["groupId"] = json!(NAME);
        queue["spec"]["kafka"] = json!({"bootstrapServers": kafka.direct()});
        queue["spec"]["groupConfig"] = json!({"share.auto.offset.reset": "earliest"});
        user.write("queue.json", &queue.to_string());
        user.shell(
            "kubectl create -f queue.json && kubectl wait -f queue.json --for=condition=Ready \
             --timeout=90s",
            0,
        )
        .await;

        let incident = Self {
            user,
            clients,
            operator,
        };
        incident
            .produce(
                (0..40)
                    .map(|id| record(id, &payment(id, if id % 5 == 0 { "number" } else { "pan" })))
                    .collect(),
            )
            .await;
        let rejected = json!({"then": "REJECT", "offsets": "0,5,10,15,20,25,30,35"});
        let released = json!({"then": "RELEASE", "offsets": "40,41"});
        let rules = json!({"default": "ACCEPT", "rules": [rejected, released, {"then": "REJECT", "value": base64(TRUNCATED)}]});
        incident
            .clients
            .start_share_consumer(NAME, NAME, NAME, rules)
            .await;
        incident
    }

    async fn produce(&self, records: Vec<Value>) {
        self.clients
            .request("produce", json!({"topic": NAME, "records": records}))
            .await;
    }

    async fn set_auto_replay(&self, policy: Value) {
        let patch = json!({"spec": {"autoReplay": policy}});
        self.user
            .shell(
                &format!("kubectl patch sharegroupdlq {NAME} --type merge -p '{patch}'"),
                0,
            )
            .await;
    }

    /// Returns what the consumer has processed after the 32 sound payments, once that is at least
    /// `count`.
    async fn until_recovered(&self, count: usize) -> Vec<String> {
        until(
            "the payments",
            || self.clients.accepted(NAME),
            |all| all.len() >= 32 + count,
        )
        .await
        .split_off(32)
    }

    /// Returns the command that approves the request.
    async fn request(&self, flags: &str) -> String {
        let waiting = self
            .user
            .run(&format!("replay {NAME} {flags} --yes --as editor"), 4)
            .await;
        suggested_command(&waiting, "approve").into()
    }

    async fn previewer_finds_the_cause(&self) {
        let why = || self.user.run("why renamed --as previewer", 0);
        until("the cause", why, |output| {
            contains_phrase(output, "8 when .card.pan == null")
        })
        .await;
        self.user
            .expect_output(
                "message renamed 0@1 --as previewer",
                0,
                &[r#""number": "****1881""#],
            )
            .await;
        for command in [
            "why renamed -o json",
            "messages renamed",
            "message renamed 0@1",
            "export renamed",
            "find number",
        ] {
            let output = self.user.run(&format!("{command} --as previewer"), 0).await;
            assert!(
                !output.contains(&CARD[..12]) && !output.contains("example.com"),
                "{output}"
            );
        }
    }

    async fn unmasked_export_logs_positions(&self) {
        self.user
            .expect_output(
                "export renamed --limit 3 --unmask --reason audit --as unmasker",
                0,
                &[CARD],
            )
            .await;
        let log = self.operator.log();
        assert!(
            log.lines()
                .any(|line| line.contains("unmasker") && line.contains(r#""0@0,0@1,0@2""#)),
            "{log}"
        );
    }

    async fn first_fix_is_declined(&self) {
        let user = &self.user;
        let approve = self.request("--edit 'del(.card)'").await;
        for (flags, denial) in [
            (
                "--reason no --yes --as approver",
                "--reason needs --decline",
            ),
            ("--decline --reason ' ' --as approver", "needs a reason"),
            (
                "--decline --reason no --as previewer",
                "Ask for the role redrive-approver",
            ),
        ] {
            user.expect_output(&format!("{approve} {flags}"), 1, &[denial])
                .await;
        }

        user.expect_output(
            &format!("{approve} --decline --reason 'It drops the card' --as approver"),
            0,
            &["Declined"],
        )
        .await;
        user.expect_output(
            &format!("{approve} --yes --as approver"),
            1,
            &["is not waiting for an approval (declined)"],
        )
        .await;
        let status = user.run(&approve.replace("approve ", "status "), 5).await;
        assert_contains(&status, &["Declined by approver: It drops the card"]);
        assert!(!status.contains("redrive rest"), "{status}");
        user.expect_output(
            "rest renamed --yes",
            1,
            &["was declined, so it cannot be continued"],
        )
        .await;
    }

    async fn retries_go_on_until_the_second_fix_is_approved(&self) {
        let approve = self
            .request(&format!("--edit '{RENAME}' --set-header ticket=PAY-2291"))
            .await;
        self.set_auto_replay(json!({"delay": "1s"})).await;
        let (successor, unrelated) = (payment(40, "pan"), payment(41, "pan"));
        self.produce(vec![record(5, &successor), record(41, &unrelated)])
            .await;
        self.until_recovered(1).await;
        let state = || {
            self.user.shell(
                "kubectl get sharegroupdlq renamed -o jsonpath={.status.autoReplay.state}",
                0,
            )
        };
        until("the successor to wait", state, |state| {
            state == "WaitingForReplay"
        })
        .await;
        self.user
            .expect_output("queues", 0, &["Waiting for approval"])
            .await;

        self.user
            .run(&format!("{approve} --yes --as approver"), 0)
            .await;
        let repaired = (0..40).step_by(5).map(|id| payment(id, "pan"));
        assert_eq!(
            self.until_recovered(10).await,
            [vec![unrelated], repaired.collect(), vec![successor]].concat()
        );
        self.user
            .shell(
                "kubectl wait dlqreplays --all --for=condition=Finished --timeout=90s",
                0,
            )
            .await;
        self.set_auto_replay(Value::Null).await;
    }

    async fn log_outlives_the_objects(&self) {
        self.user.shell("kubectl delete dlqreplays --all", 0).await;
        let declined = "was declined by approver: It drops the card del(.card)";
        let approved = format!("was approved by approver {RENAME} set the header ticket=…");
        self.user
            .expect_output("log renamed --as previewer", 0, &[declined, &approved])
            .await;
        assert!(
            !self
                .user
                .run("log renamed -o json", 0)
                .await
                .contains("PAY-2291")
        );
    }

    async fn repair_cannot_be_compared_while_masked(&self) {
        let user = &self.user;
        self.produce(vec![record(50, TRUNCATED)]).await;
        until(
            "the dead letter",
            || user.json("messages renamed", 0),
            |list| list["matching"] == 1,
        )
        .await;

        let author = format!("--as {EKS_USER} --as-group system:masters");
        user.expect_output(&format!("check {author}"), 0, &["does not name one person"])
            .await;
        user.write("repair.sh", r#"sed -i 's/:22,/:2200,/; s/$/"}}/' "$1""#);
        let edit =
            format!("kubectl redrive edit renamed 0@10 --yes --unmask --reason repair {author}");
        let waiting = user
            .shell(
                &format!("TMPDIR=$HOME KUBE_EDITOR='sh repair.sh' {edit}"),
                4,
            )
            .await;
        assert_contains(&waiting, &["The file holds unmasked values"]);
        user.shell(
            waiting
                .lines()
                .find(|line| line.starts_with("  rm "))
                .expect("a command"),
            0,
        )
        .await;
        user.shell(&format!("grep -r {CARD} ."), 1).await;

        let approve = suggested_command(&waiting, "approve");
        let masked = self.review(&format!("{approve} --as approver")).await;
        assert_contains(
            &masked,
            &["cannot compare", "add --unmask", "does not name one person"],
        );
        let unmasked = self
            .review(&format!("{approve} --unmask --reason review"))
            .await;
        assert_contains(&unmasked, &[":22,", ":2200,"]);
        assert!(
            !masked.contains(CARD) && !contains_phrase(&unmasked, "cannot compare"),
            "{masked}{unmasked}"
        );
    }

    /// Returns what the command shows, and leaves the request waiting.
    async fn review(&self, command: &str) -> String {
        let mut terminal = self.user.run_on_terminal(command);
        terminal.wait_for("[y/N]").await;
        terminal.press("n\n");
        terminal.wait_for_exit(5).await
    }

    async fn second_group_inherits_the_masks(&self) {
        let user = &self.user;
        let first = format!(
            "create a-renamed --bootstrap-server {} --yes",
            Kafka::shared().await.direct()
        );
        user.expect_output(
            &first,
            0,
            &["its queue gets no masks", "use --like renamed"],
        )
        .await;

        self.clients
            .start_share_consumer("fraud", "renamed-fraud", NAME, accept())
            .await;
        let planned = async || {
            user.json("create renamed-fraud --dry-run=client", 0).await["items"][0]["spec"].take()
        };
        let spec = until("the group's topic", planned, |spec| {
            spec["payload"].is_object()
        })
        .await;
        assert_eq!(
            json!([
                spec["payload"]["mask"][0]["pattern"],
                spec["approval"]["required"]
            ]),
            json!(["CardNumber", "Edits"])
        );

        self.clients
            .start_share_consumer("weaker", "a-renamed", NAME, accept())
            .await;
        let weaker = || user.shell("kubectl get sharegroupdlq a-renamed -o json", 0);
        let status = until("the warning", weaker, |status| {
            status.contains("LessProtected")
        })
        .await;
        assert_contains(&status, &["ShareGroupDLQ renamed/renamed has a mask"]);
    }
}
