//! Command-line arguments. Doc comments on commands and flags are the `--help` text.

mod address;
mod columns;
mod connection;
mod create;
mod dashboard;
mod direct;
mod edit;
mod filters;
mod help;
pub mod mistakes;
mod name;
mod replay;
pub mod time;
pub mod unmask;
mod values;
mod why;

pub use address::{
    Address, OffsetRange, by_partition, comma_separated, offset_ranges, resolve_dead_letter_topic,
};
pub use columns::ColumnsFlag;
pub use connection::{ConnectionFlags, invalid_kubeconfig};
pub use create::{CreateArgs, KafkaFlags, Retention, is_topic_name};
pub use dashboard::{DashboardOptions, host_name};
pub use direct::{DIRECT_COMMANDS, DirectFlags, NEEDS_OPERATOR};
pub use edit::{EditArgs, EditFlags};
pub use filters::Filters;
pub use name::{QUEUE_KINDS, TypedName, queue_kind, short_name};
pub use replay::{DismissalFlags, Overrides, StepFlags, TargetFlags};
pub use values::distinct;
pub use why::{TypedFilters, WhyArgs, flag_with_value};

use crate::failure::Failure;
use clap::{
    Arg, Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum, value_parser,
};
use name::replay_name;
use redrive_api::dlq_query::Unmask;
use std::path::PathBuf;
use values::{rate, seconds};

const BEARER_TOKEN: &str = "bearer_token";

const AFTER_HELP: &str = "\
Examples:
  kubectl redrive --bootstrap-server localhost:9092
  kubectl redrive create --all --bootstrap-server kafka.shop.svc:9092 -n shop
  kubectl redrive -A
  kubectl redrive why payments -n shop
  kubectl redrive messages payments -n shop
  kubectl redrive find 4711 -A
  kubectl redrive replay --fixed -n shop --reason 'fixed in 2.4.1'

Exit codes: 0 success, 1 usage or access error, 2 stopped by new failures,
3 replay still running, 4 waiting for a user, 5 ended without success.";

const EXPORT_HELP: &str = "\
Examples:
  kubectl redrive export payments > payments.jsonl
  kubectl redrive export payments --since 2h -o csv --columns .orderId,.total.currency";

/// Inspect and replay the dead-letter queues of Kafka share groups and consumer groups
#[derive(Parser)]
#[command(name = "kubectl-redrive", bin_name = "kubectl redrive", version, after_help = AFTER_HELP)]
pub struct Cli {
    #[command(flatten)]
    pub connection: ConnectionFlags,
    /// Use all namespaces (queues, find, log, report and replay --fixed only)
    #[arg(short = 'A', long, global = true)]
    pub all_namespaces: bool,
    /// Output format: json, yaml, wide or name; for export, jsonl or csv
    #[arg(
        short,
        long,
        global = true,
        value_name = "FORMAT",
        hide_possible_values = true
    )]
    pub output: Option<Output>,
    /// Print only the rows of a list to stdout (queues, messages, find and log only)
    #[arg(long, global = true, hide_short_help = true)]
    pub no_headers: bool,
    #[command(subcommand)]
    pub command: Option<Command>,
    /// See [`unmask`].
    #[arg(skip)]
    pub unmask: Option<Unmask>,
    /// Set if the command reads Kafka without an operator.
    #[arg(skip)]
    pub direct: Option<DirectFlags>,
}

impl Cli {
    /// Returns the parser. kubectl's `--token` cannot be a global flag, because `start` has a flag
    /// of that name.
    pub fn parser() -> clap::Command {
        let token = Arg::new(BEARER_TOKEN)
            .long("token")
            .value_name("TOKEN")
            .help("Bearer token for the API server")
            .help_heading(connection::HEADING)
            .hide_short_help(true);
        let with_token = |command: clap::Command| {
            let is_taken = command
                .get_arguments()
                .any(|argument| argument.get_long() == Some("token"));
            if is_taken {
                command
            } else {
                command.arg(&token)
            }
        };
        let with_flags = |command| direct::add_flags(with_token(unmask::add_flags(command)));
        with_flags(Self::command().mut_subcommands(with_flags))
    }

