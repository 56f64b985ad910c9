//! A zip for a bug report. No Secret and no message is read for it.

use super::check::OF_REDRIVE;
use super::{Cluster, Scope, call};
use crate::failure::Failure;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::{ListParams, LogParams};
use kube::{Api, ResourceExt};
use redrive_api::DLQReplay;
use serde::Serialize;
use serde_json::{Value, json};
use std::io::{Cursor, Write};
use zip::{ZipWriter, result::ZipResult, write::SimpleFileOptions};

const LOG_LINES: i64 = 5000;
const HIDDEN: &str = "(hidden)";

/// A file's name, and its text or why there is none.
type Part = (String, Result<String, Failure>);

impl Cluster {
    /// The zip, and what could not be read for it.
    pub async fn report(&self, scope: Scope) -> Result<(Vec<u8>, Vec<String>), Failure> {
        let replays = self.replays(scope).await.map(|all| all.into_iter().map(without_content).collect());
        let mut parts = vec![
            ("check.json".into(), Ok(format!("{:#}", json!(self.check("").await?)))),
            ("queues.json".into(), self.queues(scope).await.map(written)),
            ("replays.json".into(), replays.map(written)),
            ("events.json".into(), self.events(scope).await.map(written)),
        ];
        parts.extend(self.logs().await);
        let gap = |(name, text): &Part| Some(format!("{name}: {}", text.as_ref().err()?));
        let gaps: Vec<_> = parts.iter().filter_map(gap).collect();
        parts.push(("missing.txt".into(), Ok(gaps.join("\n"))));
        let zip = zipped(parts).map_err(|error| Failure::new(format!("The report can't be packed: {error}")))?;
        Ok((zip, gaps))
    }

    async fn events(&self, scope: Scope) -> Result<Vec<Event>, Failure> {
        let api = if scope == Scope::AllNamespaces { Api::all(self.client.clone()) } else { self.api() };
        let ours = ListParams::default().fields("involvedObject.apiVersion=redrive.dev/v1alpha1");
        Ok(call("list events", api.list(&ours)).await?.items)
    }

    async fn logs(&self) -> Vec<Part> {
        let (api, ours) = (Api::<Pod>::all(self.client.clone()), ListParams::default().labels(OF_REDRIVE));
        match call("list the operator's pods", api.list(&ours)).await {
            Ok(pods) => futures::future::join_all(pods.items.into_iter().map(|pod| self.log(pod))).await,
            Err(failure) => vec![("logs".into(), Err(failure))],
        }
    }

    async fn log(&self, pod: Pod) -> Part {
        let container = pod.spec.as_ref().and_then(|spec| spec.containers.first()).map(|first| first.name.clone());
        let params = LogParams { container, tail_lines: Some(LOG_LINES), ..LogParams::default() };
        let (there, name) = (self.beside(&pod), pod.name_any());
        (format!("logs/{}/{name}.log", there.namespace), call("read it", there.api::<Pod>().logs(&name, &params)).await)
    }
}

/// What somebody searched for is a piece of a message.
fn without_content(mut replay: DLQReplay) -> DLQReplay {
    if let Some(selection) = &mut replay.spec.selection {
        let headers = selection.headers.iter_mut().map(|header| &mut header.value);
        let pieces = selection.keys.iter_mut().chain(headers).chain(&mut selection.payload_contains);
        pieces.for_each(|piece| *piece = HIDDEN.into());
    }
    replay
}

/// Annotations of other tools and managed fields repeat parts of the spec.
fn written<K: ResourceExt + Serialize>(objects: Vec<K>) -> String {
    let plain = |mut object: K| {
        object.meta_mut().managed_fields = None;
        object.annotations_mut().retain(|name, _| name.starts_with("redrive.dev/"));
        json!(object)
    };
    format!("{:#}", objects.into_iter().map(plain).collect::<Value>())
}

fn zipped(parts: Vec<Part>) -> ZipResult<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in parts {
        if let Ok(text) = text {
            zip.start_file(name, SimpleFileOptions::default())?;
            zip.write_all(text.as_bytes())?;
        }
    }
    Ok(zip.finish()?.into_inner())
}
