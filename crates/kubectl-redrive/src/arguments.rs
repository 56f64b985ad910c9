//! What one may type. Flags that kubectl has are called as there, and filters as the fields of `spec.selection`.

use clap::{Args, Parser, Subcommand, ValueEnum};

/// Look at the dead-letter queues of Kafka share groups, and replay them.
///
/// Without a command: all queues, what needs a person first.
#[derive(Parser)]
#[command(name = "kubectl redrive", bin_name = "kubectl redrive", version, max_term_width = 100)]
pub struct Arguments {
    #[command(flatten)]
    pub access: Access,
    /// Print the objects themselves, or more columns
    #[arg(short, long, global = true, value_name = "FORMAT")]
    pub output: Option<Output>,
    #[command(subcommand)]
    pub command: Option<Command>,
}

/// Which cluster, as whom, and where in it.
#[derive(Args)]
pub struct Access {
    /// The namespace; by default that of the context
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// Queues of all namespaces
    #[arg(short = 'A', long, global = true)]
    pub all_namespaces: bool,
    /// The context of the kubeconfig
    #[arg(long, global = true)]
    pub context: Option<String>,
    /// The kubeconfig, or several as in $KUBECONFIG
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<String>,
    /// Act as this user
    #[arg(long = "as", global = true, value_name = "USER")]
    pub as_user: Option<String>,
    /// Act as a member of this group, beside --as
    #[arg(long = "as-group", global = true, value_name = "GROUP", requires = "as_user")]
    pub as_groups: Vec<String>,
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
    /// One queue: how many are open, why, and its replays
    Show { queue: String },
    /// What a replay would do. Sends nothing
    Preview(Wanted),
    /// Show what would be sent, ask, send it step by step, and follow it
    Replay(Wanted),
    /// Mark messages as handled. They are not sent, and count as open no more
    Dismiss(Wanted),
    /// Replay what an earlier replay has left, and what came back from it
    Rest(Rest),
    /// How a replay stands or ended
    Status {
        /// The replay, or a queue for its latest
        name: String,
        /// Follow it to its end
        #[arg(short, long)]
        watch: bool,
    },
    /// Send nothing more until `resume`. What was sent is still watched
    Pause { name: String },
    /// Go on with a paused replay
    Resume { name: String },
    /// Send so many messages a second at most
    Pace {
        name: String,
        #[arg(value_parser = clap::value_parser!(i32).range(1..=1_000_000))]
        per_second: i32,
    },
    /// Stop a replay for good. What was sent stays sent
    Cancel { name: String },
    /// Whether Redrive is usable here, and what you may do
    Check,
    #[command(name = "__complete", hide = true)]
    Complete {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<String>,
    },
}

/// Messages of a queue, and what is to be done with them.
#[derive(Args)]
pub struct Wanted {
    pub queue: String,
    #[command(flatten)]
    pub filters: Filters,
    /// Send to this topic; by default each message goes back to where it came from
    #[arg(long, value_name = "TOPIC")]
    pub to: Option<String>,
    #[command(flatten)]
    pub start: Start,
}

#[derive(Args)]
pub struct Rest {
    /// The replay that has left something
    pub name: String,
    #[command(flatten)]
    pub start: Start,
}

#[derive(Args)]
pub struct Start {
    /// Why, in your words; kept with the replay
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    /// Don't ask, for scripts
    #[arg(short, long)]
    pub yes: bool,
    /// Messages a second at most
    #[arg(long, value_name = "PER_SECOND", value_parser = clap::value_parser!(i32).range(1..=1_000_000))]
    pub pace: Option<i32>,
    /// A group that may get the messages too
    #[arg(long = "allow-reader", value_name = "GROUP")]
    pub readers: Vec<String>,
    /// Leave out messages that can't be sent, rather than send none
    #[arg(long)]
    pub skip_unsendable: bool,
}

/// All of them must match. None: every open message.
#[derive(Args, Default)]
pub struct Filters {
    /// Rejected or DeliveryLimit
    #[arg(long, value_name = "CAUSE")]
    pub cause: Vec<String>,
    /// Key of the message
    #[arg(long, value_name = "KEY")]
    pub key: Vec<String>,
    /// Header of the message
    #[arg(long, value_name = "NAME=VALUE")]
    pub header: Vec<String>,
    /// Topic the message came from
    #[arg(long, value_name = "TOPIC")]
    pub source_topic: Vec<String>,
    /// Dead-lettered since: 2h, 3d, or 2026-11-30T08:00:00Z
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Dead-lettered before, as --since
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// One message: partition and offset of its dead letter, such as 0@4711
    #[arg(long = "message", value_name = "P@OFFSET")]
    pub messages: Vec<String>,
    /// So many at most, the oldest first
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..=1_000_000_000))]
    pub limit: Option<i32>,
}
