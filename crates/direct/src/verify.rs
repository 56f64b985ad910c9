//! Gathers the verifier's evidence about a manifest that no operator has seen.

use crate::declared::Manifest;
use crate::observe::{self, QueueSurvey};
use crate::{Direct, MAX_AGE, cannot_read};
use redrive_api::dlq_query::{DiscoverQuestion, TopicContent};
use redrive_api::{
    Condition, ConsumerGroupDLQ, DlqReason, QueueResource, ShareGroupDLQ, conditions,
};
use redrive_core::backlog::open_ranges;
use redrive_core::message::Answer;
use redrive_core::query::discover;
use redrive_core::queue::readers;
use redrive_core::time::now;
use redrive_core::verify::share_group::{self, ShareEvidence};
use redrive_core::verify::{self, Claims, Counted, Lookups, Statement, Subject, Verdict, Verifier};
use redrive_kafka::admin::TopicLookup;
use redrive_kafka::config::TOPIC_NAME;
use redrive_kafka::share_groups::GroupKind;
use std::collections::BTreeSet;
use std::time::Duration;

/// Only a few rules need the count, so a huge topic is judged without it.
const COUNT_TIMEOUT: Duration = Duration::from_secs(20);

pub async fn verify(direct: &Direct, mut manifest: Manifest) -> Result<Condition, String> {
    let verdict = match &manifest {
        Manifest::Share(queue) => of_share_group(direct, queue).await?,
        Manifest::Consumer(queue) => {
            if let Some(statement) = verify::names_ledger(&queue.spec, &direct.ledger_topic) {
                Verdict::Contradicted(vec![statement])
            } else {
                let queue = queue.clone();
                let survey = observe::observe(direct, &mut manifest).await?;
                Box::pin(of_application(direct, &queue, &survey)).await?
            }
        }
    };
    let (status, reason, message) = verdict.condition();
    Ok(Condition {
        type_: conditions::VERIFIED.into(),
        status: status.as_str().into(),
        reason: reason.to_string(),
        message,
        last_transition_time: observe::time(now()),
        observed_generation: None,
    })
}

async fn of_share_group(direct: &Direct, queue: &ShareGroupDLQ) -> Result<Verdict, String> {
    let spec = &queue.spec;
    let mut without_dlq = BTreeSet::new();
    if !direct.groups.contains_key(&spec.group_id) {
        let groups = direct.groups.iter();
        let share_groups = groups.filter(|(_, kind)| **kind == GroupKind::Share);
        let ids = share_groups.map(|(id, _)| id.clone()).collect();
        let configs = direct.admin.group_configs_named(&ids, &[TOPIC_NAME]).await;
        for (id, configs) in configs.map_err(cannot_read)? {
            if configs.is_ok_and(|configs| configs.value(TOPIC_NAME).is_none_or(str::is_empty)) {
                without_dlq.insert(id);
            }
        }
    }
    let evidence = ShareEvidence {
        groups: &(*direct.groups).clone().into_iter().collect(),
        without_dlq: &without_dlq,
        // Only the operator knows which groups have a queue.
        uncovered: &[],
        topic_users: &[],
        namesake_readers: &[],
        sources: Some(
            &observe::committed(direct, &spec.group_id)
                .await?
                .unwrap_or_default(),
        ),
        age: 0,
    };
    let verdict = share_group::judge(spec, &evidence);
    if matches!(verdict, Verdict::Contradicted(_)) {
        return Ok(verdict);
    }
    Ok(of_share_topic(direct, queue).await?.unwrap_or(verdict))
}

/// The operator reports on the topic when it sets it up, which is too late for a pull request.
async fn of_share_topic(direct: &Direct, queue: &ShareGroupDLQ) -> Result<Option<Verdict>, String> {
    let (Some(topic), true) = (queue.declared_topic(), direct.has_offsets_topic) else {
        return Ok(None);
    };
    let question = DiscoverQuestion {
        group_id: Some(queue.spec.group_id.clone()),
        ..DiscoverQuestion::default()
    };
    let (admin, settings, topics) = (&direct.admin, &direct.settings, &direct.services.topics);
    // The prefix stays empty if this user may not read the brokers' configs.
    let page = discover::page(admin, settings, topics, "", &question).await;
    let (answer, _) = page.map_err(cannot_read)?;

    let prefix = &answer.topic_name_prefix;
    if !topic.starts_with(prefix) {
        return Ok(Some(Verdict::Contradicted(vec![Statement {
            reason: DlqReason::PrefixMismatch,
            message: format!(
                "brokers write dead letters only to topics that start with {prefix:?}. Correct \
                 spec.topic.name"
            ),
        }])));
    }
    let current = answer.groups.first().and_then(|group| {
        let mut topics = group.topics.iter();
        let found = topics.find(|it| it.content == TopicContent::BrokerDeadLetters);
        group.configured_topic.as_ref().or(found.map(|it| &it.name))
    });
    Ok(current.filter(|it| *it != topic).map(|current| {
        Verdict::Unknown(Statement {
            reason: DlqReason::AwaitingEvidence,
            message: format!(
                "the group's dead letters go to {current} now, and this queue would not count \
                 them. Unless you mean to move it to {topic}, set spec.topic.name: {current}"
            ),
        })
    }))
}

async fn of_application(
    direct: &Direct,
    object: &ConsumerGroupDLQ,
    survey: &QueueSurvey,
) -> Result<Verdict, String> {
    let queue = &survey.queue;
    match survey.topic {
        TopicLookup::NotAuthorized => return Err(observe::denied(&queue.dead_letter_topic)),
        TopicLookup::Invalid => return Err("spec.topic.name is not a valid topic name.".into()),
        TopicLookup::Found(_) | TopicLookup::Missing => {}
    }
    let subject = Subject {
        object,
        groups: &direct.groups,
        are_all_groups_known: are_all_groups_known(direct).await?,
        topic: &survey.topic,
        spans: Some(&survey.spans),
        committed: survey.committed.as_ref(),
    };
    let lookups = Lookups {
        settings: &direct.settings,
        queue: Some(queue),
        backlogs: &direct.backlogs,
        max_age: MAX_AGE,
    };
    let count = async {
        survey.topic.found()?;
        let open = direct.backlogs.count_within(queue, COUNT_TIMEOUT).await?;
        Some(Counted {
            unowned: open.other_owners.clone(),
            open: open_ranges(&open),
        })
    };
    let evidence = Verifier::default().gather(&subject, &lookups, count).await;
    if let Some(error) = &evidence.sample_error {
        return Err(cannot_read(error));
    }
    let claims = Claims {
        declared_at: now(),
        ..Claims::of(object)
    };
    let verdict = verify::judge(&claims, &evidence);
    // A new service has neither a group nor a topic yet, and its name may resemble an old one's.
    Ok(match (verdict.contradictions(), &survey.topic) {
        ([only], TopicLookup::Missing) if only.reason == DlqReason::GroupNotSeen => {
            Verdict::Unknown(only.clone())
        }
        _ => verdict,
    })
}

async fn are_all_groups_known(direct: &Direct) -> Result<bool, String> {
    let listed = direct.admin.groups().await.map_err(cannot_read)?;
    let visibility = direct.admin.group_visibility(&listed).await;
    Ok(readers::assess(&visibility.map_err(cannot_read)?).are_all_known == Answer::Yes)
}