    pub fn from_command_line() -> Result<Self, clap::Error> {
        let words = address::join_lists(std::env::args_os());
        let parser = help::apply(Self::parser(), words.iter().any(|word| word == "-h"));
        let matches = parser.try_get_matches_from(words)?;
        let mut cli = Self::from_arg_matches(&matches)?;
        let mut levels = matches
            .subcommand()
            .map(|(_, matches)| matches)
            .into_iter()
            .chain([&matches]);
        cli.connection.token =
            levels.find_map(|level| level.try_get_one(BEARER_TOKEN).ok()?.cloned());
        cli.unmask = unmask::from_matches(&matches)?;
        cli.direct = DirectFlags::from_matches(&matches)?;
        Ok(cli)
    }

    /// Fails if the command does not support one of the global flags.
    pub fn validate_global_flags(&self) -> Result<(), Failure> {
        use Command::*;
        let Self {
            all_namespaces,
            output,
            no_headers,
            ..
        } = *self;
        let command = self.command.as_ref().unwrap_or(&Queues);

        if no_headers && !matches!(command, Queues | Messages(_) | Find(_) | Log { .. }) {
            return Err(Failure::new(
                "Only the commands queues, messages, find and log support --no-headers.",
            ));
        }
        if all_namespaces
            && matches!(
                command,
                Replay(ReplayArgs {
                    name: Some(_),
                    fixed: true,
                    ..
                })
            )
        {
            return Err(Failure::new(
                "-A covers every queue. Remove the queue's name, or use -n.",
            ));
        }
        if all_namespaces
            && !matches!(
                command,
                Replay(ReplayArgs { name: None, .. })
                    | Queues
                    | Find(_)
                    | Log { queue: None, .. }
                    | Report { .. }
                    | Dashboard(_)
            )
        {
            return Err(Failure::new(
                "This command does not support -A. Specify the namespace with -n.",
            ));
        }
        if output == Some(Output::Name)
            && matches!(command, Why(_) | Find(_) | Check { .. } | Version { .. })
        {
            return Err(Failure::new(
                "This command does not support -o name. Use -o json or -o yaml.",
            ));
        }
        match (command, output) {
            (Export(_), Some(Output::Yaml | Output::Wide | Output::Name)) => Err(Failure::new(
                "An export is JSON Lines or CSV. Use -o jsonl or -o csv.",
            )),
            (Export(_), _) => Ok(()),
            (_, Some(Output::Jsonl | Output::Csv)) => Err(Failure::new(
                "Only the export command supports -o jsonl and -o csv. Use it, or -o json.",
            )),
            _ => Ok(()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    Json,
    Yaml,
    Wide,
    Name,
    Jsonl,
    Csv,
}

#[derive(Subcommand)]
pub enum Command {
    /// List queues, most urgent first (default command)
    #[command(aliases = ["list", "ls"])]
    Queues,
    /// Create a queue for one group, or for all groups that lack one
    #[command(after_help = create::CREATE_HELP)]
    Create(CreateArgs),
    /// Show a queue's open messages by cause, and its replays
    #[command(aliases = ["get", "describe"])]
    Show(QueueArg),
    /// Show each cause of the failures, and whether it looks fixed
    ///
    /// After an incident, add --since 24h --include-replayed to see what became of the messages.
    #[command(mut_arg("limit", |limit| limit.hide(true)))]
    Why(WhyArgs),
    /// List a queue's open messages, newest first
    Messages(MessagesArgs),
    /// Search every queue for a failed message, open or closed, and show where it is now
    Find(FindArgs),
    /// Show a message's headers, payload and history
    Message(MessageArgs),
    /// Write whole messages to stdout as JSON Lines or CSV, oldest first
    #[command(after_help = EXPORT_HELP)]
    Export(ExportArgs),
    /// Show what a replay would do, without sending anything
    Preview {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        flags: ReplayFlags,
    },
    /// Preview a replay, confirm it and watch its progress
    Replay(ReplayArgs),
    /// Start an existing preview
    Start(StartArgs),
    /// Review a replay that another user has started, and let it run or decline it
    Approve(ApproveArgs),
    /// Replay what a finished replay did not send, and what failed again
    #[command(
        after_help = "The edit, rate, step and tolerance flags default to the values of the \
                      finished replay."
    )]
    Rest(RestArgs),
    /// Replace one message's value in $KUBE_EDITOR or $EDITOR, and send it
    #[command(after_help = "To change many messages by one rule, use replay --edit.")]
    Edit(EditArgs),
    /// Mark messages as handled without sending them
    Dismiss(DismissArgs),
    /// Undo a dismissal, without sending anything
    Reopen(ReopenArgs),
    /// Show a replay's progress or result
    Status(StatusArgs),
    /// Stop a queue's running, automatic and new replays, until you resume
    Pause(PauseArgs),
    /// End a pause
    Resume {
        /// Name of the queue, or of a replay that was paused alone
        #[arg(value_name = "QUEUE", value_parser = TypedName::parse)]
        name: TypedName,
    },
    /// Change a replay's rate limit
    #[command(alias = "pace")]
    Rate {
        #[command(flatten)]
        replay: ReplayArg,
        /// Maximum messages per second
        #[arg(value_parser = rate)]
        per_second: i32,
    },
    /// Cancel a replay; messages already sent are not recalled
    Cancel(ReplayArg),
    /// Show the history of replays, dismissals, reopenings and pauses
    Log {
        /// Name of the queue [default: all queues]
        #[arg(value_parser = TypedName::parse)]
        queue: Option<TypedName>,
        /// Maximum number of replays to show, newest first
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u16).range(1..))]
        limit: u16,
    },
    /// Serve the web dashboard
    Dashboard(DashboardOptions),
    /// Check the installation and your permissions, or manifests against Kafka
    Check {
        /// Check your permissions on this queue only
        #[arg(value_parser = TypedName::parse)]
        queue: Option<TypedName>,
        /// Check the queues in these manifests against Kafka instead; - is standard input
        #[arg(short, long = "filename", value_name = "FILE", num_args = 1.., conflicts_with = "queue")]
        files: Vec<PathBuf>,
    },
    /// Write a zip file for a bug report, without secrets or payloads
    Report {
        /// File to write [default: redrive-report-TIME.zip]
        file: Option<PathBuf>,
    },
    /// Show whether the plugin, CRD and operator versions match
    Version {
        /// Show only the plugin version, without contacting the cluster
        #[arg(long)]
        client: bool,
    },
    /// Print the kubectl_complete-redrive script, to install on your PATH
    Completion,
}

