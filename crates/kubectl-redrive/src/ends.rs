//! How a command ends, for scripts.

use redrive_api::DLQReplay;
use redrive_api::outcome::{Reason, Stage, reason_of};
use std::process::ExitCode;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Good,
    /// Messages came back.
    Returned,
    /// The replay goes on without us.
    GoesOn,
    /// Somebody has to decide something.
    WaitsForPerson,
    Otherwise,
}

impl From<End> for ExitCode {
    fn from(end: End) -> Self {
        // 1 is for errors of use and access.
        match end {
            End::Good => Self::SUCCESS,
            End::Returned => 2.into(),
            End::GoesOn => 3.into(),
            End::WaitsForPerson => 4.into(),
            End::Otherwise => 5.into(),
        }
    }
}

pub fn end_of(replay: &DLQReplay) -> End {
    let conditions = replay.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    match reason_of(conditions) {
        Some(Reason::MessagesReturned) => End::Returned,
        Some(Reason::Blocked) => End::WaitsForPerson,
        Some(reason) => match reason.stage() {
            Stage::Working => End::GoesOn,
            Stage::Resting => End::WaitsForPerson,
            Stage::Succeeded => End::Good,
            Stage::Cancelled | Stage::Failed => End::Otherwise,
        },
        // One of a newer version, or none yet.
        None if redrive_api::outcome::is_over(conditions) => End::Otherwise,
        None => End::GoesOn,
    }
}
