//! Asks what it means for records to arrive on another topic, whose subjects differ.

use super::RegistryClient;
use super::api::Api;
use crate::payload::schemas::{PayloadError, RegistryError};
use http::StatusCode;
use redrive_payload::SchemaId;
use tokio::time::{Instant, timeout_at};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubjectFit {
    /// The target has each subject that the source has. With another naming strategy, neither has
    /// any.
    Fits,
    /// Holds a subject that the target lacks.
    Missing(String),
    NoRegistry,
}

impl RegistryClient {
    /// Whether the schema has an encryption rule, under whichever subject it is registered.
    pub async fn encrypts(
        &self,
        id: SchemaId,
        subject: &str,
        deadline: Instant,
    ) -> Result<bool, PayloadError> {
        // Only Confluent's API has rules.
        if self.settings.glue.is_some() || self.api != Api::Confluent {
            return Ok(false);
        }
        let Ok(Some(location)) = self.api.locate(id) else {
            return Ok(false);
        };
        let document = timeout_at(deadline, self.fetch_for_subject(&location, subject)).await;
        match document.unwrap_or(Err(RegistryError::TimedOut)) {
            Ok(document) => Ok(document.is_some_and(|document| document.encrypts)),
            // Registries before Confluent 8 have no GUIDs, so the bytes only look like one.
            Err(RegistryError::UnexpectedResponse(StatusCode::NOT_FOUND))
                if matches!(id, SchemaId::Guid(_)) =>
            {
                Ok(false)
            }
            Err(error) => Err(self.with_url(error)),
        }
    }

    pub async fn subject_fit(
        &self,
        source: &str,
        target: &str,
        deadline: Instant,
    ) -> Result<SubjectFit, PayloadError> {
        // Glue's deserializer goes by the version's ID alone.
        if self.settings.glue.is_some() {
            return Ok(SubjectFit::Fits);
        }
        let fit = timeout_at(deadline, self.compare_subjects(source, target)).await;
        fit.unwrap_or(Err(RegistryError::TimedOut))
            .map_err(|error| self.with_url(error))
    }

    async fn compare_subjects(
        &self,
        source: &str,
        target: &str,
    ) -> Result<SubjectFit, RegistryError> {
        for part in ["value", "key"] {
            let subject = format!("{target}-{part}");
            if self.has_subject(&format!("{source}-{part}")).await?
                && !self.has_subject(&subject).await?
            {
                return Ok(SubjectFit::Missing(subject));
            }
        }
        Ok(SubjectFit::Fits)
    }

    async fn has_subject(&self, subject: &str) -> Result<bool, RegistryError> {
        let Some(path) = self.api.subject_path(subject) else {
            return Ok(false);
        };
        let versions = self.get_json::<Vec<u32>>(&path).await?;
        Ok(versions.is_some_and(|versions| !versions.is_empty()))
    }
}
