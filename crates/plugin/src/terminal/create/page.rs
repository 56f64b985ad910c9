//! What `create` prints before and after it creates queues. No I/O.

use super::mapping;
use crate::api::{
    Cluster, QueueView,
    new_queues::{CoveredGroup, FormatChange, NewQueue, Plan, Settings},
};
use crate::args::{CreateArgs, distinct};
use crate::failure::Failure;
use crate::terminal::{Column::*, Page, Table, Tone, hints};
use crate::views::{
    queue::notices,
    text::{ago, counted, number},
    yaml,
};
use jiff::Timestamp;
use serde_json::json;

/// Limits each list of groups and of problems.
const MAX_LISTED: usize = 10;

pub fn plan(cluster: &Cluster, args: &CreateArgs, plan: &Plan) -> Result<Page, Failure> {
    let mut page = Page::new();
    if plan.queues.is_empty() {
        page.text(nothing_to_create(args, plan));
    } else {
        page.text(format!(
            "Queues to create in namespace {}:",
            cluster.namespace
        ))
        .blank_line();
        let columns = [
            Name("QUEUE"),
            Name("GROUP"),
            Name("DEAD-LETTER TOPIC"),
            Name("SETTINGS"),
        ];
        let row = |queue: &NewQueue| {
            [
                queue.name.clone(),
                queue.group.clone(),
                queue.topic.clone(),
                settings(queue),
            ]
        };
        page.table(Table::new(columns, plan.queues.iter().map(row), true))
            .blank_line();
        plan.queues
            .iter()
            .flat_map(|queue| &queue.detected)
            .for_each(|detected| mapping::add(&mut page, detected));
        add_effects(&mut page, plan);
        add_replay_topic(&mut page, args, plan);
        add_histories(&mut page, plan);
    }
    for change in &plan.format_changes {
        add_format_change(&mut page, cluster, change)?;
    }
    for change in &plan.replay_topic_changes {
        match &change.command {
            Some(command) => page
                .text(format!("To {}:", change.description))
                .verbatim(format!("  {}", cluster.with_connection_flags(command))),
            None => page.text(format!("{}.", change.sentence())),
        };
    }
    for warning in distinct(&plan.warnings) {
        page.colored(Tone::Warning, warning);
    }
    for cause in distinct(&Vec::from_iter(
        plan.skipped.iter().map(|skipped| &skipped.cause),
    )) {
        let groups = plan
            .skipped
            .iter()
            .filter(|skipped| skipped.cause == *cause)
            .map(|skipped| skipped.group.clone());
        page.colored(
            Tone::Warning,
            format!(
                "No queue for {}: {cause}",
                Vec::from_iter(groups).join(", ")
            ),
        );
    }
    if args.all && !plan.covered.is_empty() {
        page.text(format!(
            "Already covered: {}.",
            counted(plan.covered.len() as i64, "group")
        ));
    }
    if !plan.without_topic.is_empty() {
        let groups = counted(plan.without_topic.len() as i64, "consumer group");
        page.text(format!(
            "No dead-letter topic was found for {groups}: {}. If one writes dead letters:\n  {}",
            list(&plan.without_topic),
            cluster.command("create GROUP --dead-letter-topic TOPIC")
        ));
    }
    Ok(page)
}

/// The manifest comes first, because a tool that Redrive does not recognize may hold the queue.
fn add_format_change(
    page: &mut Page,
    cluster: &Cluster,
    change: &FormatChange,
) -> Result<(), Failure> {
    mapping::add(page, &change.detected);
    let removal = if change.removed.is_empty() {
        String::new()
    } else {
        format!(" remove {}, and", change.removed.join(" and "))
    };
    let fields = yaml::document(&json!({"spec": change.replaced}))?;
    let condition = match change.tool {
        Some(tool) => format!("{tool} applies the queue, so"),
        None => "If a chart or Git holds the queue,".into(),
    };
    page.text(format!(
        "{condition} change only its manifest:{removal} replace these fields."
    ))
    .verbatim(Vec::from_iter(fields.lines().map(|line| format!("  {line}"))).join("\n"));
    if change.tool.is_none() {
        page.text("Otherwise, run:").verbatim(format!(
            "  {}",
            cluster.with_connection_flags(&change.command)
        ));
    }
    Ok(())
}

fn nothing_to_create(args: &CreateArgs, plan: &Plan) -> String {
    match plan.covered.first() {
        Some(CoveredGroup { group, .. }) if !args.all && !plan.format_changes.is_empty() => {
            format!(
                "Group {group} already has a queue, but its format or mapping does not fit the \
                 dead letters. The following one does."
            )
        }
        Some(CoveredGroup { group, queue }) if !args.all => format!(
            "Group {group} already has the queue {queue}, which stays as it is. To change its \
             settings, edit its manifest."
        ),
        None if plan.skipped.is_empty() && plan.without_topic.is_empty() => {
            "Kafka lists no groups that this Kafka user may describe. To prepare for a new group, \
             name it."
                .into()
        }
        _ => "There is nothing to create.".into(),
    }
}

