//! The flags that fix a preview's problems. No I/O.

use crate::api::status::{self, Subtype};
use crate::terminal::flags;
use redrive_api::{Preview, Problem, ProblemType};

const SKIP: &str = "  To send the others: add --skip-unsendable";

/// Returns the lines with the flags that fix the problem, unless its message already makes them clear.
pub fn remedy(problem: &Problem, preview: &Preview) -> String {
    let fix = flags::suggested_in(&problem.message);
    let can_skip = problem.blocking && status::is_skippable(problem, preview);
    if let Some(subtype) = Subtype::of(problem) {
        let own = for_subtype(subtype, problem.blocking, &fix);
        return own.into_iter().chain(can_skip.then(|| SKIP.into())).collect::<Vec<_>>().join("\n");
    }
    match problem.type_ {
        ProblemType::KeyHashDiffers | ProblemType::PartitionsDiffer if !fix.is_empty() => {
            // The operator names no hash if the keys fit several, or none.
            let hash = if fix.contains("--key-hash") { "" } else { " --key-hash HASH" };
            format!("  To keep each key in its partition: add {fix}{hash}")
        }
        ProblemType::KeyHashDiffers => "  To choose the hash: add --key-hash HASH".into(),
        ProblemType::StepTimeoutShort => "  To wait longer: add --step-timeout TIME".into(),
        ProblemType::NoSettlingGroup if problem.blocking => "  Add --group GROUP, or --strategy all-at-once".into(),
        _ if can_skip && !fix.contains("--trust-source") => SKIP.into(),
        _ => String::new(),
    }
}

/// `fix` holds the flags for the values that the operator suggests.
fn for_subtype(subtype: Subtype, is_blocking: bool, fix: &str) -> Option<String> {
    match subtype {
        Subtype::InexactCopy if is_blocking => Some("  To send the copies anyway: add --allow-inexact-copies".into()),
        Subtype::NoCoordinates => Some("  To name the target: add --to TOPIC".into()),
        Subtype::BelowCommitInterval if !fix.is_empty() => Some(format!("  To wait long enough: add {fix}")),
        // No flag helps with the others.
        _ => None,
    }
}

/// Whether the problem is in a part of the spec that `start` cannot change, such as the target or the edit.
pub fn needs_new_preview(problem: &Problem, preview: &Preview) -> bool {
    match Subtype::of(problem) {
        Some(Subtype::InexactCopy | Subtype::NotCommitted | Subtype::RetryTopicsUnknown) => false,
        Some(Subtype::NoCoordinates | Subtype::InternalTopic) => !status::is_skippable(problem, preview),
        _ => problem.type_ == ProblemType::TargetIsDeadLetterTopic || (problem.blocking && problem.subtype.is_some()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn preview() -> Preview {
        let time = "2026-12-24T12:00:00Z";
        let preview =
            json!({"token": "t", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 3, "entries": 3});
        serde_json::from_value(preview).expect("a preview")
    }

    #[test]
    fn partitioning_warning_names_the_flags() {
        let hint = |message: &str| remedy(&Problem::new(ProblemType::PartitionsDiffer, 3, message), &preview());
        assert!(
            hint("use target.partitioning: Key and target.keyHash: Crc32")
                .ends_with("--partitioning key --key-hash crc32")
        );
        assert!(
            hint("use target.partitioning: Key and the target.keyHash of its producers")
                .ends_with("--partitioning key --key-hash HASH")
        );
    }

    #[test]
    fn subtype_decides_the_flags() {
        use ProblemType::*;
        for (type_, subtype, blocking, messages, expected) in [
            (PayloadUnavailable, "InexactCopy", true, 1, "--allow-inexact-copies --skip-unsendable"),
            (HeadersLost, "InexactCopy", false, 1, ""),
            (GroupNotInitialised, "NotCommitted", true, 1, "--skip-unsendable"),
            (GroupNotInitialised, "NotCommitted", true, 3, ""),
            (TargetMissing, "NoCoordinates", true, 3, "--to"),
            (NoSettlingGroup, "RetryTopicsUnknown", true, 3, ""),
        ] {
            let problem = Problem { subtype: Some(subtype.into()), blocking, ..Problem::new(type_, messages, "") };
            let text = remedy(&problem, &preview());
            let named: Vec<_> = text.split_whitespace().filter(|word| word.starts_with("--")).collect();
            assert_eq!(named.join(" "), expected, "{subtype}");
        }
    }
}
