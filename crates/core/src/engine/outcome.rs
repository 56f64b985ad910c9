//! Builds the final reason and message of a replay. No I/O. It names no fields or flags, because
//! every surface shows it.

use super::accounting::Account;
use super::canary::ReplayVerdict;
use super::canary::tolerance::Returns;
use super::counts::{Outstanding, StepCounts};
use super::error::RunError;
use super::job::Job;
use super::send::unsendable::format_offsets;
use super::settle::offsets::UnsettledCause;
use crate::api::outcome::Reason;
use crate::api::text::{counted, pluralize};
use crate::api::{SettlementReport, Tolerance};
use crate::ledger::{Claim, Start};

/// What a replay is judged by.
#[derive(Clone, Copy)]
pub struct Criteria<'a> {
    /// The group that has to settle the messages.
    pub group: &'a str,
    pub max_returned: Tolerance,
    pub report: Option<&'a SettlementReport>,
}

impl<'a> Criteria<'a> {
    pub fn of(job: &'a Job, report: Option<&'a SettlementReport>) -> Self {
        Self {
            group: &job.start.settling_group,
            max_returned: job.policy.max_returned,
            report,
        }
    }
}

/// The counts that every final message includes.
struct Tally<'a> {
    account: &'a Account,
    sent: u64,
    selected: u64,
    /// Describes the state of the messages that were not sent.
    unsent_state: &'static str,
}

const UNTOUCHED: &str = "untouched by this replay";

impl<'a> Tally<'a> {
    fn new(account: &'a Account) -> Self {
        Self {
            account,
            sent: account.sent.count(),
            selected: account.selected.count(),
            unsent_state: UNTOUCHED,
        }
    }

    /// Describes the messages that were not sent, as clauses to append to a sentence.
    fn unsent_clauses(&self) -> String {
        let untouched = self.account.remaining().count();
        let uncertain = self.account.uncertain.count();
        let parts = [
            (uncertain, format!("{uncertain} <is|are> uncertain")),
            (
                untouched,
                format!("the other {untouched} <is|are> {}", self.unsent_state),
            ),
            (self.account.skipped.count(), self.skipped()),
        ];
        parts
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, part)| format!("; {}", pluralize(count, &part)))
            .collect()
    }

    fn returned_of_sent(&self) -> u64 {
        self.account.sent.count() - self.account.not_returned().count()
    }

    /// An uncertain message does not count as sent, but a consumer may receive it and fail.
    fn uncertain_returns(&self) -> String {
        match self.account.returned() - self.returned_of_sent() {
            0 => String::new(),
            count => format!(", and {} returned too", counted(count, "uncertain message")),
        }
    }

    fn skipped(&self) -> String {
        let skipped = &self.account.skipped;
        let cause = if self.account.uncertain.count() > 0 {
            ", as is any that would overtake an uncertain message with its key"
        } else {
            ""
        };
        format!(
            "{} <was|were> skipped{cause}: dead letters {}",
            skipped.count(),
            format_offsets(skipped)
        )
    }
}

