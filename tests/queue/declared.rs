//! What a spec asks not to do is not done.

use super::world::{Ask, World, condition};
use crate::support::Kafka;
use redrive::api::conditions;
use serde_json::json;

#[tokio::test]
async fn a_suspended_object_is_observed_and_not_carried_out() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-suspend").await);
    let _operator = world.operator("a").await;
    let with = |suspend: bool| json!({"topic": {"create": "Always"}, "suspend": suspend});
    world.apply("suspend", &kafka.direct(), with(true)).await;
    let object = world.reaches("suspend", "Suspended").await;
    assert!(condition(&object, conditions::SUSPENDED).is_some_and(|(status, ..)| status == "True"));
    for type_ in [conditions::STALLED, conditions::RECONCILING] {
        assert!(condition(&object, type_).is_some_and(|(status, ..)| status == "False"), "{type_}");
    }
    assert_eq!(kafka.clients().topic("dlq.suspend").await, None);
    world.apply("suspend", &kafka.direct(), with(false)).await;
    let object = world.reaches("suspend", "Ready").await;
    assert!(condition(&object, conditions::SUSPENDED).is_some_and(|(status, ..)| status == "False"));
}
