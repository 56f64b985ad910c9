//! Checks the promises of docs/reference/compatibility.md against fixtures that released versions produced.

mod dashboard;
mod interface;
mod plugin;
#[rustfmt::skip]
mod released_api;
mod stored;

use serde_json::Value;

/// A released version, named after its commit and its fixture directory.
#[derive(Clone, Copy, Debug)]
struct Release(&'static str);

const FE5CB2A: Release = Release("fe5cb2a");
const C4CC839: Release = Release("c4cc839");
const RELEASES: [Release; 2] = [FE5CB2A, C4CC839];

impl Release {
    fn path(self, file: &str) -> String {
        format!("{}/tests/compat/fixtures/{}/{file}", env!("CARGO_MANIFEST_DIR"), self.0)
    }

    fn read(self, file: &str) -> String {
        let path = self.path(file);
        let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
        assert!(!text.is_empty(), "{path} is empty");
        text
    }

    /// Reads a tab-separated file.
    fn rows(self, file: &str) -> Vec<Vec<String>> {
        self.read(file).lines().map(|line| line.split('\t').map(String::from).collect()).collect()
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
            for (old, new) in old.iter().zip(new) {
                assert_preserved(old, new, path);
            }
        }
        _ => assert_eq!(old, new, "{path}"),
    }
}
