//! Follows a guide from top to bottom on a terminal.

use super::transcript::{Example, GENERATED_NAME, TOKEN};
use crate::docs::{captures, read};
use crate::plugin::user::User;
use crate::support::until;

/// Pairs a name in the guide with the one that its test uses on the shared servers.
#[derive(Clone, Default)]
pub struct Names(Vec<(String, String)>);

impl Names {
    /// The tag replaces the end of each name, so that lines wrap as they do in the guide.
    pub fn tagged(tag: &str) -> Self {
        let pair = |name: &str| {
            (
                name.to_owned(),
                format!("{}{tag}", &name[..name.len() - tag.len()]),
            )
        };
        Self(
            ["shop", "orders", "billing", "mailer", "resender"]
                .map(pair)
                .into(),
        )
    }

    pub fn insert(&mut self, documented: &str, actual: &str) {
        self.0.push((documented.into(), actual.into()));
    }

    pub fn actual(&self, text: &str) -> String {
        self.0
            .iter()
            .fold(text.into(), |text, (documented, actual)| {
                text.replace(documented, actual)
            })
    }

    fn documented(&self, text: &str) -> String {
        self.0
            .iter()
            .rfold(text.into(), |text, (documented, actual)| {
                text.replace(actual, documented)
            })
    }
}

pub struct Reader {
    pub user: User,
    pub names: Names,
    path: String,
    unread: String,
    failed_exit_codes: Vec<i32>,
    /// The commands whose output differs from the guide. The list is reported at the end, so that
    /// one run shows everything that a change has outdated.
    outdated: Vec<String>,
}

impl Reader {
    pub async fn open(guide: &str, names: &Names) -> Self {
        Self {
            names: names.clone(),
            ..Self::open_as(guide, User::in_namespace(&names.actual("shop")).await)
        }
    }

    /// Keeps the guide's own names, for a user who shares no server with other tests.
    pub fn open_as(guide: &str, user: User) -> Self {
        let path = format!("docs/how-to/{guide}.md");
        Self {
            user,
            names: Names::default(),
            unread: read(&path),
            path,
            failed_exit_codes: Vec::new(),
            outdated: Vec::new(),
        }
    }

    /// Follows the guide up to this text, where something happens outside the terminal.
    pub async fn follow_until(&mut self, text: &str) {
        let end = self
            .unread
            .find(text)
            .unwrap_or_else(|| panic!("the rest of {} lacks {text:?}", self.path));
        self.follow(end).await;
    }

    /// Follows the rest. The guide's commands must have succeeded, apart from these exit codes.
    pub async fn finish(mut self, failed_exit_codes: &[i32]) {
        self.follow(self.unread.len()).await;
        assert!(
            self.outdated.is_empty(),
            "{} shows other output for {:#?}",
            self.path,
            self.outdated
        );
        assert_eq!(self.failed_exit_codes, failed_exit_codes);
    }

    async fn follow(&mut self, length: usize) {
        let passage: String = self.unread.drain(..length).collect();
        for block in passage.split("```").skip(1).step_by(2) {
            if let Some(block) = block.strip_prefix("console\n") {
                for example in Example::parse_all(block) {
                    self.run(&example).await;
                }
            } else if let Some((file, text)) = block
                .strip_prefix("yaml\n# ")
                .and_then(|rest| rest.split_once('\n'))
            {
                self.user.write(file, &self.names.actual(text));
            }
        }
    }

    async fn run(&mut self, example: &Example<'_>) {
        // On a busy machine, the list of queues can miss its time limit. It changes nothing, so it
        // may run again.
        let is_whole = |(_, text): &(i32, String)| !text.contains("could not count quickly");
        let (code, transcript) = until("a whole output", || self.enter(example), is_whole).await;
        self.failed_exit_codes
            .extend(Some(code).filter(|code| *code != 0));

        for pattern in [TOKEN, GENERATED_NAME] {
            self.note_copied(pattern, &transcript);
        }
        let output = self.names.documented(&transcript);
        println!("--- {}\n$ {}\n{output}\n---", self.path, example.command);
        if !example.matches(&output) {
            self.outdated.push(example.command.into());
        }
    }

    /// Returns the command's exit code and transcript.
    async fn enter(&self, example: &Example<'_>) -> (i32, String) {
        let mut terminal = self.user.on_terminal(&self.names.actual(example.command));
        for (answered, answer) in example.answers().enumerate() {
            let transcript = async || terminal.transcript();
            until("a prompt", transcript, |text| {
                text.matches("[y/N").count() > answered
            })
            .await;
            terminal.press(&format!("{answer}\n"));
        }
        let code = terminal.exit_code().await;
        (
            code.expect("no signal ends the command"),
            terminal.transcript(),
        )
    }

    /// A reader copies a token or a name from their own output.
    fn note_copied(&mut self, pattern: &str, output: &str) {
        let first = |text: &str| captures(&format!("({pattern})"), text).into_iter().next();
        if let (Some(actual), Some(documented)) = (first(output), first(&read(&self.path))) {
            self.names.insert(&documented, &actual);
        }
    }
}
