//! Whether Redrive works here, what the user may do, and the zip for a bug report.

use super::context::Visit;
use super::page::{Page, Part, render};
use crate::api::{Scope, check::Finding, check::Verdict};
use crate::failure::Failure;
use askama::Template;
use axum::response::{IntoResponse, Response};
use kube::ResourceExt;

#[derive(Template)]
#[template(path = "check.html")]
struct Check<'a> {
    namespace: &'a str,
    commands: [String; 2],
}

#[derive(Template)]
#[template(path = "findings.html")]
struct Findings {
    findings: Vec<Finding>,
}

pub async fn page(mut visit: Visit) -> Result<Page, Failure> {
    // A namespace with a queue tells more. Where none can be listed, the findings say why.
    if let Ok(visible) = visit.visible().await
        && visible.queues.iter().all(|dlq| dlq.namespace().as_ref() != Some(&visit.cluster.namespace))
        && let Some(dlq) = visible.queues.first()
    {
        visit.cluster = visit.cluster.beside(dlq);
    }
    let commands = ["check", "report"].map(|words| visit.cluster.command(words));
    Page::new("Check", String::new(), &Check { namespace: &visit.cluster.namespace, commands })
}

pub async fn part(visit: Visit) -> Part {
    render(&Findings { findings: visit.cluster.check("").await? })
}

pub async fn report(visit: Visit) -> Result<Response, Failure> {
    let (zip, _) = visit.cluster.report(Scope::Namespace).await?;
    Ok(([("content-disposition", "attachment; filename=\"redrive-report.zip\"")], zip).into_response())
}
