//! Runs the kubectl commands in the README and the documentation exactly as they are written.

use super::user::User;
use crate::support::{Scenario, accept};

/// The pages whose kubectl commands run here, in this order. See tests/docs/commands.rs for all
/// other commands.
pub const PAGES: [&str; 5] = [
    "docs/reference/queries.md",
    "docs/reference/replays.md",
    "docs/how-to/queues.md",
    "docs/reference/gitops.md",
    "docs/how-to/troubleshooting.md",
];

/// Reads a file and replaces the example namespace and queue with the test's own.
fn read_renamed(path: &str, name: &str) -> String {
    std::fs::read_to_string(path)
        .expect(path)
        .replace("shop", name)
        .replace("orders", name)
}

/// Returns the contents of the fenced code blocks that have the given language tag.
pub fn code_blocks<'p>(page: &'p str, language: &'p str) -> impl Iterator<Item = &'p str> {
    page.split("```")
        .skip(1)
        .step_by(2)
        .filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

/// Sets up a queue with 12 dead letters, a working consumer, and a user who has the example
/// manifests.
async fn set_up_incident(name: &str) -> (Scenario, User) {
    let scenario = Scenario::with_one_partition(name, 12).await;
    let user = User::in_namespace(name).await;
    scenario.start_consumer(accept()).await;
    std::fs::create_dir_all(user.path("manifests/examples")).expect("the directory is created");
    for example in [
        "manifests/examples/preview.yaml",
        "manifests/examples/query.yaml",
    ] {
        user.write(example, &read_renamed(example, name));
    }
    (scenario, user)
}

#[tokio::test]
async fn readme_commands_resolve_an_incident() {
    let (scenario, user) = set_up_incident("readme").await;
    let readme = read_renamed("README.md", "readme")
        .replace("kafka.readme.svc:9092", &scenario.kafka.proxied());
    // Other tests' groups are on the same broker. The test of `--all` is in `creating`.
    let readme = readme.replace("create --all", "create readme --yes");
    user.shell("kubectl delete sgdlq readme", 0).await;
    scenario.clients.stop_share_consumer("readme").await;
    for block in code_blocks(&readme, "sh") {
        let mut terminal = user.on_terminal(block);
        if block.contains("redrive replay") {
            terminal.wait_for("[y/N]").await;
            scenario.start_consumer(accept()).await;
            terminal.press("y\n");
        }
        terminal.wait_for_exit(0).await;
    }
    assert_eq!(
        scenario
            .clients
            .read("readme", "read_committed")
            .await
            .len(),
        24
    );
}

#[tokio::test]
async fn documented_kubectl_commands_succeed() {
    let (scenario, user) = set_up_incident("pages").await;
    user.shell("kubectl apply -f manifests/examples/preview.yaml", 0)
        .await;
    let token = scenario.until_previewed("pages-first").await.token;
    let text = PAGES.map(|path| read_renamed(path, "pages")).concat();
    let text = text
        .replace("pv1-...", &token)
        .replace("|\n  xargs", "| xargs")
        .replace(" --watch", "");
    let lines = code_blocks(&text, "")
        .chain(code_blocks(&text, "sh"))
        .flat_map(str::lines);
    let lines = lines.map(|line| line.trim_start_matches([' ', '$']));
    let commands = lines
        .filter(|line| line.starts_with("kubectl"))
        .filter_map(|line| line.split(" #").next());

    // Some commands conflict, such as dismissing and starting the same replay, so edits and
    // deletions run first as dry runs.
    let modifies_object = |command: &&str| {
        [" patch ", " delete ", " annotate "]
            .iter()
            .any(|verb| command.contains(verb))
    };
    let (dry_runs, real_runs): (Vec<_>, Vec<_>) = commands.partition(modifies_object);
    for command in dry_runs {
        user.shell(&format!("{command} --dry-run=server"), 0).await;
    }
    for command in real_runs {
        user.shell(command, 0).await;
    }
    assert_eq!(
        scenario
            .replayed("pages", "pages-first", "read_committed")
            .await
            .len(),
        12
    );
}

/// The adoption guide shows this only for a consumer group.
#[tokio::test]
async fn share_group_replay_leaves_out_what_a_script_resent() {
    let (scenario, user) = set_up_incident("adopted").await;
    // The new records have the keys and values of the first five messages.
    scenario.clients.produce("adopted", 5, 1).await;
    user.run("messages adopted --skip-republished", 0).await;
    user.run("replay adopted --skip-republished --yes", 0).await;
    assert_eq!(
        scenario
            .clients
            .read("adopted", "read_committed")
            .await
            .len(),
        12 + 5 + 7
    );
}