pub fn explain(
    verdict: &ReplayVerdict,
    criteria: Criteria<'_>,
    account: &Account,
    counts: &StepCounts,
) -> (Reason, String) {
    let Criteria {
        group,
        max_returned,
        report,
    } = criteria;
    let tally = Tally::new(account);
    let Tally { sent, selected, .. } = tally;
    let unsent = tally.unsent_clauses();
    if let (ReplayVerdict::NoneSettled | ReplayVerdict::Unsettled(_), Some(lag)) =
        (verdict, report.and_then(|report| report.lag))
    {
        let reason = if *verdict == ReplayVerdict::NoneSettled {
            Reason::NoneSettled
        } else {
            Reason::Unsettled
        };
        return (
            reason,
            format!(
                "the step timed out: {} ({sent} sent in total{unsent})",
                lag.describe(group)
            ),
        );
    }
    match verdict {
        // A new owner sees these messages behind the group's offsets, but an earlier one knew
        // better.
        ReplayVerdict::AllSettled | ReplayVerdict::WithinTolerance
            if !account.unconfirmed.is_empty() =>
        {
            (
                Reason::Unconfirmed,
                unconfirmed(&tally, criteria, account.unconfirmed.all().count(), None),
            )
        }
        ReplayVerdict::AllSettled => with_strength(all_settled(&tally), report),
        ReplayVerdict::WithinTolerance => {
            with_strength(within_tolerance(&tally, max_returned), report)
        }
        ReplayVerdict::Unconfirmed => (
            Reason::Unconfirmed,
            unconfirmed(&tally, criteria, counts.skipped, None),
        ),
        ReplayVerdict::SentWithoutCheck => sent_without_check(&tally),
        ReplayVerdict::Returned => (Reason::MessagesReturned, returned(&tally, max_returned)),
        ReplayVerdict::NoneSettled => (
            Reason::NoneSettled,
            format!(
                "group {group} settled none of the step's messages in time ({sent} sent in \
                 total{unsent})"
            ),
        ),
        ReplayVerdict::Unsettled(cause) => (
            Reason::Unsettled,
            format!("not all messages settled in time: {cause} ({sent} sent in total{unsent})"),
        ),
        ReplayVerdict::Expired => {
            let phrase = "sent <message was|messages were> deleted from the target before <it \
                          was|they were> confirmed as settled";
            (
                Reason::Expired,
                format!(
                    "{} {}, possibly unread{unsent}",
                    counts.expired,
                    pluralize(counts.expired, phrase)
                ),
            )
        }
        ReplayVerdict::Cancelled => (
            Reason::Cancelled,
            format!("cancelled: {sent} of {selected} sent{unsent}"),
        ),
    }
}

/// Revises the outcome of a replay that ended with `reason`, given what has happened since. `None`
/// leaves it unchanged. `failed_step` is the size of the last step if all of its messages have
/// returned, and otherwise 0.
pub fn revise(
    reason: Reason,
    criteria: Criteria<'_>,
    account: &Account,
    outstanding: &Outstanding,
    failed_step: u64,
) -> Option<(Reason, String)> {
    use Reason::{
        AllSettled, Expired, MessagesReturned, NoneSettled, SettledLate, Unconfirmed, Unsettled,
        WithinTolerance,
    };
    // The other reasons do not depend on what happened to the sent messages.
    if !matches!(
        reason,
        AllSettled
            | WithinTolerance
            | NoneSettled
            | Unsettled
            | SettledLate
            | MessagesReturned
            | Expired
            | Unconfirmed
    ) {
        return None;
    }
    let tally = Tally::new(account);
    let returns = Returns {
        sent: tally.sent,
        returned: account.returned(),
        failed_step,
    };
    let counts = StepCounts {
        expired: outstanding.expired.count(),
        ..StepCounts::default()
    };
    let skipped = account.unconfirmed.skipped.count();
    let verdict = if reason == MessagesReturned || returns.exceed(criteria.max_returned) {
        ReplayVerdict::Returned
    } else if counts.expired > 0 {
        ReplayVerdict::Expired
    } else if skipped > 0 {
        let doubt = outstanding.doubt.as_deref();
        // The message of `Unsettled` already explains the doubt.
        let is_explained = reason == Unsettled && doubt.is_some();
        return (!is_explained)
            .then(|| (Unconfirmed, unconfirmed(&tally, criteria, skipped, doubt)));
    } else if outstanding.unsettled.count() > 0 {
        // The messages that were thought to be lost have returned, so the reason no longer holds.
        if !matches!(reason, Expired | Unconfirmed) {
            return None;
        }
        ReplayVerdict::Unsettled(UnsettledCause::Waiting)
    } else if account.remaining().count() > 0 {
        return Some((SettledLate, settled_late(&tally)));
    } else if returns.returned > 0 {
        ReplayVerdict::WithinTolerance
    } else {
        ReplayVerdict::AllSettled
    };
    Some(explain(&verdict, criteria, account, &counts))
}