fn settings(queue: &NewQueue) -> String {
    let mut settings = Vec::new();
    match queue.settings {
        Settings::Consumer(format) => settings.push(format!("format {format}")),
        Settings::Share {
            copy_records,
            read_committed,
            retention,
        } => {
            settings.push(
                if copy_records {
                    "copyRecords"
                } else {
                    "no copies"
                }
                .into(),
            );
            if read_committed {
                settings.push("read_committed".into());
            }
            settings.extend(retention.map(|retention| format!("retention {retention}")));
        }
    }

    let spec = &queue.manifest["spec"];
    if spec["payload"]["mask"].is_array() {
        settings.push("masks".into());
    }
    if spec["approval"].is_object() {
        settings.push("approval".into());
    }
    settings.join(", ")
}

fn add_effects(page: &mut Page, plan: &Plan) {
    let copies = plan.queues.iter().filter_map(|queue| match queue.settings {
        Settings::Share { copy_records, .. } => Some(copy_records),
        Settings::Consumer(_) => None,
    });
    let share_copies: Vec<_> = copies.collect();
    if !share_copies.is_empty() {
        page.text(
            "For a share group, Redrive creates the topic and sends the group's future failures \
             there.",
        );
    }
    if share_copies.contains(&true) {
        page.text(
            "With copyRecords, a dead letter holds the message's key and value. To omit them, add \
             --no-copy-records.",
        );
    }
    if share_copies.len() < plan.queues.len() {
        page.text("If the application writes the topic, Redrive only reads it.");
    }
}

fn add_replay_topic(page: &mut Page, args: &CreateArgs, plan: &Plan) {
    let Some((replay_topic, group)) = args.replay_topic.as_ref().zip(args.group.as_ref()) else {
        return;
    };
    if plan.queues.iter().any(|queue| queue.group == *group) {
        page.text(format!(
            "Replays for {group} go to the replay topic {}, which Redrive creates if it is \
             missing. Run show to check it, then subscribe the group's consumers to it as well as \
             to the source.",
            replay_topic.name
        ));
    }
}

fn add_histories(page: &mut Page, plan: &Plan) {
    let histories: Vec<_> = plan
        .queues
        .iter()
        .filter_map(|queue| queue.history.as_ref())
        .collect();
    for history in histories.iter().take(MAX_LISTED) {
        let (count, age) = (
            counted(history.count, "dead letter"),
            ago(history.oldest_time.0, Timestamp::now()),
        );
        page.colored(
            Tone::Warning,
            format!(
                "{} already holds {count}, the oldest from {age}{}.",
                history.topic,
                history.read_by()
            ),
        );
    }
    if !histories.is_empty() {
        page.text(
            "Any that were handled without Redrive count as open. A replay is blocked for those \
             that have a later copy in the source. Close the others with dismiss --until TIME.",
        );
    }
}

pub fn outcome(cluster: &Cluster, queues: &[QueueView]) -> Page {
    let mut page = Page::new();
    let not_ready: Vec<_> = queues
        .iter()
        .filter_map(|queue| Some((queue, queue.not_ready_message()?)))
        .collect();
    for (queue, cause) in not_ready.iter().take(MAX_LISTED) {
        page.colored(
            Tone::Bad,
            format!(
                "{} is not ready: {}",
                queue.name(),
                cluster.with_connection_flags(cause)
            ),
        );
    }
    let ready = queues.len() - not_ready.len();
    let tone = if not_ready.is_empty() {
        Tone::Good
    } else {
        Tone::Warning
    };
    page.colored(
        tone,
        format!(
            "Ready: {} of {}.",
            number(ready as i64),
            number(queues.len() as i64)
        ),
    );
    let mut warned = Vec::new();
    for queue in queues
        .iter()
        .filter(|queue| queue.not_ready_message().is_none())
    {
        let texts: Vec<_> = notices(queue, false)
            .into_iter()
            .map(|notice| notice.text)
            .collect();
        if !texts.is_empty() {
            warned.push((queue.name(), texts));
        }
    }
    if let [(name, warnings), others @ ..] = warned.as_slice() {
        for warning in warnings {
            page.colored(
                Tone::Warning,
                format!(
                    "{name} has a warning: {}",
                    cluster.with_connection_flags(warning)
                ),
            );
        }
        if !others.is_empty() {
            let names: Vec<_> = others.iter().map(|(name, _)| (*name).into()).collect();
            page.colored(
                Tone::Warning,
                format!("Also with warnings: {}.", list(&names)),
            );
        }
    }
    let next = match queues {
        [queue] => ("Show it", format!("show {}", queue.id())),
        _ => ("List them", "queues".into()),
    };
    hints::add(&mut page, cluster, &[next]);
    page
}

fn list(names: &[String]) -> String {
    match names.split_at_checked(MAX_LISTED) {
        Some((shown, more)) if !more.is_empty() => {
            format!(
                "{} and {} more",
                shown.join(", "),
                number(more.len() as i64)
            )
        }
        _ => names.join(", "),
    }
}
