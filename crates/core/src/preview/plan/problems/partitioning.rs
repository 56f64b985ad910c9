//! Warnings about messages that would be separated from other records of their key.

use super::rule::{Finding, RuleInput, if_any};
use crate::api::text::pluralize;
use crate::api::{Partitioning, ProblemKind, Remedy, SpecField};
use crate::kafka::partitioner::KeyHash;
use crate::preview::plan::input::key_hash;
use crate::queue::routing::Routing;

const CLIENT_HASHES: [(KeyHash, &str); 3] = [
    (KeyHash::Murmur2, "Java and KafkaJS do"),
    (KeyHash::Crc32, "librdkafka does"),
    (KeyHash::Fnv1a, "Sarama does"),
];
const KEEP_KEYS_TOGETHER: &str = "keep records with the same key together";

fn key_hash_setting(hash: KeyHash) -> crate::api::Setting {
    SpecField::KeyHash.to(format!("{hash:?}"))
}

pub(super) fn keys_change_partition(input: &RuleInput<'_>) -> Vec<Finding> {
    Placement::new(input).problems()
}

/// The selected messages of one source partition, and the topic that they are sent to.
struct Flow<'a> {
    messages: u64,
    has_keys: bool,
    source_partition: usize,
    /// The source topic's partition count when the messages were written, unless the topic is gone.
    source_partitions: Option<usize>,
    target: &'a str,
    target_partitions: usize,
}

impl Flow<'_> {
    fn target_has_partition(&self) -> bool {
        self.source_partition < self.target_partitions
    }

    /// Whether keeping the partition number can put a key where its hash would not. If the target's
    /// count divides the source's, a key from a partition that the target has hashes to that same
    /// partition.
    fn misplaces_keys(&self) -> bool {
        let is_incompatible = self
            .source_partitions
            .is_some_and(|count| !count.is_multiple_of(self.target_partitions));
        self.has_keys && self.target_has_partition() && is_incompatible
    }
}

/// How a replay chooses partitions, and what the scan shows about how the original producers did.
struct Placement<'a> {
    flows: Vec<Flow<'a>>,
    by_key: bool,
    chosen_hash: KeyHash,
    /// For each key hash, the number of keys that it does not map to their source partition.
    hash_mismatches: [u64; 3],
}

impl<'a> Placement<'a> {
    fn new(input: &RuleInput<'a>) -> Self {
        let spec = input.request.spec;
        let scan = &input.observed.scan;
        let partitions =
            |topic: &str| Some(input.observed.topics.get(topic)?.found()?.partitions.len());
        let earlier_layouts = scan.keys.added_partitions.earlier_layouts();
        let mut hash_mismatches = scan.keys.hash_mismatches;
        // These keys did match the hash when they were written.
        for layout in earlier_layouts.values() {
            hash_mismatches[layout.hash as usize] -= layout.moved;
        }
        let mut flows = Vec::new();
        for (source, dead_letters) in scan.by_main_source().iter() {
            let target = input
                .observed
                .topics
                .get(&*input.request.routing.target_of(&source.topic));
            let Some(target) = target.and_then(|info| info.found()) else {
                continue;
            };
            let earlier_count = earlier_layouts
                .get(source.topic.as_str())
                .map(|layout| layout.partitions as usize);
            let earlier_count = earlier_count.filter(|count| (source.partition as usize) < *count);
            let flow = Flow {
                messages: dead_letters.count(),
                has_keys: scan.keys.messages.may_have_any(source),
                source_partition: source.partition as usize,
                source_partitions: earlier_count.or(partitions(&source.topic)),
                target: &target.name,
                target_partitions: target.partitions.len(),
            };
            // A dead letter that names a partition that its own topic lacks is reported as
            // unsendable instead.
            if input.request.routing != Routing::Source || flow.target_has_partition() {
                flows.push(flow);
            }
        }
        Self {
            flows,
            by_key: spec
                .target
                .as_ref()
                .is_some_and(|target| target.partitioning == Partitioning::Key),
            chosen_hash: key_hash(spec).unwrap_or_default(),
            hash_mismatches,
        }
    }

    fn problems(&self) -> Vec<Finding> {
        if self.by_key {
            return self.key_hash_differs();
        }
        let mut problems = self.partitions_missing();
        match self.keys_misplaced() {
            // The remedy for misplaced keys names the hash too, so the hash needs no problem of its
            // own.
            Some(misplaced) => problems.push(misplaced),
            None if !problems.is_empty() => problems.extend(self.key_hash_differs()),
            None => {}
        }
        problems
    }

    /// Messages keep their partition number if the target has it. The others are partitioned by
    /// key, which can reorder them.
    fn partitions_missing(&self) -> Vec<Finding> {
        let unmapped: Vec<_> = self
            .flows
            .iter()
            .filter(|flow| !flow.target_has_partition())
            .collect();
        let Some(Flow {
            target,
            target_partitions,
            ..
        }) = unmapped.first()
        else {
            return Vec::new();
        };
        let messages = unmapped.iter().map(|flow| flow.messages).sum();
        let message = format!(
            "{messages} <message is from a partition|messages are from partitions> that {target} \
             does not have (it has {target_partitions}) and will be partitioned by key, so \
             <its|their> order may change"
        );
        vec![Finding::new(
            ProblemKind::PartitionsDiffer,
            messages,
            pluralize(messages, &message),
        )]
    }

