//! The `create` command: inspect Kafka, show the queues to create, confirm, then create them and
//! wait.

mod mapping;
mod page;

use super::output::Printer;
use super::{Exit, Session};
use crate::api::{
    Cluster, QueueView, Scope,
    new_queues::{NewQueue, Plan, Planner, SkippedGroup, Template},
};
use crate::args::{CreateArgs, Output};
use crate::failure::{Failure, FailureKind};
use crate::signals::Interrupt;
use crate::terminal::{self, Page, Stream, Tone};
use crate::views::{queue, text::counted, yaml};
use futures::{StreamExt, stream};
use redrive_api::dlq_query::{
    DiscoverAnswer, DiscoverQuestion, DiscoveredGroup, DiscoveredTopic, TopicContent,
};
use redrive_api::{DlqRef, QueueKind, SaslMechanism};
use serde_json::json;
use std::time::Duration;

const DEFAULT_PREFIX: &str = "dlq.";
/// Each check describes every group of the cluster. `show` checks any queue.
const MAX_CHECKED_FOR_READERS: usize = 50;
const MAX_CONCURRENT_QUERIES: usize = 6;
/// Kafka can stall for seconds on each share group, above all while the new queues request their
/// first offsets.
const READERS_TIMEOUT: Duration = Duration::from_secs(60);
const NOTHING_CREATED: &str = "Nothing was created.";

pub async fn create(session: &Session, args: &CreateArgs) -> Result<Exit, Failure> {
    let Session {
        cluster, printer, ..
    } = session;
    // The temporary queue must be deleted after a signal. Its handler stays installed, so every
    // wait listens for it.
    let interrupt = Interrupt::listen_with_sigterm();
    let local = unless_interrupted(&interrupt, local_queues(cluster, args)).await?;
    let template = unless_interrupted(&interrupt, cluster.template(&args.kafka, &local)).await?;
    let discovered = discover(session, args, &template, &local, &interrupt).await?;
    let plan = unless_interrupted(
        &interrupt,
        plan(cluster, args, &template, local, &discovered),
    )
    .await?;
    printer.stream().show(&page::plan(cluster, args, &plan)?)?;
    if args.dry_run.is_some() || plan.queues.is_empty() {
        print_manifests(*printer, &plan.queues)?;
        return Ok(Exit::Success);
    }
    let question = format!("Create {}?", counted(plan.queues.len() as i64, "queue"));
    if !args.yes
        && !interrupt
            .race(terminal::confirm(printer.stream(), &question))
            .await
            .unwrap_or(Ok(false))?
    {
        return printer
            .stream()
            .show(Page::new().text(NOTHING_CREATED))
            .map(|()| Exit::Incomplete);
    }
    apply(session, args, &plan, &interrupt).await
}

async fn unless_interrupted<T>(
    interrupt: &Interrupt,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    interrupt
        .race(work)
        .await
        .unwrap_or_else(|| Err(Failure::new(NOTHING_CREATED)))
}

fn is_server_dry_run(args: &CreateArgs) -> bool {
    args.dry_run.as_deref() == Some("server")
}

/// Lists the namespace's queues, and fails early if the user may not add any.
async fn local_queues(cluster: &Cluster, args: &CreateArgs) -> Result<Vec<QueueView>, Failure> {
    let queues = match cluster.queues(Scope::Namespace).await {
        // A manifest can be written without access to the cluster's queues.
        Err(failure) if failure.is_invisible() && args.dry_run.is_some() => Vec::new(),
        queues => queues?,
    };
    if args.dry_run.is_none() || is_server_dry_run(args) {
        cluster.ensure_may_create_queues().await?;
    }
    Ok(queues)
}

async fn plan(
    cluster: &Cluster,
    args: &CreateArgs,
    template: &Template,
    local: Vec<QueueView>,
    discovered: &DiscoverAnswer,
) -> Result<Plan, Failure> {
    // A group's queue may be in another namespace, which most users may not list.
    let existing = match cluster.queues(Scope::AllNamespaces).await {
        Err(failure) if failure.is_invisible() => local,
        queues => queues?,
    };
    let plan = Planner {
        args,
        namespace: &cluster.namespace,
        template,
        existing: &existing,
        discovered,
    }
    .plan();
    if let (false, [SkippedGroup { group, cause }], []) =
        (args.all, plan.skipped.as_slice(), plan.queues.as_slice())
    {
        return Err(Failure::new(format!(
            "No queue was created for {group}: {cause}"
        )));
    }
    if is_server_dry_run(args) {
        for queue in &plan.queues {
            cluster.validate_queue(queue).await?;
        }
    }
    Ok(plan)
}

