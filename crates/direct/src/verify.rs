//! Judges a manifest that no operator has seen, by the operator's rules.

use crate::declared::Manifest;
use crate::observe::{self, QueueSurvey};
use crate::setup::SetupCheck;
use crate::{Direct, MAX_AGE, cannot_read};
use redrive_api::{Condition, ConsumerGroupDLQ, DlqReason, Sasl, ShareGroupDLQ, conditions};
use redrive_core::backlog::open_ranges;
use redrive_core::message::Answer;
use redrive_core::queue::readers;
use redrive_core::time::now;
use redrive_core::verify::share_group::{self, ShareEvidence};
use redrive_core::verify::{
    self, Claims, Counted, LOGIN_WITHOUT_TLS, Lookups, Statement, Subject, Verdict, Verifier,
};
use redrive_kafka::admin::TopicLookup;
use redrive_kafka::config::TOPIC_NAME;
use redrive_kafka::share_groups::GroupKind;
use std::collections::BTreeSet;
use std::time::Duration;

/// Only a few rules need the count, so a huge topic is judged without it.
const COUNT_TIMEOUT: Duration = Duration::from_secs(20);

pub async fn verify(direct: &Direct, mut manifest: Manifest) -> Result<Condition, String> {
    let verdict = match (in_manifest(direct, &manifest), &manifest) {
        (Some(obstacle), _) => Verdict::Contradicted(vec![obstacle]),
        (None, Manifest::Share(queue)) => Box::pin(of_share_group(direct, queue)).await?,
        (None, Manifest::Consumer(queue)) => {
            let queue = queue.clone();
            let survey = observe::observe(direct, &mut manifest).await?;
            Box::pin(of_application(direct, &queue, &survey)).await?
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

/// Finds what would keep a queue from being Ready, whatever Kafka shows.
fn in_manifest(direct: &Direct, manifest: &Manifest) -> Option<Statement> {
    let kafka = manifest.resource().kafka();
    // A Strimzi listener or a binding may have TLS although the spec does not say so.
    let lacks_tls = kafka.bootstrap_servers.is_some() && kafka.tls.is_none();
    if lacks_tls && kafka.sasl.as_ref().is_some_and(Sasl::needs_tls) {
        return Some(Statement::new(
            DlqReason::CredentialsInClearText,
            LOGIN_WITHOUT_TLS,
        ));
    }
    match manifest {
        Manifest::Consumer(queue) => verify::names_ledger(&queue.spec, &direct.ledger_topic),
        Manifest::Share(queue) => {
            let other = direct.declared.conflicting(&**queue)?;
            let message = format!(
                "ShareGroupDLQ {other} has the same group, and only one can configure it. Remove \
                 one, or correct its spec.groupId"
            );
            Some(Statement::new(DlqReason::ResourceConflict, message))
        }
    }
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
    let sources = observe::committed(direct, &spec.group_id)
        .await?
        .unwrap_or_default();
    let evidence = ShareEvidence {
        groups: &(*direct.groups).clone().into_iter().collect(),
        without_dlq: &without_dlq,
        // Only the operator knows which groups have a queue.
        uncovered: &[],
        topic_users: &[],
        namesake_readers: &[],
        sources: Some(&sources),
        age: 0,
    };
    let verdict = share_group::judge(spec, &evidence);
    if matches!(verdict, Verdict::Contradicted(_)) {
        return Ok(verdict);
    }
    let mut setup = SetupCheck::new(direct, queue);
    Ok(match setup.obstacle(&sources).await? {
        Some(obstacle) => Verdict::Contradicted(vec![obstacle]),
        None if setup.doubts.is_empty() => verdict,
        None => Verdict::awaiting(setup.doubts.join(". Also, ")),
    })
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