#[derive(Args)]
pub struct QueueArg {
    /// Name of the queue; sgdlq/NAME or cgdlq/NAME if both kinds have that name
    #[arg(value_name = "QUEUE", value_parser = TypedName::parse)]
    pub name: TypedName,
}

#[derive(Args)]
pub struct PauseArgs {
    /// Name of the queue, or of a replay to pause alone
    #[arg(value_name = "QUEUE", value_parser = TypedName::parse)]
    pub name: TypedName,
    /// Reason to show to your colleagues; with it, the whole queue is paused
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
}

#[derive(Args)]
pub struct ReplayArg {
    /// Name of the DLQReplay, or a queue name for its running or latest replay
    #[arg(value_name = "REPLAY", value_parser = TypedName::parse)]
    pub name: TypedName,
}

#[derive(Args)]
pub struct MessagesArgs {
    #[command(flatten)]
    pub queue: QueueArg,
    /// List older messages, starting where the previous list ended
    #[arg(long, value_name = "P@OFFSET")]
    pub before: Option<String>,
    #[command(flatten)]
    pub columns: ColumnsFlag,
    // `typed` must come before `filters`, which removes the values that it parses.
    #[command(flatten)]
    pub typed: TypedFilters,
    #[command(flatten)]
    pub filters: Filters,
}

#[derive(Args)]
pub struct FindArgs {
    /// Text in the value, key or a header, such as an order number
    #[arg(value_parser = filters::search_text, allow_negative_numbers = true)]
    pub text: Option<String>,

    #[command(flatten)]
    pub filters: Filters,
}

#[derive(Args)]
pub struct ExportArgs {
    #[command(flatten)]
    pub queue: QueueArg,
    /// Add the exact bytes of each key, value and header, in base64
    #[arg(long)]
    pub raw: bool,
    #[command(flatten)]
    pub columns: ColumnsFlag,
    #[command(flatten)]
    pub filters: Filters,
}

#[derive(Args)]
pub struct MessageArgs {
    #[command(flatten)]
    pub queue: QueueArg,
    /// The message's origin (orders-1@81), or the position of its dead letter (0@4711)
    #[arg(value_name = "P@OFFSET")]
    pub address: Address,
    /// Print only the value's exact bytes, for a file or a pipe
    #[arg(long, conflicts_with = "hex")]
    pub raw: bool,
    /// Print the value's bytes as a hex dump instead of decoding them
    #[arg(long)]
    pub hex: bool,
}