async fn discover(
    session: &Session,
    args: &CreateArgs,
    template: &Template,
    local: &[QueueView],
    interrupt: &Interrupt,
) -> Result<DiscoverAnswer, Failure> {
    let cluster = &session.cluster;
    let question = DiscoverQuestion {
        group_id: args.group.clone(),
        dead_letter_topic: args.dead_letter_topic.clone(),
        cursor: None,
    };
    let connected = local
        .iter()
        .filter(|queue| *queue.kafka() == template.kafka && !queue.is_probe());
    let is_model = |queue: &&QueueView| {
        args.kafka
            .like
            .as_ref()
            .is_some_and(|like| like.name == queue.name())
    };
    if let Some(queue) = connected.max_by_key(is_model) {
        return unless_interrupted(
            interrupt,
            query_groups(session, queue.id(), &question, args.all),
        )
        .await;
    }
    if args.dry_run.is_some() {
        return without_kafka(args);
    }
    Stream::Err.show(
        Page::new()
            .text("Inspecting Kafka through a temporary queue, which changes nothing there."),
    )?;
    let probe = cluster
        .create_probe(&template.kafka, args.dead_letter_topic.as_deref())
        .await?;
    let discovered = unless_interrupted(
        interrupt,
        query_groups(session, &probe, &question, args.all),
    )
    .await;
    cluster.delete_probe(&probe).await?;
    match discovered {
        Err(failure) if failure.kind == FailureKind::Rejected => {
            let cause = failure
                .message
                .replace(&format!("queue {} cannot be read: ", probe.name), "");
            Err(Failure::new(format!(
                "{cause}\n{NOTHING_CREATED} Check {}. The operator connects to Kafka from its \
                 pod, with Secrets in namespace {}.",
                connection_flags(&template.kafka).join(", "),
                cluster.namespace
            )))
        }
        result => result,
    }
}

/// Describes the group and, with `all`, the other groups in the Kafka cluster of `queue`.
async fn query_groups(
    session: &Session,
    queue: &DlqRef,
    named: &DiscoverQuestion,
    all: bool,
) -> Result<DiscoverAnswer, Failure> {
    let (mut answer, _) = session.query(queue, named.clone()).await?;
    if all && named.group_id.is_some() {
        let (others, _) = session.query(queue, DiscoverQuestion::default()).await?;
        answer.groups.extend(
            others
                .groups
                .into_iter()
                .filter(|group| Some(&group.id) != named.group_id.as_ref()),
        );
    }
    Ok(answer)
}

/// Describes the named group as far as the flags do. It may be live, so it is not taken for a new
/// one.
fn without_kafka(args: &CreateArgs) -> Result<DiscoverAnswer, Failure> {
    let (Some(id), false) = (args.group.clone(), args.all) else {
        return Err(Failure::new(
            "A dry run can list groups only through an existing queue. Create the first queue for \
             a named group, then run this again.",
        ));
    };

    let cause = "a dry run needs an existing queue to reach Kafka";
    let topic = |name: &String| DiscoveredTopic {
        name: name.clone(),
        content: TopicContent::Unreadable(cause.into()),
        inference: None,
        retry_topics: Vec::new(),
    };
    let topics = Vec::from_iter(args.dead_letter_topic.as_ref().map(topic));
    let kind = if topics.is_empty() {
        QueueKind::ShareGroupDLQ
    } else {
        QueueKind::ConsumerGroupDLQ
    };

    Stream::Err.show(Page::new().colored(
        Tone::Warning,
        format!("Group {id} and its topic were not checked: {cause}."),
    ))?;
    Ok(DiscoverAnswer {
        cluster_id: String::new(),
        finds_originals: true,
        supports_share_group_dlq: true,
        topic_name_prefix: DEFAULT_PREFIX.into(),
        groups: vec![DiscoveredGroup {
            id,
            kind: Some(kind),
            topics,
            ..DiscoveredGroup::default()
        }],
    })
}

