//! How an end is told: its reason, and a sentence with what happened and the way out. Pure.

use super::account::Account;
use super::canary::Verdict;
use super::error::RunError;
use super::figures::Figures;
use super::unsendable::name_offsets;
use crate::api::outcome::Reason;
use crate::kafka::ledger::{Claim, Start};
use crate::kafka::offset_set::by_partition::count;

/// The figures every end is told with.
struct Tally<'a> {
    account: &'a Account,
    sent: u64,
    selected: u64,
    /// Where the others are.
    rest_is: &'static str,
}

const UNTOUCHED: &str = "untouched in the dead-letter topic";

impl<'a> Tally<'a> {
    fn of(account: &'a Account) -> Self {
        Self { account, sent: count(&account.sent), selected: count(&account.selected), rest_is: UNTOUCHED }
    }

    /// What was not sent, and why, as the end of a sentence.
    fn rest(&self) -> String {
        let untouched = count(&self.account.remaining());
        let uncertain = count(&self.account.uncertain);
        let parts = [
            (untouched, format!("the other {untouched} are {}", self.rest_is)),
            (uncertain, format!("{uncertain} are uncertain (status.uncertain)")),
            (count(&self.account.skipped), self.skipped()),
        ];
        parts.into_iter().filter(|(count, _)| *count > 0).map(|(_, part)| format!("; {part}")).collect()
    }

    fn skipped(&self) -> String {
        let skipped = &self.account.skipped;
        format!("{} could not be sent and were skipped: dead letters {}", count(skipped), name_offsets(skipped))
    }
}

/// `group`: the one that is to settle the messages.
pub fn explain(verdict: &Verdict, group: &str, account: &Account, figures: &Figures) -> (Reason, String) {
    let tally = Tally::of(account);
    let Tally { sent, selected, .. } = tally;
    let rest = tally.rest();
    match verdict {
        Verdict::AllSettled => all_settled(&tally, figures),
        Verdict::SentWithoutCheck => sent_without_check(&tally),
        Verdict::Returned => (Reason::MessagesReturned, returned(&tally)),
        Verdict::NoneSettled => (
            Reason::NoneSettled,
            format!(
                "none of the step's messages was settled in time ({sent} sent in all{rest}). See that the consumers of group {group} run, take messages, and poll for a second at most at a time (restart one that hangs in a longer poll), then make a new DLQReplay"
            ),
        ),
        Verdict::Unsettled(cause) => (
            Reason::Unsettled,
            format!(
                "{} of {sent} sent messages are settled, of the others it is not known in time: {cause}{rest}. Nothing more is sent; make a new DLQReplay for the rest. What was sent is left out there: where it turns out not to be done, ask for it with selection.includeReplayed",
                figures.settled
            ),
        ),
        Verdict::Expired => (
            Reason::Expired,
            format!(
                "{} sent messages were deleted from the target before the group had settled them, perhaps unread{rest}. Look at the target's retention",
                figures.expired
            ),
        ),
        Verdict::Cancelled => {
            (Reason::Cancelled, format!("cancelled: {sent} of {selected} sent{}{rest}", unwatched(figures)))
        }
    }
}

/// What was sent last may still fail, and this replay will not tell.
fn unwatched(figures: &Figures) -> String {
    match figures.open {
        0 => String::new(),
        open => format!(", {open} of these not settled yet and not watched any more"),
    }
}

/// A good end, unless something is uncertain, or nothing could be sent.
fn well(reason: Reason, tally: &Tally<'_>, message: String) -> (Reason, String) {
    let is_nothing = tally.sent == 0 && count(&tally.account.skipped) > 0;
    let message = if tally.sent == 0 { "nothing was sent".to_owned() } else { message };
    match count(&tally.account.uncertain) {
        0 if is_nothing => {
            (Reason::Failed, format!("{message}{}. For the reasons see status.preview.problems", tally.rest()))
        }
        0 => (reason, format!("{message}{}", tally.rest())),
        _ => (
            Reason::Unsettled,
            format!(
                "{message}{}: readers with read_uncommitted may have seen those, others have not. Replay them with selection.includeReplayed once you know",
                tally.rest()
            ),
        ),
    }
}

fn all_settled(tally: &Tally<'_>, figures: &Figures) -> (Reason, String) {
    let warning = match figures.group_was_empty {
        true => {
            ". GroupWasEmpty: the group's start offset passed some of them while it had no member, so they may have been skipped rather than read: see whether somebody altered its offsets"
        }
        false => "",
    };
    well(
        Reason::AllSettled,
        tally,
        format!("all {} messages were sent and settled, and none came back{warning}", tally.sent),
    )
}

fn sent_without_check(tally: &Tally<'_>) -> (Reason, String) {
    let message = format!(
        "all {} messages were sent; no group was asked what became of them. To have that checked, name one with spec.target.groupId",
        tally.sent
    );
    well(Reason::SentWithoutCheck, tally, message)
}

