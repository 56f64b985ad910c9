//! The stream that tells a page when to ask again. It carries no data, so a missed event costs nothing but a moment.

use super::context::{Visible, Visit, within};
use super::params::Params;
use crate::api::{Cluster, Object};
use axum::response::{IntoResponse, Response, Sse, sse::Event};
use futures::stream::{self, BoxStream, StreamExt};
use kube::api::{Api, ListParams, WatchEvent, WatchParams};
use redrive_api::{DLQReplay, ShareGroupDLQ};
use std::{convert::Infallible, future::ready, time::Duration};
use tokio::time::{sleep, timeout};

/// The least and the most time between two events. The most keeps ages true and proxies from closing the stream.
const OF_REPLAY: [Duration; 2] = [Duration::from_millis(400), Duration::from_secs(3)];
const OF_LIST: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(15)];
const RETRY: Duration = Duration::from_secs(4);
const WATCHED_NAMESPACES: usize = 10;
const EVERYWHERE: &str = "*";

pub fn of_all(visible: &Visible) -> String {
    let first = |names: &Vec<String>| names[..names.len().min(WATCHED_NAMESPACES)].join(",");
    Params::default().with("in", visible.namespaces.as_ref().map_or(EVERYWHERE.into(), first)).at("/events")
}

pub fn of_queue(cluster: &Cluster, queue: &str) -> String {
    Params::default().with("in", &cluster.namespace).with("queue", queue).at("/events")
}

pub fn of_replay(cluster: &Cluster, replay: &DLQReplay) -> String {
    format!("{}&replay={}", of_queue(cluster, &replay.spec.dlq_ref.name), kube::ResourceExt::name_any(replay))
}

pub async fn stream(visit: Visit) -> Response {
    let mut watches = vec![stream::pending().boxed()];
    for namespace in visit.params.text("in").split_terminator(',').take(WATCHED_NAMESPACES) {
        let cluster = within(&visit.cluster, namespace);
        watches.push(changes::<ShareGroupDLQ>(&cluster, visit.params.get("queue")));
        watches.push(changes::<DLQReplay>(&cluster, visit.params.get("replay")));
    }
    let [least, most] = if visit.params.has("replay") { OF_REPLAY } else { OF_LIST };
    let events = stream::unfold(
        stream::select_all(watches).ready_chunks(usize::from(u16::MAX)),
        move |mut changes| async move {
            sleep(least).await;
            let why = timeout(most, changes.next()).await.map_or("time", |_| "changed");
            Some((Ok::<_, Infallible>(Event::default().data(why)), changes))
        },
    );
    ([("x-accel-buffering", "no")], Sse::new(events)).into_response()
}

/// Where no watch can be had, this comes down to polling. The page's own request then tells what is wrong.
fn changes<K: Object + Send + Sync + 'static>(cluster: &Cluster, name: Option<&str>) -> BoxStream<'static, ()> {
    let api: Api<K> = if cluster.namespace == EVERYWHERE { Api::all(cluster.client.clone()) } else { cluster.api() };
    let fields = name.map(|name| format!("metadata.name={name}")).unwrap_or_default();
    let watches = stream::repeat((api, fields)).then(|(api, fields)| watch(api, fields));
    watches.flat_map(|watch| stream::iter(watch).flatten().chain(stream::once(sleep(RETRY)))).boxed()
}

async fn watch<K: Object + Send + Sync + 'static>(api: Api<K>, fields: String) -> kube::Result<BoxStream<'static, ()>> {
    let now = api.list_metadata(&ListParams::default().fields(&fields).limit(1)).await?.metadata.resource_version;
    let params = WatchParams::default().fields(&fields).disable_bookmarks();
    let events = api.watch_metadata(&params, &now.unwrap_or_default()).await?;
    let changes = events.take_while(|event| ready(!matches!(event, Err(_) | Ok(WatchEvent::Error(_))))).map(drop);
    // The first stands for what happened before the watch began.
    Ok(stream::iter([()]).chain(changes).boxed())
}
