//! Takes a batch of candidates through the classifier, and can fetch the next one's originals
//! meanwhile.

use super::{Content, ScanCandidate, Scanner};
use crate::error::ScanError;
use crate::kafka::task::{self, Task};
use crate::ledger::dead_letter::DeadLetter;
use crate::message::Message;
use crate::message::resolve::fingerprint;
use crate::past::Loaded;
use crate::scan::classifier::{Fetch, Originals};
use crate::scan::record_summary::{RecordSummary, SummaryOptions};

/// Classified candidates, and the records that they were classified with.
pub(super) struct ClassifiedBatch {
    /// Messages are large, so a scan reads them in place.
    pub messages: Vec<Message>,
    pub contents: Vec<Content>,
    pub originals: Originals,
    /// Embedded payloads are summarized with the same options as the originals.
    pub options: SummaryOptions,
}

struct FetchedBatch {
    dead_letters: Vec<DeadLetter>,
    contents: Vec<Content>,
    originals: Originals,
    options: SummaryOptions,
}

/// A batch whose originals another task is fetching.
pub(super) struct Prefetch<'a> {
    loaded: Loaded<'a>,
    task: Task<Result<FetchedBatch, ScanError>>,
}

impl<'a> Scanner<'a> {
    pub(super) async fn classify(
        &mut self,
        candidates: Vec<ScanCandidate>,
        fetch: Fetch,
    ) -> Result<ClassifiedBatch, ScanError> {
        let has_filters = self.matcher.needs_content();
        let classifying = Box::pin(self.fetch_and_classify(candidates, fetch));
        let batch = if has_filters {
            task::without_delaying_others(classifying).await?
        } else {
            classifying.await?
        };
        self.content.check_speed()?;
        Ok(batch)
    }

    async fn fetch_and_classify(
        &mut self,
        candidates: Vec<ScanCandidate>,
        fetch: Fetch,
    ) -> Result<ClassifiedBatch, ScanError> {
        let (dead_letters, contents): (Vec<_>, Vec<_>) = candidates.into_iter().unzip();
        let loaded = self.classifier.load(&dead_letters).await?;
        let options = self.summary_options(&dead_letters, &contents);
        if let Some(edit) = &mut self.edit {
            edit.forget_originals();
        }

        let originals = self
            .match_originals(loaded, &dead_letters, fetch, options)
            .await?;
        let batch = FetchedBatch {
            dead_letters,
            contents,
            originals,
            options,
        };
        self.classify_fetched(loaded, batch, fetch).await
    }

    /// Filters and edits need the scanner to look at each record, and a limit can end the scan with
    /// any batch.
    pub(super) fn can_prefetch(&self) -> bool {
        !self.matcher.needs_content() && self.edit.is_none() && self.limit.is_none()
    }

    /// Classifies the batch in `prefetch`, while `next` is fetched in its place. One fetch runs at a
    /// time, because each continues with the rest of the last response.
    pub(super) async fn classify_previous(
        &mut self,
        prefetch: &mut Option<Prefetch<'a>>,
        next: Option<Vec<ScanCandidate>>,
    ) -> Result<Option<ClassifiedBatch>, ScanError> {
        let previous = match prefetch.take() {
            Some(Prefetch { loaded, task }) => Some((loaded, task.await?)),
            None => None,
        };
        if let Some(candidates) = next {
            *prefetch = Some(self.prefetch(candidates).await?);
        }

        let Some((loaded, batch)) = previous else {
            return Ok(None);
        };
        self.classify_fetched(loaded, batch, Fetch::All)
            .await
            .map(Some)
    }

    async fn prefetch(
        &mut self,
        candidates: Vec<ScanCandidate>,
    ) -> Result<Prefetch<'a>, ScanError> {
        let (dead_letters, contents): (Vec<_>, Vec<_>) = candidates.into_iter().unzip();
        let loaded = self.classifier.load(&dead_letters).await?;
        let options = self.summary_options(&dead_letters, &contents);
        let plan = self
            .classifier
            .plan_fetch(loaded, &dead_letters, Fetch::All);
        let task = task::spawn(async move {
            let originals = plan
                .fetch(&dead_letters, |record| {
                    RecordSummary::new(record, None, options)
                })
                .await?;
            Ok(FetchedBatch {
                dead_letters,
                contents,
                originals,
                options,
            })
        });

        // Tokio starts a new task on this thread, so its request would otherwise wait for the scan.
        tokio::task::yield_now().await;
        Ok(Prefetch { loaded, task })
    }

    async fn classify_fetched(
        &mut self,
        loaded: Loaded<'a>,
        batch: FetchedBatch,
        fetch: Fetch,
    ) -> Result<ClassifiedBatch, ScanError> {
        let FetchedBatch {
            dead_letters,
            mut contents,
            originals,
            options,
        } = batch;
        let embedded = |index: usize| contents[index].embedded.as_deref().map(fingerprint);
        let messages = self
            .classifier
            .classify(loaded, dead_letters, embedded, &originals, fetch)
            .await?;
        for message in messages.iter().filter(|message| message.facts.is_misplaced) {
            self.shifts.note_wrong(&message.dead_letter);
        }
        if self.matcher.selects_dismissed() {
            for (message, content) in messages.iter().zip(&mut contents) {
                content.state_after_reopening = Some(
                    self.classifier
                        .rules(loaded)
                        .state_after_reopening(message, &originals),
                );
            }
        }
        self.match_embedded(&messages, &mut contents).await?;
        Ok(ClassifiedBatch {
            messages,
            contents,
            originals,
            options,
        })
    }
}
