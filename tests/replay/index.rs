//! A property of the index of closed dead letters: however stale it is, a preview that uses it
//! equals one that reads everything.

use super::cost::empty_queue;
use super::helpers::replay_spec;
use crate::support::{Scenario, SeededRng, base64, forged_dead_letter};
use redrive::api::{DLQReplaySpec, Preview};
use redrive::connect::{ConnectionResolver, KubeResolver};
use redrive::controllers::queue_cache::QueueCache;
use redrive::ledger::LedgerSpec;
use redrive::runtime::Metrics;
use redrive_core::backlog::Backlogs;
use redrive_core::payload::schemas::SchemaStore;
use redrive_core::preview::observe::{ObserveRequest, observe};
use redrive_core::preview::plan::{PreviewRequest, plan};
use redrive_core::queue::Queue;
use redrive_core::queue::handle::Services;
use redrive_core::queue::routing::{ReservedTopics, Routing};
use redrive_core::queue::scope::{Scope, SendOptions};
use redrive_core::scan::select::Matcher;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const STEPS: u64 = 16;

/// Resolves the queue in the test's own process, which can then preview with and without an index.
pub async fn resolve(scenario: &Scenario) -> Queue {
    let connections = ConnectionResolver::new(Duration::from_secs(60));
    let resolver = Arc::new(KubeResolver {
        client: scenario.dlqs().into_client(),
        connections,
    });
    let services = Services {
        schemas: SchemaStore::new(resolver.clone(), Metrics::default().schema_registries),
        resolver,
        ledger: LedgerSpec::new(scenario.ledger(), 1, Some(1)),
        clusters: Default::default(),
        ledgers: Default::default(),
        memory: Default::default(),
        directory: Arc::new(QueueCache::default()),
        observations: Default::default(),
        positions: Default::default(),
        topics: Default::default(),
    };
    let object = scenario
        .dlqs()
        .get(&scenario.name)
        .await
        .expect("the queue");
    Queue::resolve(
        &object,
        scenario.dead_letter_topic(),
        scenario.kafka.settings(),
        services,
    )
    .expect("a ready queue")
}

/// Returns the token, the selected dead letters and the numbers that a user sees.
async fn preview(queue: &Queue, backlogs: &Backlogs, selection: &Value) -> Value {
    let spec: DLQReplaySpec =
        serde_json::from_value(json!({"dlqRef": {"name": "q"}, "selection": selection}))
            .expect("a spec");
    let routing = Routing::new(&spec, None);
    let send = SendOptions {
        replay: "test/preview",
        routing,
        copies_to: None,
        forwards_error_headers: false,
    };
    let request = ObserveRequest {
        scope: Scope {
            send: Some(send),
            ..Scope::new(queue)
        },
        matcher: Matcher::new(spec.selection.as_ref()).expect("a selection"),
        bounds: None,
        settling_group: None,
        is_automatic: false,
        is_first_preview: true,
        edit: None,
    };
    let observed = Box::pin(observe(request, backlogs, queue))
        .await
        .expect("a scan");
    let request = PreviewRequest {
        spec: &spec,
        group: &queue.group,
        namespace: "test",
        tool: None,
        routing,
        reserved: ReservedTopics {
            dead_letter_topics: &Default::default(),
            ledger: "ledger",
        },
        now: jiff::Timestamp::UNIX_EPOCH,
        earlier: None,
        replaces_earlier: false,
        running_replay: None,
        pause: None,
        is_automatic: false,
    };
    let Preview {
        token,
        messages,
        summary,
        ..
    } = plan(&request, &observed).expect("a plan").preview;
    json!({"token": token, "messages": messages, "summary": summary, "selected": observed.scan.selected})
}

/// Adds dead letters of any source record, so that some are duplicates or returns, and records that
/// are not the group's.
async fn add_dead_letters(scenario: &Scenario, rng: &mut SeededRng, sources: &[i64]) {
    let name = &scenario.name;
    let mut records = Vec::new();
    for _ in 0..6 {
        let source = sources[rng.below(sources.len() as u64) as usize];
        records.push(match rng.below(6) {
            0 => forged_dead_letter("another", name, 0, source, json!({})),
            1 => json!({"value": base64("malformed")}),
            _ => forged_dead_letter(name, name, 0, source, json!({})),
        });
    }
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;
}

#[tokio::test]
async fn index_gives_the_same_preview_as_a_full_scan() {
    let name = "closed-index";
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.add_failures(name, 10).await;
    scenario.until_open(name, 10).await;
    let queue = resolve(&scenario).await;
    let indexed = Backlogs::new(&scenario.ledger());
    let mut rng = SeededRng::from_seed(45);
    let mut dismissals = Vec::new();
    for step in 0..STEPS {
        let replay = format!("step-{step}");
        match step % 4 {
            0 => _ = backfill.add_replays(name, 2, 3).await,
            1 => {
                let records = scenario.clients.read(name, "read_committed").await;
                add_dead_letters(
                    &scenario,
                    &mut rng,
                    &Vec::from_iter(records.iter().map(|record| record.offset)),
                )
                .await;
            }
            2 => {
                let spec = json!({"action": "Dismiss", "reason": "test", "selection": {"limit": 1 + rng.below(4)}});
                scenario.create_replay(&replay, replay_spec(spec)).await;
                assert_eq!(scenario.until_finished(&replay).await.0, "Dismissed");
                dismissals.push(replay);
            }
            _ => {
                let dismissal = dismissals.swap_remove(rng.below(dismissals.len() as u64) as usize);
                let selection = json!({"dismissedBy": dismissal, "limit": 1 + rng.below(2)});
                let spec = json!({"action": "Dismiss", "reopen": true, "reason": "test", "selection": selection});
                scenario.create_replay(&replay, replay_spec(spec)).await;
                assert_eq!(scenario.until_finished(&replay).await.0, "Reopened");
            }
        }
        let offsets =
            json!({"offsets": [{"partition": 0, "ranges": format!("{}-30", rng.below(20))}]});
        let others = [
            json!({"limit": 1 + rng.below(8)}),
            json!({"returned": true}),
            json!({"contains": ["v"]}),
            offsets,
        ];
        for selection in [&json!({}), &others[rng.below(4) as usize]] {
            let full = preview(&queue, &Backlogs::new(&scenario.ledger()), selection).await;
            assert_eq!(
                preview(&queue, &indexed, selection).await,
                full,
                "step {step}, selection {selection}"
            );
        }
        // The index is always one change behind, or more.
        if rng.below(4) > 0 {
            indexed.count(&queue).await.expect("a count");
        }
    }
}
