//! Joins the plugin with the core, which it needs for `--bootstrap-server`. They are separate crates
//! so that they compile side by side.

use futures::future::BoxFuture;
use redrive_api::Condition;
use redrive_api::dlq_query::{DLQQuerySpec, DLQQueryStatus, DiscoverAnswer, DiscoverQuestion};
use redrive_direct::Direct;
use redrive_plugin::direct::{DirectFlags, KafkaReader};
use serde_json::Value;
use std::io;
use std::process::ExitCode;
use std::time::Duration;

/// A debug build of `edit` needs about the 8 MiB that Linux gives a main thread, and Windows and
/// Tokio give far less. Only the part that is used takes memory.
const STACK_BYTES: usize = 32 << 20;

fn main() -> io::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_stack_size(STACK_BYTES)
        .build()?;
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let command = thread.spawn(move || {
        let code = runtime.block_on(redrive_plugin::run(connect));
        // Dropping the runtime would wait for a DNS lookup or a comparison that nothing needs.
        // `shutdown_background` would detach the threads as they exit, which can crash in glibc
        // with stacks this large (glibc bug 19951).
        std::mem::forget(runtime);
        code
    })?;
    Ok(command.join().unwrap_or(ExitCode::FAILURE))
}

fn connect(flags: &DirectFlags) -> BoxFuture<'_, Result<Box<dyn KafkaReader>, String>> {
    Box::pin(async {
        let direct = Direct::connect(
            flags.bootstrap_server.as_deref(),
            flags.command_config.as_deref(),
            flags.ledger_topic.as_deref(),
        );
        Ok(Box::new(Reader(direct.await?)) as Box<dyn KafkaReader>)
    })
}

struct Reader(Direct);

impl KafkaReader for Reader {
    fn caveat(&self) -> Option<&str> {
        self.0.caveat()
    }

    fn check_connection(&self) -> BoxFuture<'_, Result<(), String>> {
        self.0.check_connection()
    }

    fn discover(
        &self,
        question: DiscoverQuestion,
    ) -> BoxFuture<'_, Result<(DiscoverAnswer, usize), String>> {
        self.0.discover(question)
    }

    fn declare(&self, manifest: &Value) -> Result<(), String> {
        self.0.declare(manifest)
    }

    fn observe(
        &self,
        manifest: Value,
        count_for: Duration,
    ) -> BoxFuture<'_, Result<Value, String>> {
        self.0.observe(manifest, count_for)
    }

    fn verify(&self, manifest: Value) -> BoxFuture<'_, Result<Condition, String>> {
        self.0.verify(manifest)
    }

    fn answer(&self, query: DLQQuerySpec) -> BoxFuture<'_, DLQQueryStatus> {
        self.0.answer(query)
    }
}
