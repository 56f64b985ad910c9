//! A background thread whose failure fails the test.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

pub struct Worker {
    stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Worker {
    /// Calls `step` over and over, until the worker is dropped.
    pub fn repeat(mut step: impl FnMut() + Send + 'static) -> Self {
        let stopping = Arc::new(AtomicBool::new(false));
        let signal = stopping.clone();
        let thread = std::thread::spawn(move || {
            while !signal.load(Ordering::Relaxed) {
                step();
            }
        });
        Self {
            stopping,
            thread: Some(thread),
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::Relaxed);
        let result = self.thread.take().expect("the thread").join();
        assert!(
            result.is_ok() || std::thread::panicking(),
            "a background thread panicked"
        );
    }
}
