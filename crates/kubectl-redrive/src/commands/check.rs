//! `check`, `version` and `report`.

use super::{Exit, Printer, Session};
use crate::api::Cluster;
use crate::api::{check::Finding, check::VERSION, check::Verdict};
use crate::args::Access;
use crate::failure::Failure;
use crate::format::terminal::{Page, Tone};
use jiff::Timestamp;
use serde_json::json;
use std::{fs::File, io::Write, path::PathBuf};

pub async fn check(session: &Session, queue: &str) -> Result<Exit, Failure> {
    print(session.printer, &session.cluster.check(queue).await?)
}

/// The plugin's own is told also where there is no cluster.
pub async fn version(printer: Printer, access: Option<&Access>) -> Result<Exit, Failure> {
    let own = Verdict::Ok.on("plugin", VERSION);
    let Some(access) = access else { return print(printer, &[own]) };
    let all = async { Cluster::connect(access).await?.versions().await };
    print(printer, &all.await.unwrap_or_else(|failure| vec![own, Verdict::Failed.on("cluster", failure.message)]))
}

fn print(printer: Printer, findings: &[Finding]) -> Result<Exit, Failure> {
    let (mut page, width) = (Page::new(), findings.iter().map(|finding| finding.what.len()).max().unwrap_or(0));
    for Finding { what, verdict, message } in findings {
        let (tone, word) = match verdict {
            Verdict::Ok => (Tone::Plain, "ok"),
            Verdict::Denied => (Tone::Warning, "no"),
            Verdict::Unknown => (Tone::Warning, "?"),
            Verdict::Failed => (Tone::Bad, "FAIL"),
        };
        page.toned(tone, format!("{what:<width$}   {word:<4} {message}").trim_end());
    }
    printer.print(&page, &json!({"items": findings}), [])?;
    Ok(if findings.iter().any(|finding| finding.verdict == Verdict::Failed) { Exit::Error } else { Exit::Good })
}

pub async fn report(session: &Session, file: Option<PathBuf>) -> Result<Exit, Failure> {
    let path = file.unwrap_or_else(|| Timestamp::now().strftime("redrive-report-%Y%m%d-%H%M%S.zip").to_string().into());
    let (name, (zip, missing)) = (path.display().to_string(), session.cluster.report(session.scope).await?);
    let written = File::create_new(&path).and_then(|mut file| file.write_all(&zip));
    written.map_err(|error| Failure::new(format!("Could not write {name}: {error}. Name another file.")))?;
    let mut page = Page::new();
    for gap in &missing {
        page.toned(Tone::Warning, format!("Left out {gap}"));
    }
    page.text(format!("Wrote {name}. It holds no Secret and no message."));
    page.text("It does name brokers, topics, groups and users. Look at it before you share it.");
    session.printer.print(&page, &json!({"file": name, "missing": missing}), [name.clone()])?;
    Ok(Exit::Good)
}
