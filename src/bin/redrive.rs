//! The operator's entry point.

use clap::{Parser, Subcommand};
use redrive::api;
use redrive::manager;
use redrive::runtime::Config;
use redrive::runtime::telemetry;
use std::error::Error;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// Kubernetes operator for Kafka dead-letter queues.
#[derive(Parser)]
#[command(name = "redrive", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run the operator
    Run(Box<Config>),
    /// Print the CustomResourceDefinitions
    Crds {
        /// Write one file per CRD into this folder instead
        #[arg(long, value_name = "DIR")]
        write: Option<PathBuf>,
    },
    /// Print the API reference as Markdown
    Reference {
        /// Write one file per kind into this folder instead
        #[arg(long, value_name = "DIR")]
        write: Option<PathBuf>,
    },
}

/// Scans and replays need tens of MiB for a few seconds. glibc would keep that memory in each
/// worker thread's arena, so the process would grow with every peak.
#[cfg(all(feature = "jemalloc", target_os = "linux"))]
mod allocator {
    #[global_allocator]
    static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

    /// A background thread returns free pages after a second, even if the operator is idle. Tasks
    /// move between threads, so each further arena would keep its own copy of a peak. Huge pages
    /// would make memory depend on the node's setting.
    // SAFETY: jemalloc reads this symbol as a pointer to a NUL-terminated string.
    #[unsafe(export_name = "malloc_conf")]
    static OPTIONS: &u8 = &b"background_thread:true,dirty_decay_ms:1000,narenas:1,thp:never\0"[0];
}

/// In an unoptimized build, a replay needs more than the default 2 MiB.
const STACK_BYTES: usize = 16 << 20;

fn main() -> ExitCode {
    let result = match Arguments::parse().command {
        Command::Run(config) => run(*config),
        Command::Crds {
            write: Some(folder),
        } => write_crds(&folder),
        Command::Crds { write: None } => print_crds(),
        Command::Reference {
            write: Some(folder),
        } => write_files(&folder, api::reference_pages()),
        Command::Reference { write: None } => {
            write!(std::io::stdout(), "{}", api::reference()).map_err(Into::into)
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("redrive: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(config: Config) -> Result<(), Box<dyn Error>> {
    let config = config.normalized()?;
    redrive::kafka::reader::set_max_decompressed_mib(config.max_unpacked_mib);
    telemetry::start(config.log_format);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_stack_size(STACK_BYTES)
        .build()?;
    let result = runtime.block_on(manager::run(config));
    // A DNS lookup blocks a thread and may outlive its task, but it must not keep the process
    // alive.
    runtime.shutdown_timeout(Duration::from_secs(1));
    Ok(result?)
}

fn print_crds() -> Result<(), Box<dyn Error>> {
    print!("{}", api::crds_yaml()?);
    Ok(())
}

fn write_crds(folder: &Path) -> Result<(), Box<dyn Error>> {
    write_files(folder, api::crd_files()?)
}

fn write_files(
    folder: &Path,
    files: impl IntoIterator<Item = (String, String)>,
) -> Result<(), Box<dyn Error>> {
    fs::create_dir_all(folder)?;
    for (name, content) in files {
        fs::write(folder.join(name), content)?;
    }
    Ok(())
}
