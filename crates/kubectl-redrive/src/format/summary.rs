//! One-line summaries of a replay.

use super::text::{counted, number};
use crate::api::status::{conditions, is_heard, progress};
use redrive_api::dlq_query::Activity;
use redrive_api::outcome::Reason;
use redrive_api::{DLQReplay, Progress, conditions};

/// `70 of 408 sent, 54 done, none came back`, and whatever else became of any.
pub fn tally(progress: &Progress) -> String {
    let [selected, sent, settled] = [progress.selected, progress.sent, progress.settled].map(number);
    let returned = if progress.returned == 0 { "none".into() } else { number(progress.returned) };
    let others = [
        (progress.skipped, "skipped"),
        (progress.uncertain, "uncertain"),
        (progress.expired, "deleted before they were done"),
    ];
    let others =
        others.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{} {what}", number(*count)));
    let main = format!("{sent} of {selected} sent, {settled} done, {returned} came back");
    [main].into_iter().chain(others).collect::<Vec<_>>().join(", ")
}

/// A few words, for a list.
pub fn brief(replay: &DLQReplay) -> String {
    match conditions::find(conditions(replay), conditions::SUCCEEDED).filter(|_| is_heard(replay)) {
        Some(told) => in_brief(&told.reason, &progress(replay)),
        None => "waits for the operator".into(),
    }
}

/// The same of an entry of the ledger.
pub fn brief_activity(activity: &Activity) -> String {
    let [selected, sent, dismissed] = [activity.selected, activity.sent, activity.dismissed].map(u64::cast_signed);
    let Some(end) = &activity.end else {
        return format!("not ended, {} of {}", number(sent + dismissed), number(selected));
    };
    let returned = end.counts.get("returned").map_or(0, |count| count.cast_signed());
    // The ledger has the figures of the moment when it stopped.
    let settled = end.counts.get("settled").map_or(0, |count| count.cast_signed());
    if returned > 0 && returned + settled < sent {
        return format!("stopped, {} or more came back", number(returned));
    }
    in_brief(&end.reason, &Progress { selected, sent, returned, dismissed: Some(dismissed), ..Progress::default() })
}

fn in_brief(reason: &str, progress: &Progress) -> String {
    let part = format!("{} of {}", number(progress.sent), number(progress.selected));
    match reason.parse() {
        Ok(_) if progress.returned > 0 => format!("stopped, {} came back", number(progress.returned)),
        Ok(_) if progress.expired > 0 => format!("stopped, {} expired", number(progress.expired)),
        Ok(Reason::Expired) => "stopped, some expired".into(),
        Ok(Reason::AwaitingReplay) => format!("preview of {}", counted(progress.selected, "message")),
        Ok(Reason::AllSettled) if progress.sent == progress.selected => format!("all {} done", number(progress.sent)),
        Ok(Reason::AllSettled) => {
            format!("{} done, {} skipped", number(progress.sent), number(progress.selected - progress.sent))
        }
        Ok(Reason::Dismissed) => format!("{} dismissed", number(progress.dismissed.unwrap_or_default())),
        Ok(known) if progress.sent == 0 => word(known).into(),
        Ok(known) => format!("{}, {part} sent", word(known)),
        Err(_) => format!("{reason}, {part} sent"),
    }
}

pub fn word(reason: Reason) -> &'static str {
    match reason {
        Reason::Previewing => "starting",
        Reason::WaitingForDLQ | Reason::DLQNotReady => "waits for the queue",
        Reason::WaitingForReplay => "waits for another replay",
        Reason::KafkaUnreachable => "waits for Kafka",
        Reason::Dismissing => "dismissing",
        Reason::Recovering => "recovering",
        Reason::AwaitingReplay => "not started",
        Reason::Suspended => "paused",
        Reason::AllSettled => "done",
        Reason::SentWithoutCheck => "unchecked",
        Reason::NothingSelected | Reason::AlreadyReplayed => "nothing to do",
        Reason::Dismissed => "dismissed",
        Reason::Cancelled => "cancelled",
        Reason::Interrupted => "interrupted",
        Reason::Blocked => "blocked",
        other if other.is_final() => "stopped",
        _ => "running",
    }
}