fn with_strength(
    (reason, message): (Reason, String),
    report: Option<&SettlementReport>,
) -> (Reason, String) {
    match report.and_then(SettlementReport::explanation) {
        Some(explanation) if reason != Reason::Failed => {
            (reason, format!("{message}; {explanation}"))
        }
        _ => (reason, message),
    }
}

fn settled_late(tally: &Tally<'_>) -> String {
    let all_have = pluralize(
        tally.sent,
        &format!("<the|all> {} sent <message has|messages have>", tally.sent),
    );
    let result = if tally.account.returned() > 0 {
        "settled or returned"
    } else {
        "settled"
    };
    format!(
        "the replay stopped at a timeout, and {all_have} {result} since{}",
        tally.unsent_clauses()
    )
}

fn unconfirmed(
    tally: &Tally<'_>,
    criteria: Criteria<'_>,
    messages: u64,
    doubt: Option<&str>,
) -> String {
    let group = criteria.group;
    let ambiguity = criteria.report.and_then(SettlementReport::ambiguity);
    let cause = match doubt.or(ambiguity.as_deref()) {
        Some(doubt) => doubt.to_owned(),
        None => {
            let them = pluralize(messages, "<it|them>");
            format!(
                "the offsets of group {group} moved past {them} while it had no consumer, as \
                 after an offset reset"
            )
        }
    };
    let sent = counted(tally.sent, "sent message");
    format!(
        "{messages} of {sent} may never have been processed: {cause}{}",
        tally.unsent_clauses()
    )
}

/// Returns `reason`, unless a message is uncertain or every message was skipped.
fn success_unless_incomplete(
    reason: Reason,
    tally: &Tally<'_>,
    message: String,
) -> (Reason, String) {
    let all_skipped = tally.sent == 0 && tally.account.skipped.count() > 0;
    let message = if tally.sent == 0 {
        "nothing was sent".to_owned()
    } else {
        pluralize(tally.sent, &message)
    };
    match tally.account.uncertain.count() {
        0 if all_skipped => (
            Reason::Failed,
            format!(
                "{message}{}. The preview's problems give the reasons",
                tally.unsent_clauses()
            ),
        ),
        0 => (reason, format!("{message}{}", tally.unsent_clauses())),
        _ => (
            Reason::Unsettled,
            format!("{message}{}", tally.unsent_clauses()),
        ),
    }
}

fn all_settled(tally: &Tally<'_>) -> (Reason, String) {
    success_unless_incomplete(
        Reason::AllSettled,
        tally,
        format!(
            "<|all >{} <message was|messages were> sent and settled, and <did not return|none \
             returned>",
            tally.sent
        ),
    )
}

fn within_tolerance(tally: &Tally<'_>, max_returned: Tolerance) -> (Reason, String) {
    let message = format!(
        "{} <message was|messages were> sent: {} settled and {} returned{}, within the tolerance \
         of {max_returned}",
        tally.sent,
        tally.account.not_returned().count(),
        tally.returned_of_sent(),
        tally.uncertain_returns()
    );
    success_unless_incomplete(Reason::WithinTolerance, tally, message)
}

fn sent_without_check(tally: &Tally<'_>) -> (Reason, String) {
    let message = format!(
        "<|all >{} <message was|messages were> sent; settlement was not checked, because the \
         replay names no group to wait for",
        tally.sent
    );
    success_unless_incomplete(Reason::SentWithoutCheck, tally, message)
}

