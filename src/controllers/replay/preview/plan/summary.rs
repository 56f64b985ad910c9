//! The preview in one line, which leads with what would go wrong.

use crate::api::{Problem, clip};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::count;
use crate::runtime::plural::{agreeing, counted};
use crate::scan::result::Survey;

/// As long as the status allows.
const LONGEST: usize = 4096;

/// `sendable`: how many could be sent if the others were left out. `under_way`: the replay that is sending from the same topic
/// now.
pub fn summary(
    survey: &Survey,
    problems: &[Problem],
    selection: &str,
    skipped: &PartitionSets,
    sendable: Option<u64>,
    under_way: Option<&str>,
) -> String {
    let wrong = problems.iter().map(|problem| problem.message.as_str()).collect::<Vec<_>>().join("; ");
    let all = counted(survey.messages, "message");
    let what = match (survey.messages, count(skipped)) {
        (0, _) if problems.is_empty() && survey.uncertain_before == 0 => "no dead letter matches: nothing to do".into(),
        (0, _) => "no other dead letter matches".into(),
        (_, 0) => format!("{all}: {selection}"),
        (messages, skipped) => {
            let are = agreeing(skipped, "<is|are>");
            format!("{} of {all}: {selection}; the other {skipped} {are} skipped", messages - skipped)
        }
    };
    // However many problems there are, what is selected is told.
    let wrong = (!wrong.is_empty()).then(|| clip(&wrong, LONGEST * 2 / 3));
    let matched = survey.messages + survey.left_out_before();
    let misses = survey.misses.explain().filter(|_| matched == 0);
    let way_out = sendable.map(|count| format!("spec.onUnsendable: Skip would send the {count} that can be"));
    let parts = wrong.into_iter().chain([what]).chain(misses).chain(way_out).chain(left_out(survey, under_way));
    clip(&parts.collect::<Vec<_>>().join("; "), LONGEST)
}

fn left_out(survey: &Survey, under_way: Option<&str>) -> Vec<String> {
    let in_doubt = match under_way {
        Some(replay) => format!("dead letter<|s> left out, as {replay} is under way and about to send <it|them>"),
        None => "dead letter<|s> left out, as an operator that ended had begun to send <it|them> and it is not known yet what became of <it|them>: a DLQReplay with action Replay or Dismiss finds that out first".into(),
    };
    let left_out = [
        (
            survey.replayed_before,
            "dead letter<|s> of <a message that was|messages that were> replayed before, left out",
        ),
        (
            survey.uncertain_before,
            "dead letter<|s> left out as uncertain: a replay was cut off, and readers with read_committed did not get <it|them>. To send or dismiss <it|them>, name <its offset|their offsets> with selection.includeReplayed",
        ),
        (survey.dismissed_before, "dead letter<|s> that <was|were> dismissed, left out"),
        (survey.in_doubt, in_doubt.as_str()),
        (survey.unmatched, "dead letter<|s> left out, as <its|their> record is gone and can't be searched"),
        (survey.phantoms, "dead letter<|s> of <one of the |>offsets that hold no record, left out"),
        (survey.of_other_groups, "dead letter<|s> of <another group|other groups>, left out"),
        (survey.unreadable, "record<|s> that <is|are> no dead letter<|s>, left out"),
    ];
    left_out
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{count} {}", agreeing(count, what)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_replay_is_about_to_send_is_not_blamed_on_an_operator_that_ended() {
        let mut survey = Survey::default();
        survey.in_doubt = 7;
        let told = |under_way| summary(&survey, &[], "", &PartitionSets::new(), None, under_way);
        assert!(
            told(Some("shop/a")).ends_with("7 dead letters left out, as shop/a is under way and about to send them")
        );
        assert!(told(None).contains("7 dead letters left out, as an operator that ended had begun"));
    }
}
