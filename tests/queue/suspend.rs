//! `spec.suspend` stops all changes to Kafka.

use super::world::{KafkaAdmin, World, condition};
use crate::support::Kafka;
use redrive::api::conditions;
use serde_json::json;

#[tokio::test]
async fn suspended_object_is_observed_but_not_applied() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-suspend").await;
    let _operator = world.operator("a").await;
    let spec = |suspend: bool| json!({"topic": {"create": "Always"}, "suspend": suspend});
    world.apply("suspend", &kafka.direct(), spec(true)).await;
    let object = world.reaches("suspend", "Suspended").await;
    assert!(condition(&object, conditions::SUSPENDED).is_some_and(|found| found.status == "True"));
    for type_ in [conditions::STALLED, conditions::RECONCILING] {
        assert!(
            condition(&object, type_).is_some_and(|found| found.status == "False"),
            "{type_}"
        );
    }
    assert_eq!(kafka.clients().topic("dlq.suspend").await, None);
    world.apply("suspend", &kafka.direct(), spec(false)).await;
    let object = world.reaches("suspend", "Ready").await;
    assert!(condition(&object, conditions::SUSPENDED).is_some_and(|found| found.status == "False"));
}
