//! Logs to stderr, as text or as JSON lines. `RUST_LOG` sets the level.

use super::{LogFormat, Metrics};
use std::backtrace::Backtrace;
use std::io::{IsTerminal, stderr};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// The target of the record of reads, which is written whatever the level.
pub const AUDIT_TARGET: &str = "redrive::audit";

/// Call once, before anything logs.
pub fn start(format: LogFormat) {
    let filter = EnvFilter::builder()
        .with_default_directive(LevelFilter::INFO.into())
        .from_env_lossy();
    let filter = filter.add_directive(
        format!("{AUDIT_TARGET}=info")
            .parse()
            .expect("the directive is valid"),
    );
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(stderr);
    match format {
        LogFormat::Text => log.with_ansi(stderr().is_terminal()).init(),
        LogFormat::Json => log.json().flatten_event(true).init(),
    }
}

/// Logs and counts every panic, including those of tasks that belong to no object. The log has the
/// place and the current span, but not the panic's message, which may quote payload data.
pub fn report_panics(metrics: Metrics) {
    std::panic::set_hook(Box::new(move |panic| {
        let location = panic.location().map(ToString::to_string);
        tracing::error!(location, backtrace = %Backtrace::capture(), "a task panicked");
        metrics.failed("operator", "Panic");
    }));
}
