use std::io;
use std::process::ExitCode;

/// The usual size of a main thread's stack. Dashboard requests make the same calls on worker threads
/// as commands make on the main one, and in a debug build those nearly fill Tokio's 2 MiB.
const WORKER_STACK_BYTES: usize = 8 << 20;

fn main() -> io::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_stack_size(WORKER_STACK_BYTES)
        .build()?;
    Ok(runtime.block_on(kubectl_redrive::run()))
}
