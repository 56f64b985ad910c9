//! How an end is told: its reason, and a sentence with what happened. Pure. What to do then is in `status::advice`.

use super::accounting::Account;
use super::canary::Verdict;
use super::counts::{Figures, Outstanding};
use super::error::RunError;
use super::send::unsendable::name_offsets;
use crate::api::outcome::Reason;
use crate::kafka::offset_set::by_partition::count;
use crate::ledger::{Claim, Start};
use crate::runtime::plural::{agreeing, counted};

/// The figures every end is told with.
struct Tally<'a> {
    account: &'a Account,
    sent: u64,
    selected: u64,
    /// Where the others are.
    rest_is: &'static str,
}

const UNTOUCHED: &str = "untouched by this replay";

impl<'a> Tally<'a> {
    fn of(account: &'a Account) -> Self {
        Self { account, sent: count(&account.sent), selected: count(&account.selected), rest_is: UNTOUCHED }
    }

    /// What was not sent, and why, as the end of a sentence.
    fn rest(&self) -> String {
        let untouched = count(&self.account.remaining());
        let uncertain = count(&self.account.uncertain);
        let parts = [
            (uncertain, format!("{uncertain} <is|are> uncertain (status.uncertain)")),
            (untouched, format!("the other {untouched} <is|are> {}", self.rest_is)),
            (count(&self.account.skipped), self.skipped()),
        ];
        parts
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, part)| format!("; {}", agreeing(count, &part)))
            .collect()
    }

    fn skipped(&self) -> String {
        let skipped = &self.account.skipped;
        format!("{} <was|were> skipped: dead letters {}", count(skipped), name_offsets(skipped))
    }
}

/// `group`: the one that is to settle the messages.
pub fn explain(verdict: &Verdict, group: &str, account: &Account, figures: &Figures) -> (Reason, String) {
    let tally = Tally::of(account);
    let Tally { sent, selected, .. } = tally;
    let rest = tally.rest();
    match verdict {
        Verdict::AllSettled => all_settled(&tally),
        Verdict::SentWithoutCheck => sent_without_check(&tally),
        Verdict::Returned => (Reason::MessagesReturned, returned(&tally)),
        Verdict::NoneSettled => (
            Reason::NoneSettled,
            format!("group {group} settled none of the step's messages in time ({sent} sent in all{rest})"),
        ),
        Verdict::Unsettled(cause) => (
            Reason::Unsettled,
            format!("not all messages were seen to settle in time: {cause} ({sent} sent in all{rest})"),
        ),
        Verdict::Expired => {
            let fate =
                "sent <message was|messages were> deleted from the target before <it was|they were> seen to settle";
            (Reason::Expired, format!("{} {}, perhaps unread{rest}", figures.expired, agreeing(figures.expired, fate)))
        }
        Verdict::Cancelled => (Reason::Cancelled, format!("cancelled: {sent} of {selected} sent{rest}")),
    }
}

/// What an end for `reason` has turned into by now. None: it stands as it was told.
pub fn revise(reason: Reason, group: &str, account: &Account, open: &Outstanding) -> Option<(Reason, String)> {
    use Reason::{Expired, MessagesReturned, NoneSettled, SettledLate, Unsettled};
    // Other ends were not decided by what became of the messages.
    if !matches!(reason, NoneSettled | Unsettled | SettledLate | MessagesReturned | Expired) {
        return None;
    }
    let figures = Figures { expired: count(&open.expired), ..Figures::default() };
    let verdict = match (account.returned(), figures.expired, count(&open.unsettled), count(&account.remaining())) {
        (1.., ..) => Verdict::Returned,
        (0, 1.., ..) => Verdict::Expired,
        (0, 0, 1.., _) => return None,
        (0, 0, 0, 1..) => return Some((SettledLate, settled_late(&Tally::of(account)))),
        (0, 0, 0, 0) => Verdict::AllSettled,
    };
    Some(explain(&verdict, group, account, &figures))
}

fn settled_late(tally: &Tally<'_>) -> String {
    let all_have = agreeing(tally.sent, &format!("<the|all> {} sent <message has|messages have>", tally.sent));
    format!("the replay stopped at a time-out, and {all_have} settled since{}", tally.rest())
}