fn returned(tally: &Tally<'_>, max_returned: Tolerance) -> String {
    let account = tally.account;
    let first = account
        .listed_returns
        .first()
        .map(|first| &first.message)
        .filter(|error| !error.is_empty());
    let first = first.map(|error| format!(" ({error})")).unwrap_or_default();
    let returned = account.returned();
    let sent = counted(tally.sent, "sent message");
    let of_sent = tally.returned_of_sent();
    let dead_letters = pluralize(of_sent, "<a dead letter|dead letters>");
    let limit = if max_returned.is_zero() {
        String::new()
    } else if returned > max_returned.allowed(tally.sent) {
        format!(", which exceeds the tolerance of {max_returned}")
    } else {
        ", including every message of the last step".to_owned()
    };
    let uncertain = tally.uncertain_returns();
    format!(
        "{of_sent} of {sent} returned as {dead_letters}{uncertain}{first}{limit}{}",
        tally.unsent_clauses()
    )
}

/// The final message of a replay that an error ended.
pub fn error_message(
    reason: Reason,
    error: &RunError,
    account: &Account,
    dead_letter_topic: &str,
) -> String {
    let mut tally = Tally::new(account);
    let has_lost_dead_letters = error.lost_topic() == Some(dead_letter_topic);
    if has_lost_dead_letters {
        tally.unsent_state = "lost with the topic and will not be sent";
    }
    let remedy = match reason {
        Reason::TargetChanged if has_lost_dead_letters => {
            ". Nothing more is sent. The original records may still exist, but Redrive cannot \
             replay them without their dead letters"
        }
        Reason::TargetChanged => {
            ". Nothing more is sent. Check what happened to the topic, then start a new replay for \
             the messages that are still open"
        }
        Reason::LedgerLost => {
            ". Nothing more is sent. The Degraded condition of the queue shows the command that \
             accepts a new ledger. After that, sent messages no longer count as replayed, so any \
             new replay must exclude the offsets in status.sent and status.uncertain of this and \
             earlier replays"
        }
        _ => ". Nothing more is sent",
    };
    format!(
        "{error} ({} of {} sent{}){remedy}",
        tally.sent,
        tally.selected,
        tally.unsent_clauses()
    )
}

/// The final message of a replay whose remaining messages another replay handled while this one was
/// stopped.
pub fn superseded_message(superseding: &Start, account: &Account) -> String {
    let tally = Tally {
        unsent_state: "not sent by this one",
        ..Tally::new(account)
    };
    format!(
        "{}/{} has replayed or dismissed some of the remaining messages since this replay \
         started: {} of {} sent{}",
        superseding.namespace,
        superseding.name,
        tally.sent,
        tally.selected,
        tally.unsent_clauses()
    )
}

/// The final message of an automatic run that leaves its remaining messages to the next.
pub fn ended_early_message(cause: &str, account: &Account) -> String {
    let tally = Tally::new(account);
    format!(
        "ended early, because {cause}: {} of {} sent{}",
        tally.sent,
        tally.selected,
        tally.unsent_clauses()
    )
}

/// The final message of a replay whose ShareGroupDLQ was deleted.
pub fn dlq_deleted_message(account: &Account) -> String {
    let tally = Tally::new(account);
    format!(
        "the queue was deleted, so failed messages might go unnoticed: {} of {} sent{}",
        tally.sent,
        tally.selected,
        tally.unsent_clauses()
    )
}

