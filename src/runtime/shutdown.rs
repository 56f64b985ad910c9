//! Graceful shutdown: tasks start no new work, and finish what is in flight within a few seconds.

use tokio::sync::watch;

/// Requests shutdown. Dropping it does too.
#[derive(Debug)]
pub struct Trigger(watch::Sender<bool>);

/// Receives the shutdown request. Clones receive the same one.
#[derive(Clone, Debug)]
pub struct Shutdown(watch::Receiver<bool>);

impl Shutdown {
    pub fn new() -> (Trigger, Self) {
        let (sender, receiver) = watch::channel(false);
        (Trigger(sender), Self(receiver))
    }

    pub fn is_requested(&self) -> bool {
        *self.0.borrow() || self.0.has_changed().is_err()
    }

    /// Waits until shutdown is requested.
    pub async fn requested(mut self) {
        // An error means that the trigger is gone, which is a request too.
        let _ = self.0.wait_for(|requested| *requested).await;
    }
}

impl Trigger {
    pub fn request(&self) {
        self.0.send_replace(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn request_or_dropped_trigger_shuts_down() {
        let (trigger, shutdown) = Shutdown::new();
        assert!(!shutdown.is_requested());
        trigger.request();
        assert!(shutdown.is_requested());
        shutdown.requested().await;

        let (trigger, shutdown) = Shutdown::new();
        drop(trigger);
        assert!(shutdown.is_requested());
        shutdown.requested().await;
    }
}