/// A good end, unless something is uncertain, or nothing could be sent.
fn well(reason: Reason, tally: &Tally<'_>, message: String) -> (Reason, String) {
    let is_nothing = tally.sent == 0 && count(&tally.account.skipped) > 0;
    let message = if tally.sent == 0 { "nothing was sent".to_owned() } else { agreeing(tally.sent, &message) };
    match count(&tally.account.uncertain) {
        0 if is_nothing => {
            (Reason::Failed, format!("{message}{}. For the reasons see status.preview.problems", tally.rest()))
        }
        0 => (reason, format!("{message}{}", tally.rest())),
        _ => (Reason::Unsettled, format!("{message}{}", tally.rest())),
    }
}

fn all_settled(tally: &Tally<'_>) -> (Reason, String) {
    well(
        Reason::AllSettled,
        tally,
        format!(
            "<|all >{} <message was|messages were> sent and settled, and <did not come|none came> back",
            tally.sent
        ),
    )
}

fn sent_without_check(tally: &Tally<'_>) -> (Reason, String) {
    let message = format!(
        "<|all >{} <message was|messages were> sent; no group was asked what became of <it|them>, as spec.target.groupId names none",
        tally.sent
    );
    well(Reason::SentWithoutCheck, tally, message)
}

fn returned(tally: &Tally<'_>) -> String {
    let account = tally.account;
    let first = account.told.first().map(|one| format!(" ({})", one.now.message)).unwrap_or_default();
    let (returned, sent, rest) = (account.returned(), counted(tally.sent, "sent message"), tally.rest());
    let letters = agreeing(returned, "<a dead letter|dead letters>");
    format!("{returned} of {sent} came back as {letters}{first}: the problem is still there{rest}")
}

/// An end by something that went wrong.
pub fn of_error(reason: Reason, error: &RunError, account: &Account, dead_letter_topic: &str) -> String {
    let mut tally = Tally::of(account);
    if error.lost_topic() == Some(dead_letter_topic) {
        tally.rest_is = "gone with it, unsent";
    }
    let way_out = match reason {
        Reason::TargetChanged => {
            ". Nothing more is sent: see what happened to the topic, then make a new DLQReplay, without selection.includeReplayed, for what is still there"
        }
        Reason::LedgerLost => {
            ". Nothing more is sent: the condition Degraded of the ShareGroupDLQ has the command that accepts another ledger. After that, what was sent counts as not replayed: make a new DLQReplay only with status.sent and status.uncertain of this and earlier replays in selection.excludeOffsets"
        }
        _ => ". Nothing more is sent",
    };
    let (sent, selected) = (tally.sent, tally.selected);
    format!("{error} ({sent} of {selected} sent{}){way_out}", tally.rest())
}

/// Another replay was faster while this one stood still.
pub fn overtaken(by: &Start, account: &Account) -> String {
    let tally = Tally { rest_is: "not sent by this one", ..Tally::of(account) };
    format!(
        "{}/{} has replayed or dismissed some of what was left since this one began: {} of {} sent{}",
        by.namespace,
        by.name,
        tally.sent,
        tally.selected,
        tally.rest()
    )
}

/// The ShareGroupDLQ was deleted on the way.
pub fn without_dlq(account: &Account) -> String {
    let tally = Tally::of(account);
    format!(
        "the ShareGroupDLQ was deleted, so that nothing says any more whether a failure would be seen: {} of {} sent{}",
        tally.sent,
        tally.selected,
        tally.rest()
    )
}

