//! Reports a queue's automatic replay in `show`.

use super::hints;
use crate::api::{Cluster, QueueView};
use crate::terminal::{Page, Tone};
use crate::views::auto_replay;
use crate::views::text::{number, shell_quote};
use jiff::Timestamp;

/// `open` is the live count, if there is one. The status can lag behind it.
pub fn add(page: &mut Page, cluster: &Cluster, queue: &QueueView, open: Option<i64>) {
    let Some(view) = queue.auto_replay() else { return };
    let (value, note) = auto_replay::brief(view, Timestamp::now());
    let note = if note.is_empty() { note } else { format!(" ({note})") };
    page.blank_line().text(format!("Automatic replay: {value}{note}."));
    let Some(status) = view.status else { return };
    let [waiting, outside, parked] =
        [status.waiting, status.outside_selection, status.parked].map(|count| count.min(open.unwrap_or(count)));
    if waiting > 0 {
        page.text(format!("Waiting for an attempt: {}.", number(waiting)));
    }
    if outside > 0 {
        page.text(format!("Outside its selection, and left for you to replay or dismiss: {}.", number(outside)));
    }
    if let Some(problem) = auto_replay::blocked(view) {
        page.colored(Tone::Warning, problem);
        if let Some(replay) = &status.replay {
            hints::add(page, cluster, &[("Details", format!("status {}", shell_quote(replay)))]);
        }
    }
    if parked > 0 {
        let flag = |(name, value): &(&str, String)| format!(" --{name}={}", shell_quote(value));
        let filters: String = view.parked_filters().iter().map(flag).collect();
        let command = |verb| format!("{verb} {}{filters}", queue.id());
        page.colored(Tone::Warning, auto_replay::parked(parked, view));
        let commands = [
            ("List them", command("messages")),
            ("After a fix", command("replay")),
            ("Or give up", command("dismiss")),
        ];
        hints::add(page, cluster, &commands);
    }
}