    fn keys_misplaced(&self) -> Option<Finding> {
        let misplaced: Vec<_> = self
            .flows
            .iter()
            .filter(|flow| flow.misplaces_keys())
            .collect();
        let Flow {
            target,
            target_partitions,
            source_partitions,
            ..
        } = misplaced.first()?;
        let messages = misplaced.iter().map(|flow| flow.messages).sum();
        let message = format!(
            "{messages} <message keeps its|messages keep their> partition number, but {target} \
             has {target_partitions} partitions and the source had {} when <it was|they were> \
             written, so a producer may now put the same key on a different partition",
            (*source_partitions)?
        );
        let mut problem = Finding::new(
            ProblemKind::PartitionsDiffer,
            messages,
            pluralize(messages, &message),
        );
        let by_key = SpecField::Partitioning.to("Key");
        if let [hash] = self.matching_hashes()[..] {
            return Some(problem.with_remedy(Remedy::set(
                KEEP_KEYS_TOGETHER,
                [by_key, key_hash_setting(hash)],
            )));
        }
        // The keys fit several hashes or none, so the user chooses by client library.
        for (hash, clients) in CLIENT_HASHES {
            let description = format!("partition by key as {clients}");
            problem = problem.with_remedy(Remedy::set(
                description,
                [by_key.clone(), key_hash_setting(hash)],
            ));
        }
        Some(problem)
    }

    fn key_hash_differs(&self) -> Vec<Finding> {
        let chosen = self.chosen_hash;
        if_any(self.hash_mismatches[chosen as usize], |count| {
            let Some(&hash) = self.matching_hashes().first() else {
                let message = format!(
                    "the source topic's partitioning matches no known hash, or partitions were \
                     added, so {chosen:?} may send a message to a different partition than other \
                     records with its key"
                );
                return Finding::new(ProblemKind::PartitionsDiffer, count, message);
            };
            let cause = format!(
                "the source topic is partitioned with the hash {hash:?}, but this replay uses \
                 {chosen:?}"
            );
            Finding::new(ProblemKind::PartitionsDiffer, count, cause)
                .with_remedy(Remedy::set(KEEP_KEYS_TOGETHER, [key_hash_setting(hash)]))
        })
    }

    /// The hashes that map every selected key to its source partition.
    fn matching_hashes(&self) -> Vec<KeyHash> {
        KeyHash::ALL
            .into_iter()
            .filter(|hash| self.hash_mismatches[*hash as usize] == 0)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Five messages with keys from each source partition, written by librdkafka.
    fn placement(source_partitions: usize, target_partitions: usize) -> Placement<'static> {
        let flow = |source_partition| Flow {
            messages: 5,
            has_keys: true,
            source_partition,
            source_partitions: Some(source_partitions),
            target: "scratch",
            target_partitions,
        };
        Placement {
            flows: (0..source_partitions).map(flow).collect(),
            by_key: false,
            chosen_hash: KeyHash::Murmur2,
            hash_mismatches: [25, 0, 24],
        }
    }

    fn found(placement: &Placement<'_>) -> Vec<i64> {
        let problems = placement.problems().into_iter();
        problems.map(|found| found.problem.messages).collect()
    }

    #[test]
    fn warnings_depend_on_the_partition_counts() {
        assert_eq!(found(&placement(6, 6)), [0; 0]);
        assert_eq!(found(&placement(6, 12)), [30]);
        assert_eq!(found(&placement(6, 4)), [10, 20]);
        assert_eq!(found(&placement(6, 3)), [15, 25]);
    }

    #[test]
    fn remedy_names_the_hash_only_if_it_is_certain() {
        for (hash_mismatches, choices) in [([25, 0, 24], 1), ([0, 0, 0], 3), ([9, 9, 9], 3)] {
            let problem = &Placement {
                hash_mismatches,
                ..placement(6, 12)
            }
            .problems()[0]
                .problem;
            assert!(
                problem
                    .message
                    .contains("target.partitioning: Key and target.keyHash: Crc32"),
                "{problem:?}"
            );
            assert_eq!(problem.remedies.len(), choices, "{problem:?}");
        }
    }

    #[test]
    fn remedy_clears_the_warnings() {
        let by_key = Placement {
            by_key: true,
            ..placement(6, 12)
        };
        assert_eq!(found(&by_key), [25]);
        assert_eq!(
            found(&Placement {
                chosen_hash: KeyHash::Crc32,
                ..by_key
            }),
            [0; 0]
        );
    }

    #[test]
    fn messages_without_keys_cannot_be_misplaced() {
        let mut keyless = placement(6, 12);
        keyless
            .flows
            .iter_mut()
            .for_each(|flow| flow.has_keys = false);
        assert_eq!(found(&keyless), [0; 0]);
    }
}