/// The replay was cut off: as far as can be known, how.
pub fn interrupted(before: Option<&Claim>, account: &Account) -> String {
    let tally = Tally::of(account);
    let how = match before {
        Some(claim) => format!(
            "the operator process {} (term {} of the lease) ended, was stopped or lost its lease in the middle of the replay",
            claim.operator, claim.term
        ),
        None => "the operator process that ran this replay ended or lost its lease in the middle".to_string(),
    };
    let uncertain = if count(&account.uncertain) == 0 { "; none is uncertain" } else { "" };
    format!("{how}: {} of {} sent{}{uncertain}", tally.sent, tally.selected, tally.rest())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::settle::offsets::Cause;
    use crate::engine::settle::sampler::WatchError;
    use crate::kafka::offset_set::PartitionSets;

    fn account() -> Account {
        let sets = |from: i64, until: i64| PartitionSets::from([(0, (from..until).collect())]);
        let mut account = Account::new(sets(0, 10), sets(8, 10));
        account.sent = sets(0, 4);
        account
    }

    #[test]
    fn every_end_says_how_many_were_sent_and_what_became_of_the_others() {
        let figures = Figures::default();
        let verdicts = [
            Verdict::Returned,
            Verdict::NoneSettled,
            Verdict::Unsettled(Cause::Waiting),
            Verdict::Expired,
            Verdict::Cancelled,
        ];
        for verdict in verdicts {
            let (_, message) = explain(&verdict, "orders", &account(), &figures);
            assert!(message.contains("the other 4 are untouched"), "{message}");
            assert!(message.contains("2 were skipped: dead letters 8-9 of partition 0"), "{message}");
        }
        let error = RunError::Watch(WatchError::LoseTopic { topic: "orders".into() });
        let message = of_error(Reason::TargetChanged, &error, &account(), "dlq.orders");
        assert!(message.starts_with("topic orders was deleted or made anew"), "{message}");
        assert!(message.contains("(4 of 10 sent; the other 4 are untouched"), "{message}");
        assert!(message.contains("then make a new DLQReplay"), "{message}");
        let message = of_error(Reason::TargetChanged, &error, &account(), "orders");
        assert!(message.contains("(4 of 10 sent; the other 4 are gone with it, unsent"), "{message}");
    }

    #[test]
    fn a_time_out_follows_what_becomes_of_the_messages_and_a_cancel_stays() {
        let one = || PartitionSets::from([(0, (0..1).collect())]);
        let mut whole = account();
        whole.selected = whole.sent.clone();
        let done = Outstanding::default;
        let rows = [
            (Reason::NoneSettled, account(), Outstanding { unsettled: one(), ..done() }, None),
            (Reason::NoneSettled, account(), done(), Some(Reason::SettledLate)),
            (Reason::Unsettled, whole.clone(), Outstanding { expired: one(), ..done() }, Some(Reason::Expired)),
            (Reason::Unsettled, whole.clone(), done(), Some(Reason::AllSettled)),
            (Reason::Cancelled, whole, done(), None),
        ];
        for (reason, account, open, expected) in rows {
            assert_eq!(revise(reason, "orders", &account, &open).map(|(reason, _)| reason), expected, "{open:?}");
        }
    }

    #[test]
    fn an_end_is_no_good_one_where_something_is_uncertain() {
        let mut account = account();
        account.sent = PartitionSets::from([(0, (0..8).collect())]);
        let figures = Figures::default();
        let (reason, message) = explain(&Verdict::AllSettled, "orders", &account, &figures);
        assert_eq!(reason, Reason::AllSettled);
        assert!(message.contains("skipped: dead letters 8-9"), "{message}");
        account.uncertain = PartitionSets::from([(0, [7].into_iter().collect())]);
        for verdict in [Verdict::AllSettled, Verdict::SentWithoutCheck] {
            assert_eq!(explain(&verdict, "orders", &account, &figures).0, Reason::Unsettled);
        }
    }

    #[test]
    fn where_nothing_could_be_sent_the_end_is_no_good_one() {
        let all = PartitionSets::from([(0, (0..10).collect())]);
        let account = Account::new(all.clone(), all);
        for verdict in [Verdict::AllSettled, Verdict::SentWithoutCheck] {
            let (reason, message) = explain(&verdict, "orders", &account, &Figures::default());
            assert_eq!(reason, Reason::Failed);
            assert!(message.starts_with("nothing was sent; 10 were skipped"), "{message}");
        }
    }

    #[test]
    fn an_interruption_names_the_process_that_was_lost() {
        let claim = Claim { operator: "pod-a".into(), installation: "i".into(), term: 3, at: 0 };
        let told = interrupted(Some(&claim), &account());
        assert!(told.starts_with("the operator process pod-a (term 3 of the lease) ended"), "{told}");
    }
}
