//! The ConsumerGroupDLQ controller. The application owns the topic and the group, so there is
//! nothing to apply:
//!
//! 1. `observe` reads Kafka and makes no decisions.
//! 2. `plan` holds all the rules and builds the status.
//! 3. `controller` runs automatic replay, and writes the status if it changed.

pub mod controller;
mod observe;
mod plan;

use crate::api::QueueKind;

const KIND: QueueKind = QueueKind::ConsumerGroupDLQ;