#[derive(Args)]
pub struct ReplayArgs {
    /// Name of the queue; sgdlq/NAME or cgdlq/NAME if both kinds have that name
    #[arg(value_name = "QUEUE", value_parser = TypedName::parse, required_unless_present = "fixed")]
    pub name: Option<TypedName>,
    /// Send only the messages whose cause looks fixed; without a queue, those of all queues
    #[arg(long)]
    pub fixed: bool,
    /// With --fixed: wait up to this time for every cause to look fixed, such as 5m
    #[arg(long, value_name = "TIME", value_parser = seconds, requires = "fixed")]
    pub wait: Option<i32>,
    #[command(flatten)]
    pub flags: ReplayFlags,
    #[command(flatten)]
    pub script: ScriptFlags,
}

#[derive(Args)]
pub struct ReplayFlags {
    #[command(flatten)]
    pub filters: Filters,
    #[command(flatten)]
    pub edit: EditFlags,
    #[command(flatten)]
    pub target: TargetFlags,
    #[command(flatten)]
    pub steps: StepFlags,
    #[command(flatten)]
    pub overrides: Overrides,
}

#[derive(Args)]
pub struct StartArgs {
    /// Name of the DLQReplay
    #[arg(value_name = "PREVIEW", value_parser = replay_name)]
    pub name: String,
    /// Token of the preview that you reviewed; skips the confirmation prompt
    #[arg(long)]
    pub token: Option<String>,
    /// Dismiss the previewed messages instead of sending them
    #[arg(long)]
    pub dismiss: bool,

    /// Reopen the previewed messages instead of sending them
    #[arg(long, conflicts_with = "dismiss")]
    pub reopen: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    #[command(flatten)]
    pub script: ScriptFlags,
}

#[derive(Args)]
pub struct RestArgs {
    #[command(flatten)]
    pub replay: ReplayArg,
    #[command(flatten)]
    pub filters: Filters,
    #[command(flatten)]
    pub edit: EditFlags,
    #[command(flatten)]
    pub steps: StepFlags,
    #[command(flatten)]
    pub overrides: Overrides,
    #[command(flatten)]
    pub script: ScriptFlags,
}

#[derive(Args)]
pub struct ApproveArgs {
    #[command(flatten)]
    pub replay: ReplayArg,
    /// Turn the replay down; requires --reason
    #[arg(long, requires = "reason")]
    pub decline: bool,
    /// Why you decline it, or unmask its values; it is recorded without masks
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    #[command(flatten)]
    pub script: ScriptFlags,
}

#[derive(Args)]
pub struct DismissArgs {
    #[command(flatten)]
    pub queue: QueueArg,
    #[command(flatten)]
    pub flags: DismissalFlags,
    #[command(flatten)]
    pub filters: Filters,
    #[command(flatten)]
    pub script: ScriptFlags,
}

#[derive(Args)]
pub struct ReopenArgs {
    #[command(flatten)]
    pub queue: QueueArg,

    /// Name of the dismissal to undo, as in the log [default: every dismissed message that matches
    /// the filters]
    #[arg(value_parser = replay_name, conflicts_with = "dismissed_by")]
    pub dismissal: Option<String>,

    #[command(flatten)]
    pub flags: DismissalFlags,

    #[command(flatten)]
    pub filters: Filters,

    #[command(flatten)]
    pub script: ScriptFlags,
}

#[derive(Args)]
pub struct StatusArgs {
    #[command(flatten)]
    pub replay: ReplayArg,
    /// Watch until the replay finishes or waits for a user
    #[arg(short, long)]
    pub watch: bool,
    /// Stop watching after this time, such as 10m
    #[arg(long, value_name = "TIME", value_parser = seconds, requires = "watch")]
    pub timeout: Option<i32>,
}

#[derive(Args, Clone, Copy)]
#[command(next_help_heading = "Scripting")]
pub struct ScriptFlags {
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub yes: bool,
    /// Exit as soon as the replay has started
    #[arg(long, conflicts_with = "timeout")]
    pub no_wait: bool,
    /// Stop watching after this time, such as 10m; the replay keeps running
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub timeout: Option<i32>,
}