fn returned(tally: &Tally<'_>) -> String {
    let account = tally.account;
    let first = account.told.first().map(|one| format!(" ({})", one.now.message)).unwrap_or_default();
    let (returned, sent, rest) = (account.returned(), tally.sent, tally.rest());
    format!(
        "{returned} of {sent} sent messages came back as dead letters{first}: the problem is still there{rest}. Mend the consumer, then make a new DLQReplay"
    )
}

/// An end by something that went wrong.
pub fn of_error(
    reason: Reason,
    error: &RunError,
    (account, figures): (&Account, &Figures),
    dead_letter_topic: &str,
) -> String {
    let mut tally = Tally::of(account);
    if error.lost_topic() == Some(dead_letter_topic) {
        tally.rest_is = "gone with it, unsent";
    }
    let way_out = match reason {
        Reason::TargetChanged => {
            ". Nothing more is sent: see what happened to the topic, then make a new DLQReplay for what is still there"
        }
        Reason::LedgerLost => {
            ". Nothing more is sent: the condition Degraded of the ShareGroupDLQ has the command that accepts another ledger; then make a new DLQReplay"
        }
        _ => ". Nothing more is sent",
    };
    let (sent, selected, open) = (tally.sent, tally.selected, unwatched(figures));
    format!("{error} ({sent} of {selected} sent{open}{}){way_out}", tally.rest())
}

/// Another replay was faster while this one stood still.
pub fn overtaken(by: &Start, account: &Account) -> String {
    let tally = Tally { rest_is: "not sent by this one", ..Tally::of(account) };
    format!(
        "{}/{} has replayed or dismissed some of what was left since this one began: {} of {} sent{}. Make a new DLQReplay for what is still there",
        by.namespace,
        by.name,
        tally.sent,
        tally.selected,
        tally.rest()
    )
}

/// The ShareGroupDLQ was deleted on the way.
pub fn without_dlq(account: &Account, figures: &Figures) -> String {
    let tally = Tally::of(account);
    format!(
        "the ShareGroupDLQ was deleted, so that nothing says any more whether a failure would be seen: {} of {} sent{}{}. Create it again, then make a new DLQReplay for the rest",
        tally.sent,
        tally.selected,
        unwatched(figures),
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
    format!(
        "{how}: {} of {} sent{}. status.sent and status.uncertain list them; make a new DLQReplay for the rest",
        tally.sent,
        tally.selected,
        tally.rest()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::offset_set::PartitionSets;
    use crate::replay::run::settled::Cause;
    use crate::replay::run::watch::WatchError;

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
            assert!(
                message.contains("2 could not be sent and were skipped: dead letters 8-9 of partition 0"),
                "{message}"
            );
        }
        let error = RunError::Watch(WatchError::LoseTopic { topic: "orders".into() });
        let message = of_error(Reason::TargetChanged, &error, (&account(), &figures), "dlq.orders");
        assert!(message.starts_with("topic orders was deleted or made anew"), "{message}");
        assert!(message.contains("(4 of 10 sent; the other 4 are untouched"), "{message}");
        assert!(message.contains("then make a new DLQReplay"), "{message}");
        let message = of_error(Reason::TargetChanged, &error, (&account(), &figures), "orders");
        assert!(message.contains("(4 of 10 sent; the other 4 are gone with it, unsent"), "{message}");
    }

    #[test]
    fn an_end_on_the_way_says_how_many_are_not_watched_any_more() {
        let figures = Figures { settled: 1, open: 3, ..Figures::default() };
        let (_, message) = explain(&Verdict::Cancelled, "orders", &account(), &figures);
        let told = "4 of 10 sent, 3 of these not settled yet and not watched any more; the other 4 are untouched";
        assert!(message.contains(told), "{message}");
        let message = without_dlq(&account(), &figures);
        assert!(message.contains(told), "{message}");
    }

    #[test]
    fn a_good_end_warns_where_the_group_was_empty_and_is_none_where_something_is_uncertain() {
        let mut account = account();
        account.sent = PartitionSets::from([(0, (0..8).collect())]);
        let figures = Figures { group_was_empty: true, ..Figures::default() };
        let (reason, message) = explain(&Verdict::AllSettled, "orders", &account, &figures);
        assert_eq!(reason, Reason::AllSettled);
        assert!(message.contains("GroupWasEmpty") && message.contains("skipped: dead letters 8-9"), "{message}");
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
            assert!(message.starts_with("nothing was sent; 10 could not be sent and were skipped"), "{message}");
        }
    }

    #[test]
    fn an_interruption_names_the_process_that_was_lost() {
        let claim = Claim { operator: "pod-a".into(), installation: "i".into(), term: 3, at: 0 };
        let told = interrupted(Some(&claim), &account());
        assert!(told.starts_with("the operator process pod-a (term 3 of the lease) ended"), "{told}");
    }
}
