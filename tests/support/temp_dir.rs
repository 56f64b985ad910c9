//! Where brokers and API servers keep their state: in memory where there is enough, as all of them write to disk for each
//! change and wait for it, which on a slow disk is what a run of the tests would mostly do.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

const MEMORY: &str = "/dev/shm";
/// KiB that must be free there.
const ENOUGH: u64 = 6 << 20;
/// Removes the folder once the test program has ended, also if it was killed: those it started end a moment later.
const JANITOR: &str = r#"folder=$(mktemp -d "$1/rd.XXXXXX"); echo "$folder"; read -r _
for _ in 1 2 3 4 5 6 7 8 9; do sleep 1; rm -rf "$folder" && exit; done"#;

struct Run {
    folder: PathBuf,
    /// Holds the stdin that keeps the folder.
    _janitor: Child,
}

static RUN: OnceLock<Run> = OnceLock::new();

/// A folder of a short path, as sockets need, that is gone when the run is over, or earlier when dropped.
pub fn folder(prefix: &str) -> tempfile::TempDir {
    let run = RUN.get_or_init(Run::begin);
    tempfile::Builder::new().prefix(prefix).tempdir_in(&run.folder).expect("a temporary folder")
}

impl Run {
    fn begin() -> Self {
        let memory = Path::new(MEMORY);
        let base = if free(memory) >= ENOUGH { memory.to_path_buf() } else { std::env::temp_dir() };
        let mut shell = Command::new("sh");
        shell.args(["-c", JANITOR, "janitor"]).arg(base);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let mut janitor = shell.spawn().expect("a shell");
        let mut line = String::new();
        BufReader::new(janitor.stdout.take().expect("it is piped")).read_line(&mut line).expect("the folder's name");
        Self { folder: line.trim().into(), _janitor: janitor }
    }
}

/// KiB; 0 where that can't be told.
fn free(folder: &Path) -> u64 {
    let told = Command::new("df").arg("-Pk").arg(folder).output().map(|output| output.stdout).unwrap_or_default();
    let told = String::from_utf8_lossy(&told).into_owned();
    told.lines().nth(1).and_then(|line| line.split_whitespace().nth(3)?.parse().ok()).unwrap_or(0)
}
