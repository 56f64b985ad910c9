//! Explains why `--header` matches nothing. Unlike a preview, a query does not report that.

use crate::api::Cluster;
use redrive_api::dlq_query::MessagesQuestion;
use redrive_api::{DlqRef, Selection};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

const SAMPLE_SIZE: i32 = 20;

/// Looks at the newest messages that the other filters select. It is only a hint, so an error leaves it out.
pub async fn find(cluster: &Cluster, queue: &DlqRef, selection: &Selection) -> Option<String> {
    selection.headers.first()?;
    let question = MessagesQuestion {
        selection: Some(Selection { headers: Vec::new(), ..selection.clone() }),
        limit: Some(SAMPLE_SIZE),
        columns: vec!["$headers".into()],
        max_value_bytes: Some(4096),
        ..MessagesQuestion::default()
    };
    let messages = cluster.query(queue, question).await.ok()?.messages;
    let cells = messages.iter().filter_map(|message| message.columns.first()?.as_ref());
    let objects = cells.filter_map(|cell| serde_json::from_slice::<Map<String, Value>>(&cell.bytes).ok());
    let names: BTreeSet<_> = objects.flatten().map(|(name, _)| name).collect();
    let misspelled = selection.headers.iter().filter(|header| !names.contains(&header.name)).find_map(|header| {
        let distance = |name: &&String| strsim::osa_distance(&name.to_lowercase(), &header.name.to_lowercase());
        let similar = names.iter().min_by_key(distance).filter(|name| distance(name) <= 2)?;
        Some(format!("The newest messages have no header {:?}; some have {similar:?}.", header.name))
    });
    let has_all = selection.headers.iter().all(|header| names.contains(&header.name));
    misspelled
        .or(has_all.then(|| "Messages have the header with a different value. --header is case-sensitive.".into()))
}
