//! What one may type.

mod connection;
mod dashboard;
mod filters;
mod replay;
mod values;

pub use connection::{Access, unusable};
pub use dashboard::{Options, host_name};
pub use filters::{Filters, Letters, by_partition};
pub use replay::{Decisions, Destination, Steps};
pub use values::distinct;

use clap::{Args, Parser, Subcommand, ValueEnum, value_parser};
use std::path::PathBuf;
use values::seconds;

const AFTER_HELP: &str = "\
An incident:
  kubectl redrive -A
  kubectl redrive messages payments -n shop
  kubectl redrive replay payments -n shop --reason 'fixed in 2.4.1'

Exit codes: 0 good end, 1 error of use or access, 2 messages came back,
3 the replay goes on, 4 it waits for a person, 5 it ended otherwise.";

/// Look at the dead-letter queues of Kafka share groups, and replay them
#[derive(Parser)]
#[command(name = "kubectl-redrive", bin_name = "kubectl redrive", version, after_help = AFTER_HELP)]
pub struct Arguments {
    #[command(flatten)]
    pub access: Access,
    /// All namespaces: for queues, log and report
    #[arg(short = 'A', long, global = true)]
    pub all_namespaces: bool,
    /// json, yaml, wide or name
    #[arg(short, long, global = true, value_name = "FORMAT", hide_possible_values = true)]
    pub output: Option<Output>,
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    Json,
    Yaml,
    Wide,
    Name,
}

#[derive(Subcommand)]
pub enum Command {
    /// All queues, what needs a person first (the default)
    #[command(aliases = ["list", "ls"])]
    Queues,
    /// One queue: how many are open, why, and its replays
    Show(Queue),
    /// The open messages of a queue, the newest first
    Messages(Messages),
    /// One message: headers, payload and earlier attempts
    Message(Message),
    /// What a replay would do. Sends nothing
    Preview(Wish),
    /// Preview, ask, send step by step, and follow
    Replay {
        #[command(flatten)]
        wish: Wish,
        #[command(flatten)]
        consent: Consent,
    },
    /// Start a preview that exists
    Start(Start),
    /// Replay what a replay did not send, and what came back from it
    Rest(Rest),
    /// Mark messages as handled. Sends nothing
    Dismiss(Dismiss),
    /// How a replay stands or ended
    Status(Status),
    /// Send nothing more until resume
    Pause(Replay),
    /// Go on with a paused replay
    Resume(Replay),
    /// Set how many messages a second a replay may send
    Pace {
        #[command(flatten)]
        replay: Replay,
        #[arg(value_parser = value_parser!(i32).range(1..=1_000_000))]
        per_second: i32,
    },
    /// Stop a replay for good. What was sent stays sent
    Cancel(Replay),
    /// Who replayed what, when, why, and how it ended
    Log {
        /// Without it: all queues
        #[arg(value_parser = name)]
        queue: Option<String>,
        /// This many replays at most, the newest first
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u16).range(1..))]
        limit: u16,
    },
    /// All of this in a browser
    Dashboard(Options),
    /// Whether Redrive is usable here, and what you may do
    Check {
        /// Check your rights on this queue alone
        #[arg(value_parser = name)]
        queue: Option<String>,
    },
    /// Write a zip for a bug report, without secrets or payloads
    Report {
        /// By default redrive-report-TIME.zip
        file: Option<PathBuf>,
    },
    /// Whether plugin, CRDs and operator fit
    Version {
        /// Only the plugin's; needs no cluster
        #[arg(long)]
        client: bool,
    },
    /// Print the script kubectl_complete-redrive, to be put on your PATH
    Completion,
}

#[derive(Args)]
pub struct Queue {
    /// Name of the ShareGroupDLQ
    #[arg(value_name = "QUEUE", value_parser = name)]
    pub name: String,
}

#[derive(Args)]
pub struct Replay {
    /// Name of the DLQReplay, or of a queue for its running or last one
    #[arg(value_name = "REPLAY", value_parser = name)]
    pub name: String,
}

#[derive(Args)]
pub struct Messages {
    #[command(flatten)]
    pub queue: Queue,
    /// Older ones, from where the last list ended
    #[arg(long, value_name = "P@OFFSET")]
    pub before: Option<String>,
    #[command(flatten)]
    pub filters: Filters,
}

#[derive(Args)]
pub struct Message {
    #[command(flatten)]
    pub queue: Queue,
    /// As in the column MESSAGE: 0@4711
    #[arg(value_name = "P@OFFSET")]
    pub letter: Letters,
    /// Only the value, byte for byte, for a file or a pipe
    #[arg(long, conflicts_with = "hex")]
    pub raw: bool,
    /// The value as a hex dump
    #[arg(long)]
    pub hex: bool,
}

#[derive(Args)]
pub struct Wish {
    #[command(flatten)]
    pub queue: Queue,
    #[command(flatten)]
    pub filters: Filters,
    #[command(flatten)]
    pub destination: Destination,
    #[command(flatten)]
    pub steps: Steps,
    #[command(flatten)]
    pub decisions: Decisions,
}

#[derive(Args)]
pub struct Start {
    /// Name of the DLQReplay
    #[arg(value_name = "PREVIEW", value_parser = name)]
    pub name: String,
    /// The token of the preview that you saw. With it you are not asked
    #[arg(long)]
    pub token: Option<String>,
    /// Mark its messages as handled, and send none
    #[arg(long)]
    pub dismiss: bool,
    #[command(flatten)]
    pub decisions: Decisions,
    #[command(flatten)]
    pub consent: Consent,
}

#[derive(Args)]
pub struct Rest {
    #[command(flatten)]
    pub replay: Replay,
    #[command(flatten)]
    pub steps: Steps,
    #[command(flatten)]
    pub decisions: Decisions,
    #[command(flatten)]
    pub consent: Consent,
}

#[derive(Args)]
pub struct Dismiss {
    #[command(flatten)]
    pub queue: Queue,
    /// Why, in your words; kept in the log
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    #[command(flatten)]
    pub filters: Filters,
    #[command(flatten)]
    pub consent: Consent,
}

#[derive(Args)]
pub struct Status {
    #[command(flatten)]
    pub replay: Replay,
    /// Follow it until it ends, or waits for a person
    #[arg(short, long)]
    pub watch: bool,
    /// Stop following after this time, such as 10m
    #[arg(long, value_name = "TIME", value_parser = seconds, requires = "watch")]
    pub timeout: Option<i32>,
}

#[derive(Args, Clone, Copy)]
#[command(next_help_heading = "For scripts")]
pub struct Consent {
    /// Don't ask
    #[arg(short, long)]
    pub yes: bool,
    /// Start it, and don't follow it
    #[arg(long, conflicts_with = "timeout")]
    pub no_wait: bool,
    /// Stop following after this time, such as 10m. The replay goes on
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub timeout: Option<i32>,
}

/// Also as `-o name` prints it.
fn name(text: &str) -> Result<String, String> {
    let is_kind = |kind: &str| ["sharegroupdlq", "sgdlq", "dlqreplay"].iter().any(|ours| kind.starts_with(ours));
    match text.split_once('/') {
        Some((kind, rest)) if is_kind(kind) => name(rest),
        Some((namespace, rest)) => Err(format!("write it as {rest} -n {namespace}")),
        None if text.is_empty() => Err("the name is empty".into()),
        None => Ok(text.into()),
    }
}
