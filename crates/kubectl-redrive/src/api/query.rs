//! Asking the operator about dead letters: one DLQQuery for each page.

use super::{Cluster, OPERATOR_TIMEOUT, Right, call};
use crate::failure::{Failure, FailureKind};
use kube::ResourceExt;
use kube::api::DeleteParams;
use redrive_api::DLQQuery;
use redrive_api::dlq_query::{AskError, Asking, Question};
use std::time::{Duration, Instant};

/// How long a question that the operator has seen may wait for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(120);

impl Cluster {
    /// The answer up to the question's limit, over as many pages as it takes.
    pub async fn ask<Q: Question>(&self, queue: &str, question: Q) -> Result<Q::Answer, Failure> {
        self.pages(queue, question).await?.answer.ok_or_else(|| self.operator_is_silent())
    }

    /// The same with the cursor, which is set where the limit left some out.
    pub async fn pages<Q: Question>(&self, queue: &str, question: Q) -> Result<Asking<Q>, Failure> {
        let mut asking = Asking::new(queue, question);
        while self.page(&mut asking, |_| ()).await? {}
        Ok(asking)
    }

    /// Adds one page to `asking`, and tells whether more are to come. `waits` hears why the question has to wait.
    pub async fn page<Q: Question>(&self, asking: &mut Asking<Q>, waits: impl FnMut(&str)) -> Result<bool, Failure> {
        let Some(query) = asking.next_query() else { return Ok(false) };
        let queue = query.spec.dlq_ref.name.clone();
        let made = self.create(&format!("ask about {queue}"), &queue, query).await;
        let made = self.explained(made, Right::ReadMessages, &queue).await?;
        let name = made.name_any();
        let answered = self.answered(made, waits).await;
        // Only to spare etcd: where this fails, the operator deletes it.
        drop(call("delete the question", self.api::<DLQQuery>().delete(&name, &DeleteParams::default())).await);
        asking.take(&answered?)?;
        Ok(asking.next_query().is_some())
    }

    async fn answered(&self, mut query: DLQQuery, mut waits: impl FnMut(&str)) -> Result<DLQQuery, Failure> {
        let began = Instant::now();
        while !query.is_over() {
            let patience = if query.state().is_some() { TURN_TIMEOUT } else { OPERATOR_TIMEOUT };
            if began.elapsed() > patience {
                return Err(self.operator_is_silent());
            }
            if let Some(state) = query.state() {
                waits(&state.message);
            }
            query = self.changed(&query).await?;
        }
        Ok(query)
    }
}

impl From<AskError> for Failure {
    fn from(error: AskError) -> Self {
        let is_missing = matches!(&error, AskError::Refused { reason, .. } if reason.ends_with("NotFound"));
        let kind = if is_missing { FailureKind::NotFound } else { FailureKind::Refused };
        kind.saying(format!("{}: {error}", if is_missing { "Not found" } else { "No answer" }))
    }
}