/// The final message of an interrupted replay. It names the previous owner if its claim is known.
pub fn interrupted_message(previous_claim: Option<&Claim>, account: &Account) -> String {
    let tally = Tally::new(account);
    let cause = match previous_claim {
        Some(claim) => format!(
            "the operator process {} (term {} of the lease) exited, was stopped or lost its lease \
             during the replay",
            claim.operator, claim.term
        ),
        None => "the operator process exited or lost its lease during the replay".to_string(),
    };
    let uncertain = if account.uncertain.count() == 0 {
        "; none is uncertain"
    } else {
        ""
    };
    format!(
        "{cause}: {} of {} sent{}{uncertain}",
        tally.sent,
        tally.selected,
        tally.unsent_clauses()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::settle::returns::SentIndex;
    use crate::engine::settle::sampler::WatchError;
    use crate::kafka::offset_set::PartitionSets;
    use crate::ledger::{Intent, ReplayHistory, Settled};

    const STRICT: Criteria<'_> = Criteria {
        group: "orders",
        max_returned: Tolerance::Count(0),
        report: None,
    };

    fn sets(from: i64, until: i64) -> PartitionSets {
        PartitionSets::from([(0, (from..until).collect())])
    }

    /// The account of a replay that sent ten of `selected` messages, of which the first `returned`
    /// have returned.
    fn with_returns(selected: i64, returned: i64) -> Account {
        let settled = Some(Settled {
            returned: sets(0, returned),
            ..Settled::default()
        });
        let mut history = ReplayHistory::default();
        history.intent = Some(Intent {
            settled,
            ..Intent::default()
        });
        let mut account = Account::new(sets(0, selected), PartitionSets::new());
        account.update_from_ledger(&history, &mut SentIndex::default());
        account.sent = sets(0, 10);
        account
    }

    fn account() -> Account {
        let mut account = Account::new(sets(0, 10), sets(8, 10));
        account.sent = sets(0, 4);
        account
    }

    #[test]
    fn final_messages_account_for_unsent_messages() {
        let counts = StepCounts::default();
        let verdicts = [
            ReplayVerdict::Returned,
            ReplayVerdict::NoneSettled,
            ReplayVerdict::Unsettled(UnsettledCause::Waiting),
            ReplayVerdict::Expired,
            ReplayVerdict::Unconfirmed,
            ReplayVerdict::Cancelled,
        ];
        for verdict in verdicts {
            let (_, message) = explain(&verdict, STRICT, &account(), &counts);
            assert!(message.contains("the other 4 are untouched"), "{message}");
            assert!(
                message.contains("2 were skipped: dead letters 8-9 of partition 0"),
                "{message}"
            );
        }
        let error = RunError::Watch(WatchError::TopicLost {
            topic: "orders".into(),
        });
        let message = error_message(Reason::TargetChanged, &error, &account(), "dlq.orders");
        assert!(
            message.starts_with("topic orders was deleted or recreated"),
            "{message}"
        );
        assert!(
            message.contains("(4 of 10 sent; the other 4 are untouched"),
            "{message}"
        );
        assert!(message.contains("then start a new replay"), "{message}");
        let message = error_message(Reason::TargetChanged, &error, &account(), "orders");
        assert!(
            message.contains("(4 of 10 sent; the other 4 are lost with the topic"),
            "{message}"
        );
    }

    #[test]
    fn timeout_is_revised_but_cancel_is_not() {
        let one = || PartitionSets::from([(0, (0..1).collect())]);
        let mut fully_sent = account();
        fully_sent.selected = fully_sent.sent.clone();
        let nothing_outstanding = Outstanding::default;
        let rows = [
            (
                Reason::NoneSettled,
                account(),
                Outstanding {
                    unsettled: one(),
                    ..nothing_outstanding()
                },
                None,
            ),
            (
                Reason::NoneSettled,
                account(),
                nothing_outstanding(),
                Some(Reason::SettledLate),
            ),
            (
                Reason::Unsettled,
                fully_sent.clone(),
                Outstanding {
                    expired: one(),
                    ..nothing_outstanding()
                },
                Some(Reason::Expired),
            ),
            (
                Reason::Unsettled,
                fully_sent.clone(),
                nothing_outstanding(),
                Some(Reason::AllSettled),
            ),
            (Reason::Cancelled, fully_sent, nothing_outstanding(), None),
        ];
        for (reason, account, outstanding, expected) in rows {
            assert_eq!(
                revise(reason, STRICT, &account, &outstanding, 0).map(|(reason, _)| reason),
                expected,
                "{outstanding:?}"
            );
        }
    }

    #[test]
    fn late_results_are_judged_by_the_tolerance() {
        use Reason::{
            Expired, MessagesReturned, NoneSettled, SettledLate, Unsettled, WithinTolerance,
        };
        // The reason, the tolerance, and the selected, returned, unsettled and failed-step counts.
        let rows = [
            (NoneSettled, "2", 10, 2, 0, 0, Some(WithinTolerance)),
            (NoneSettled, "2", 10, 3, 4, 0, Some(MessagesReturned)),
            (NoneSettled, "2", 10, 2, 4, 0, None),
            (NoneSettled, "2", 30, 2, 0, 0, Some(SettledLate)),
            (NoneSettled, "100%", 10, 10, 0, 10, Some(MessagesReturned)),
            (
                MessagesReturned,
                "100%",
                10,
                10,
                0,
                0,
                Some(MessagesReturned),
            ),
            (Expired, "2", 10, 1, 4, 0, Some(Unsettled)),
        ];
        for (reason, tolerance, selected, returned, unsettled, failed_step, expected) in rows {
            let criteria = Criteria {
                max_returned: tolerance.parse().expect("a tolerance"),
                ..STRICT
            };
            let outstanding = Outstanding {
                unsettled: sets(10 - unsettled, 10),
                ..Outstanding::default()
            };
            let revised = revise(
                reason,
                criteria,
                &with_returns(selected, returned),
                &outstanding,
                failed_step,
            );
            assert_eq!(
                revised.map(|(reason, _)| reason),
                expected,
                "{reason} with {returned} of {tolerance}"
            );
        }
    }

    #[test]
    fn unconfirmed_message_prevents_success() {
        let mut account = with_returns(10, 0);
        account.unconfirmed.skipped = sets(0, 5);
        let revised = |reason, doubt: Option<&str>| {
            let outstanding = Outstanding {
                doubt: doubt.map(String::from),
                ..Outstanding::default()
            };
            revise(reason, STRICT, &account, &outstanding, 0).map(|(reason, _)| reason)
        };
        assert_eq!(
            revised(Reason::NoneSettled, None),
            Some(Reason::Unconfirmed)
        );
        assert_eq!(
            revised(Reason::NoneSettled, Some("dropped")),
            Some(Reason::Unconfirmed)
        );
        assert_eq!(revised(Reason::Unsettled, None), Some(Reason::Unconfirmed));
        assert_eq!(revised(Reason::Unsettled, Some("dropped")), None);
        assert_eq!(
            explain(
                &ReplayVerdict::AllSettled,
                STRICT,
                &account,
                &StepCounts::default()
            )
            .0,
            Reason::Unconfirmed
        );
    }

    #[test]
    fn uncertain_message_prevents_success() {
        let mut account = account();
        account.sent = PartitionSets::from([(0, (0..8).collect())]);
        let counts = StepCounts::default();
        let (reason, message) = explain(&ReplayVerdict::AllSettled, STRICT, &account, &counts);
        assert_eq!(reason, Reason::AllSettled);
        assert!(message.contains("skipped: dead letters 8-9"), "{message}");
        account.uncertain = PartitionSets::from([(0, [7].into_iter().collect())]);
        for verdict in [ReplayVerdict::AllSettled, ReplayVerdict::SentWithoutCheck] {
            assert_eq!(
                explain(&verdict, STRICT, &account, &counts).0,
                Reason::Unsettled
            );
        }
    }

    #[test]
    fn skipping_every_message_fails() {
        let all = PartitionSets::from([(0, (0..10).collect())]);
        let account = Account::new(all.clone(), all);
        for verdict in [ReplayVerdict::AllSettled, ReplayVerdict::SentWithoutCheck] {
            let (reason, message) = explain(&verdict, STRICT, &account, &StepCounts::default());
            assert_eq!(reason, Reason::Failed);
            assert!(
                message.starts_with("nothing was sent; 10 were skipped"),
                "{message}"
            );
        }
    }

    #[test]
    fn interruption_names_the_previous_owner() {
        let claim = Claim {
            operator: "pod-a".into(),
            installation: "i".into(),
            term: 3,
            at: 0,
            transactional_id_prefix: None,
        };
        let message = interrupted_message(Some(&claim), &account());
        assert!(
            message.starts_with("the operator process pod-a (term 3 of the lease) exited"),
            "{message}"
        );
    }
}
