//! Checks the promises of docs/reference/compatibility.md against fixtures that released versions
//! produced.

mod breaks;
pub mod dashboard;
mod interface;
mod packs;
pub mod plugin;
pub mod queue;
mod snapshot;
mod states;
mod stored;
mod upgrade;

pub use self::plugin::current_plugin;

use redrive::api::QueueKind;
use serde_json::Value;

/// A fixture directory, named after the released commit. Each subdirectory holds a further queue of
/// that release.
#[derive(Clone, Copy, Debug)]
struct Release(&'static str);

const FE5CB2A: Release = Release("fe5cb2a");
const C4CC839: Release = Release("c4cc839");
const R1A606706: Release = Release("1a606706");
const R675E2EE2: Release = Release("675e2ee2");
const C810515B: Release = Release("c810515b");
const R13D845B1: Release = Release("13d845b1");
/// The last release, and the only one whose interface is recorded too.
const R4FB64C40: Release = Release("4fb64c40");

const AUTOMATIC: Release = Release("1a606706/automatic");
const CONSUMER_GROUP: Release = Release("1a606706/consumer-group");
const EDITS: Release = Release("1a606706/edits");
const EXPIRED: Release = Release("1a606706/expired");
const CONSUMER_GROUP_675E2EE2: Release = Release("675e2ee2/consumer-group");
const CONSUMER_GROUP_C810515B: Release = Release("c810515b/consumer-group");
const ORIGINALS: Release = Release("c810515b/originals");
const CONSUMER_GROUP_13D845B1: Release = Release("13d845b1/consumer-group");
const SIBLINGS: Release = Release("13d845b1/siblings");
const CONSUMER_GROUP_4FB64C40: Release = Release("4fb64c40/consumer-group");

const ALL_FIXTURES: [Release; 17] = [
    FE5CB2A,
    C4CC839,
    R1A606706,
    AUTOMATIC,
    CONSUMER_GROUP,
    EDITS,
    EXPIRED,
    R675E2EE2,
    CONSUMER_GROUP_675E2EE2,
    C810515B,
    CONSUMER_GROUP_C810515B,
    ORIGINALS,
    R13D845B1,
    CONSUMER_GROUP_13D845B1,
    SIBLINGS,
    R4FB64C40,
    CONSUMER_GROUP_4FB64C40,
];

impl Release {
    fn queue_kind(self) -> QueueKind {
        if self.0.ends_with("/consumer-group") || [ORIGINALS.0, SIBLINGS.0].contains(&self.0) {
            QueueKind::ConsumerGroupDLQ
        } else {
            QueueKind::ShareGroupDLQ
        }
    }

    /// Returns a name for a namespace or topic that is unique to this directory.
    fn name(self, prefix: &str) -> String {
        format!("{prefix}-{}", self.0.replace('/', "-"))
    }

    fn path(self, file: &str) -> String {
        format!(
            "{}/tests/compat/fixtures/{}/{file}",
            env!("CARGO_MANIFEST_DIR"),
            self.0
        )
    }

    fn read(self, file: &str) -> String {
        let path = self.path(file);
        let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
        assert!(!text.is_empty(), "{path} is empty");
        text
    }

    /// Reads a tab-separated file.
    fn rows(self, file: &str) -> Vec<Vec<String>> {
        self.read(file)
            .lines()
            .map(|line| line.split('\t').map(String::from).collect())
            .collect()
    }
}

/// Asserts that `new` contains everything in `old`. Objects may have gained fields.
fn assert_preserved(old: &Value, new: &Value, path: &str) {
    match (old, new) {
        (Value::Object(old), _) => {
            for (name, old) in old {
                assert_preserved(old, &new[name], &format!("{path}.{name}"));
            }
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                assert_preserved(old, new, &format!("{path}[{index}]"));
            }
        }
        _ => assert_eq!(old, new, "{path}"),
    }
}