async fn apply(
    session: &Session,
    args: &CreateArgs,
    plan: &Plan,
    interrupt: &Interrupt,
) -> Result<Exit, Failure> {
    let Session {
        cluster, printer, ..
    } = session;
    for (created, queue) in plan.queues.iter().enumerate() {
        let result = interrupt.race(cluster.create_queue(queue)).await;
        if let Err(failure) = result.unwrap_or_else(|| {
            Err(Failure::new(format!(
                "Interrupted at queue {}.",
                queue.name
            )))
        }) {
            let progress = format!(
                "{created} of {} were created. Run the command again for the rest.",
                plan.queues.len()
            );
            return Err(failure.kind.with_message(format!("{failure}\n{progress}")));
        }
    }
    print_manifests(*printer, &plan.queues)?;
    let created = counted(plan.queues.len() as i64, "queue");
    let waiting = if args.no_wait {
        ""
    } else {
        " Waiting up to two minutes for the operator."
    };
    printer.stream().show(
        Page::new()
            .blank_line()
            .text(format!("Created {created}.{waiting}")),
    )?;
    if args.no_wait {
        return Ok(Exit::Success);
    }
    let Some(queues) = interrupt
        .race(cluster.await_queues(&plan.queues))
        .await
        .transpose()?
    else {
        return Ok(Exit::StillRunning);
    };
    printer.stream().show(&page::outcome(cluster, &queues))?;
    interrupt
        .race(warn_about_readers(session, &queues))
        .await
        .transpose()?;
    Ok(
        if queues
            .iter()
            .all(|queue| queue.not_ready_message().is_none())
        {
            Exit::Success
        } else {
            Exit::NeedsUser
        },
    )
}

async fn warn_about_readers(session: &Session, queues: &[QueueView]) -> Result<(), Failure> {
    let ready = queues
        .iter()
        .filter(|queue| queue.not_ready_message().is_none())
        .take(MAX_CHECKED_FOR_READERS);
    let check = async |queue: &QueueView| {
        queue::other_readers(
            queue,
            &session.cluster.other_readers(queue, READERS_TIMEOUT).await,
        )
    };
    let mut warnings = stream::iter(ready.map(&check)).buffered(MAX_CONCURRENT_QUERIES);
    while let Some(warning) = warnings.next().await {
        session
            .printer
            .stream()
            .show(Page::new().colored(Tone::Warning, warning.unwrap_or_default()))?;
    }
    Ok(())
}

/// YAML has one document for each queue, as a file in Git would.
fn print_manifests(printer: Printer, queues: &[NewQueue]) -> Result<(), Failure> {
    let manifests: Vec<_> = queues.iter().map(|queue| &queue.manifest).collect();
    if printer.output == Some(Output::Yaml) {
        return Stream::Out.write(yaml::documents(manifests)?.as_bytes());
    }
    let names = queues
        .iter()
        .map(|queue| format!("{}.redrive.dev/{}", queue.kind().singular(), queue.name));
    printer.print(
        &Page::new(),
        &json!({"apiVersion": "v1", "kind": "List", "items": manifests}),
        names,
    )
}

/// Lists the flags that the connection came from, each with the field by which the operator's
/// errors name it.
fn connection_flags(kafka: &redrive_api::Kafka) -> Vec<&'static str> {
    let (tls, sasl) = (kafka.tls.as_ref(), kafka.sasl.as_ref());
    let flags = [
        (kafka.bootstrap_servers.is_some(), "--bootstrap-server"),
        (
            kafka.strimzi_cluster.is_some(),
            "--strimzi-cluster [NAMESPACE/]NAME and --listener (strimziCluster)",
        ),
        (
            kafka.binding_secret.is_some(),
            "--binding-secret (bindingSecret)",
        ),
        (
            tls.is_some_and(|tls| tls.ca_secret.is_some()),
            "--ca-secret (tls.caSecret)",
        ),
        (
            tls.is_some_and(|tls| tls.client_secret.is_some()),
            "--client-secret (tls.clientSecret)",
        ),
        (
            sasl.is_some_and(|sasl| !sasl.secret.is_unset()),
            "--sasl-secret (sasl.secret)",
        ),
        (
            sasl.is_some_and(|sasl| sasl.service_account.is_some()),
            "--service-account (sasl.serviceAccount)",
        ),
        (
            sasl.is_some_and(|sasl| sasl.mechanism == SaslMechanism::AwsMskIam),
            "--aws-region and --aws-role-arn (sasl.aws)",
        ),
        (
            sasl.is_some_and(|sasl| sasl.oauth.is_some()),
            "--token-endpoint (sasl.oauth)",
        ),
        (
            tls.is_none() && sasl.is_some_and(redrive_api::Sasl::needs_tls),
            "--allow-plaintext (sasl.allowPlaintext)",
        ),
        (true, "and the other Kafka flags in --help"),
    ];
    flags
        .into_iter()
        .filter(|(is_used, _)| *is_used)
        .map(|(_, flag)| flag)
        .collect()
}
