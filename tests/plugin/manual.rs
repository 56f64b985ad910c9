//! The commands that the README and the manual print, as they stand there.

use super::user::User;
use crate::support::{Story, accept};

/// The kubectl commands in their blocks are run here. For all others see tests/docs/commands.rs.
pub const PAGES: [&str; 6] = ["queries", "replay", "queues", "permissions", "gitops", "troubleshooting"];

/// With the test's own namespace and queue.
fn page(path: &str, name: &str) -> String {
    std::fs::read_to_string(path).expect(path).replace("shop", name).replace("orders", name)
}

fn blocks<'p>(page: &'p str, language: &'p str) -> impl Iterator<Item = &'p str> {
    page.split("```").skip(1).step_by(2).filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

async fn incident(name: &str) -> (Story, User) {
    let (story, user) = (Story::with_one_partition(name, 12).await, User::of(name).await);
    story.start_consumer(accept()).await;
    std::fs::create_dir_all(user.file("manifests/examples")).expect("a folder");
    for example in ["manifests/examples/preview.yaml", "manifests/examples/query.yaml"] {
        user.write(example, &page(example, name));
    }
    (story, user)
}

#[tokio::test]
async fn the_readme_leads_through_an_incident() {
    let (story, user) = incident("readme").await;
    let readme = page("README.md", "readme").replace("kafka.readme.svc:9092", &story.kafka.proxied());
    user.write("queue.yaml", blocks(&readme, "yaml").next().expect("a queue"));
    user.shell("kubectl apply -f queue.yaml", 0).await;
    story.clients.stop_share_consumer("readme").await;
    for block in blocks(&readme, "sh") {
        let mut terminal = user.on_terminal(block);
        if block.contains("redrive replay") {
            terminal.shows("[y/N]").await;
            story.start_consumer(accept()).await;
            terminal.press("y\n");
        }
        terminal.ends(0).await;
    }
    assert_eq!(story.clients.read("readme", "read_committed").await.len(), 24);
}

/// Commands that exclude each other, as a dismissal and a start do, are tried first and as dry runs.
#[tokio::test]
async fn the_kubectl_commands_of_the_pages_work() {
    let (story, user) = incident("pages").await;
    user.shell("kubectl apply -f manifests/examples/preview.yaml", 0).await;
    let token = story.previewed("pages-first").await.token;
    let text = PAGES.map(|name| page(&format!("docs/{name}.md"), "pages")).concat();
    let text = text.replace("pv1-...", &token).replace("|\n  xargs", "| xargs").replace(" --watch", "");
    let lines = blocks(&text, "").chain(blocks(&text, "sh")).flat_map(str::lines);
    let lines = lines.map(|line| line.trim_start_matches([' ', '$']));
    let commands = lines.filter(|line| line.starts_with("kubectl")).filter_map(|line| line.split(" #").next());
    let changes = |command: &&str| [" patch ", " delete ", " annotate "].iter().any(|verb| command.contains(verb));
    let (dry, others): (Vec<_>, Vec<_>) = commands.partition(changes);
    for command in dry {
        user.shell(&format!("{command} --dry-run=server"), 0).await;
    }
    for command in others {
        user.shell(command, 0).await;
    }
    assert_eq!(story.replayed("pages", "pages-first", "read_committed").await.len(), 12);
}
