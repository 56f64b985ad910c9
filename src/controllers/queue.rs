//! The controllers of the two kinds of queue, and the service that counts the open messages of
//! both.

pub(crate) mod common;
mod consumer;
mod share;

use self::common::observe::CountService;
use super::context::Context;
use super::queue_cache::{QueueIndex, QueueStores};
use super::runner::Runner;
use crate::kafka::task;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Runs until `shutdown`, then finishes the reconciles in flight.
pub async fn run(context: Arc<Context>, shutdown: CancellationToken) {
    let share_runner = Runner::new(&context);
    let share_queues = share_runner.objects();
    let consumer_runner = Runner::new(&context);
    let consumer_queues = consumer_runner.objects();
    let share_index = Arc::new(QueueIndex::new(share_queues.stores.clone()));
    let consumer_index = Arc::new(QueueIndex::new(consumer_queues.stores.clone()));
    context.queues.set(QueueStores {
        share: share_queues.clone(),
        share_index: share_index.clone(),
        consumer: consumer_queues.clone(),
        consumer_index: consumer_index.clone(),
    });
    let counts = CountService::default();

    context.metrics.watch_queues(share_queues.stores.clone());
    let share = share::controller::ShareQueueController::new(
        context.clone(),
        share_queues,
        share_index,
        counts.clone(),
    );
    let share = task::spawn(share_runner.run(Arc::new(share), shutdown.clone()));

    context
        .metrics
        .watch_consumer_queues(consumer_queues.stores.clone());
    let consumer = consumer::controller::ConsumerQueueController::new(
        context.clone(),
        consumer_queues,
        consumer_index,
        counts.clone(),
    );
    let consumer = task::spawn(consumer_runner.run(Arc::new(consumer), shutdown));

    // The polls keep running during the last reconciles, which may be waiting for a lock that one
    // holds.
    tokio::select! {
        _ = futures::future::join(share, consumer) => {}
        never = counts.pollers.run(&context, &counts.ledgers) => match never {},
    }
}
