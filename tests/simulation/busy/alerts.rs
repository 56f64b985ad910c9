//! Evaluates the chart's alerts on the metrics of a simulated operator, which reach the test
//! through the trace.

use super::MINUTE;
use super::service::Service;
use crate::operators::Operators;
use crate::rng::Rng;
use crate::support::prometheus::{promtool, rule_file};
use crate::system::{EPOCH, now};
use crate::world::{Workload, World};
use crate::{SeedResult, VIOLATION, run_if_child, seeds_or};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub fn scrape(operators: &mut Operators) {
    let Some(leader) = operators.leader() else {
        return;
    };
    for sample in leader
        .metrics()
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        println!("METRIC {} {sample}", now() / MINUTE);
    }
}

pub async fn simulate_and_expect(alerts: &[&str], scenario: fn(Rng) -> World<Service>) {
    run_if_child(scenario);
    // The simulation has its own leader election, which sets no metric.
    let rules =
        rule_file("prometheusRule.enabled=true,prometheusRule.disabled={RedriveNoLeader}").await;
    for seed in seeds_or(Service::DEFAULT_SEEDS) {
        let SeedResult { trace, passed } = SeedResult::in_child(
            std::thread::current().name().expect("the test's name"),
            seed,
        );
        let is_summary = |line: &&str| {
            [" RUN ", " QUEUE ", " RESULT ", VIOLATION]
                .iter()
                .any(|mark| line.contains(mark))
        };
        trace
            .lines()
            .filter(is_summary)
            .for_each(|line| println!("{line}"));
        assert!(passed, "seed {seed} failed");

        std::fs::write(
            rules.path().join("test.json"),
            rule_test(&trace, alerts).to_string(),
        )
        .expect("write the test");
        promtool(rules.path(), &["test", "rules", "test.json"])
            .await
            .unwrap_or_else(|failure| panic!("{failure}"));
    }
}

fn rule_test(trace: &str, alerts: &[&str]) -> Value {
    let mut series = BTreeMap::<&str, Vec<String>>::new();
    for line in trace
        .lines()
        .filter_map(|line| line.strip_prefix("METRIC "))
    {
        let [minute, name, value] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("not a sample: {line}")
        };
        // Promtool's clock starts at zero.
        let shift = if name.contains("_timestamp_seconds") {
            EPOCH / 1000
        } else {
            0
        };
        let values = series.entry(name).or_default();
        values.resize(minute.parse().expect("a minute"), "stale".into());
        values.push((value.parse::<f64>().expect("a number") - shift as f64).to_string());
    }
    assert!(
        series
            .keys()
            .any(|name| name.starts_with("redrive_open_messages")),
        "the queue has no metrics"
    );

    let minutes = series.values().map(Vec::len).max().unwrap_or(1) - 1;
    let input = series
        .iter()
        .map(|(name, values)| json!({"series": name, "values": values.join(" ") + " stale"}));
    let expected = alerts
        .iter()
        .map(|name| json!({"labels": format!(r#"{{alertname="Redrive{name}"}}"#), "value": 1}));
    let fired = json!({
        "expr": r#"group by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1d]))"#,
        "eval_time": format!("{minutes}m"),
        "exp_samples": Vec::from_iter(expected),
    });
    let test = json!({"interval": "1m", "input_series": Vec::from_iter(input), "promql_expr_test": [fired]});
    json!({"rule_files": ["rules.json"], "tests": [test]})
}
