//! Gathers the clues about each new record of a watched topic. The rules are in
//! `evidence::returns`.

use super::contents::{Copies, ReplayContents};
use super::cursor::Visitor;
use super::other_topics::subjects;
use super::{OpenIn, ReturnPoll, Returned};
use crate::api::{ConsumerGroupDLQSpec, DeadLetterFormat, Kafka};
use crate::engine::Job;
use crate::engine::settle::offsets::Offsets;
use crate::engine::settle::retries;
use crate::engine::settle::sampler::WatchError;
use crate::format::Format;
use crate::kafka::Coordinates;
use crate::kafka::reader::ReadError;
use crate::kafka::record::Record;
use crate::ledger::WatchStart;
use crate::ledger::dead_letter::{Cause, DeadLetter, Source};
use crate::message::Answer;
use crate::payload::prepare::{DEAD_LETTER, REPLAY};
use crate::queue::directory::DeclaredQueue;
use crate::queue::related::AttemptClock;
use crate::queue::related::names::is_named_for_other;
use crate::queue::returns::{self, Clues, Place};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct Findings {
    pub returned: Vec<Returned>,
    /// When those of the new records that name a time are due for a retry.
    pub due_times: BTreeMap<Coordinates, Millis>,
    /// The sent records that may or may not have failed, and a topic with a record that suggests
    /// so.
    pub ambiguous: Offsets,
    pub ambiguous_topic: Option<String>,
    /// A topic of another subject, in which a copy of a sent record has failed.
    pub downstream_topic: Option<String>,
}

/// The search of one poll.
pub struct ReturnSearch<'a> {
    pub findings: Findings,
    /// The clock of the latest attempt to read a stranger's topic.
    pub clock: AttemptClock,
    poll: &'a ReturnPoll<'a>,
    group: &'a str,
    contents: &'a mut ReplayContents,
    are_contents_loaded: bool,
    /// The targets' other live readers, once a record has needed them.
    other_readers: Option<BTreeSet<String>>,
    /// Whether each topic is named for another subject, once a record has needed that.
    downstream: BTreeMap<String, bool>,
}

pub struct TopicSearch<'s, 'a> {
    search: &'s mut ReturnSearch<'a>,
    name: String,
    is_own: bool,
    is_expected: bool,
}

impl Visitor for TopicSearch<'_, '_> {
    async fn visit(&mut self, records: Vec<Record>) -> Result<(), WatchError> {
        let topic = self.describe();
        for record in records {
            let record = match topic.declared_format() {
                Some(format) => format.unwrap(record),
                None => record,
            };
            self.search.inspect(&topic, &record).await?;
        }
        Ok(())
    }
}

impl TopicSearch<'_, '_> {
    fn describe(&self) -> WatchedTopic {
        let (job, group) = (self.search.poll.job, self.search.group);
        let mut queues = Vec::new();
        if !self.is_own || group != job.group {
            queues =
                job.directory
                    .find(&job.cluster_id, group, &BTreeSet::from([self.name.clone()]));
            queues.retain(|queue| queue.topic == self.name);
        }
        let queue = queues.iter().find(|queue| queue.group == group).cloned();
        let own_format = job.route.provenance.format.clone();
        let (place, first) = match &queue {
            _ if self.is_expected && job.is_written_by_brokers(&self.name) => {
                (Place::Expected, Format::default())
            }
            _ if self.is_expected => (Place::Expected, own_format),
            Some(queue) => (Place::OtherQueue, queue.format.clone()),
            None if self.is_own || queues.is_empty() => (Place::Undeclared, own_format),
            None => (Place::Foreign, own_format),
        };
        let mut formats = vec![first];
        if matches!(place, Place::Undeclared | Place::Foreign) {
            let specs = DeadLetterFormat::named().map(|format| {
                ConsumerGroupDLQSpec::new(Kafka::default(), group, &self.name, format)
            });
            formats.extend(
                specs
                    .map(|spec| Format::of_application(&spec))
                    .chain([Format::default()]),
            );
        }
        WatchedTopic {
            name: self.name.clone(),
            is_own: self.is_own,
            place,
            queue,
            formats,
        }
    }
}

struct WatchedTopic {
    name: String,
    /// Whether it is the topic of the replay's own queue.
    is_own: bool,
    place: Place,
    /// Another queue that declares it for the settling group.
    queue: Option<DeclaredQueue>,
    /// The formats to try, the likeliest first. There is at least one.
    formats: Vec<Format>,
}

impl WatchedTopic {
    fn declared_format(&self) -> Option<&Format> {
        let is_declared = self.is_own || matches!(self.place, Place::Expected | Place::OtherQueue);
        if is_declared {
            self.formats.first()
        } else {
            None
        }
    }

    /// Finds the queue that shows the record as one of its dead letters.
    fn open_in(&self, job: &Job, record: &Record) -> (OpenIn, Option<DeadLetter>) {
        if self.is_own
            && let Ok(parsed) = job.route.provenance.format.parse(record)
            && parsed.group == job.group
        {
            return (OpenIn::SameQueue, Some(parsed));
        }

        // A broker's dead letter says nothing but its cause, so that may be shown wherever the
        // group is configured to write it.
        let brokers = if self.place == Place::Expected {
            Format::default().parse(record).ok()
        } else {
            None
        };

        if let Some(queue) = &self.queue
            && let Ok(parsed) = queue.format.parse(record)
            && parsed.group == queue.group
        {
            if queue.namespace == job.start.namespace {
                return (
                    OpenIn::OtherQueue(Some(queue.reference.clone())),
                    Some(parsed),
                );
            }
            return (OpenIn::OtherQueue(None), brokers);
        }
        (OpenIn::ReplayedDeadLetter, brokers)
    }
}

impl<'a> ReturnSearch<'a> {
    pub fn new(poll: &'a ReturnPoll<'a>, group: &'a str, contents: &'a mut ReplayContents) -> Self {
        Self {
            findings: Findings::default(),
            clock: AttemptClock::default(),
            poll,
            group,
            contents,
            are_contents_loaded: false,
            other_readers: None,
            downstream: BTreeMap::new(),
        }
    }

    pub fn in_topic<'s>(
        &'s mut self,
        start: &WatchStart,
        is_expected: bool,
    ) -> TopicSearch<'s, 'a> {
        let is_own = start.id == self.poll.job.queue.dead_letter_topic_id;
        TopicSearch {
            search: self,
            name: start.topic.clone(),
            is_own,
            is_expected,
        }
    }

    async fn inspect(&mut self, topic: &WatchedTopic, record: &Record) -> Result<(), WatchError> {
        let (clues, named) = self.clues(topic, record);
        let copies = if clues.needs_content() {
            self.compare(topic, record).await?
        } else {
            Copies::Of(Vec::new())
        };
        let content = copies.answer();
        let suspects = named.map_or(copies, |target| Copies::Of(vec![target]));
        let writer = if !clues.needs_writer(content) {
            Answer::Unknown
        } else if clues.position != Answer::Yes && self.is_downstream(&topic.name).await? {
            self.findings.downstream_topic = Some(topic.name.clone());
            Answer::No
        } else {
            self.is_writer(topic, &suspects).await?
        };
        match (clues.is_return(content, writer), suspects) {
            (Answer::No, _) => {}
            (Answer::Yes, Copies::Of(targets)) => targets
                .into_iter()
                .for_each(|target| self.add_return(topic, record, target)),
            (_, suspects) => self.add_ambiguous(topic, suspects),
        }
        Ok(())
    }

    /// Returns the clues to whether a record is a returned message, and the sent record that its
    /// position or its headers name.
    fn clues(&self, topic: &WatchedTopic, record: &Record) -> (Clues, Option<Coordinates>) {
        let mut clues = Clues {
            place: topic.place,
            owner: Answer::Unknown,
            position: Answer::Unknown,
            headers: Answer::Unknown,
        };
        for format in &topic.formats {
            if clues.owner == Answer::Unknown {
                clues.owner = format.names_owner(record, self.group);
            }
            let Ok(DeadLetter {
                source: Source::Known(position),
                ..
            }) = format.parse(record)
            else {
                continue;
            };
            if self.poll.index.dead_letter_sent_to(&position).is_some() {
                return (
                    Clues {
                        owner: format.names_owner(record, self.group),
                        position: Answer::Yes,
                        ..clues
                    },
                    Some(position),
                );
            }
            clues.position = Answer::No;
        }
        if record.header(REPLAY).is_none() {
            return (clues, None);
        }
        let target = self.named_by_headers(record);
        (
            Clues {
                headers: if target.is_some() {
                    Answer::Yes
                } else {
                    Answer::No
                },
                ..clues
            },
            target,
        )
    }

    fn named_by_headers(&self, record: &Record) -> Option<Coordinates> {
        if record.header(REPLAY)? != self.poll.job.route.provenance.replay.as_bytes() {
            return None;
        }
        let at = Coordinates::parse(str::from_utf8(record.header(DEAD_LETTER)?).ok()?)
            .filter(|at| at.offset >= 0)?;
        self.poll.index.target_of(at.partition, at.offset)
    }

    async fn compare(
        &mut self,
        topic: &WatchedTopic,
        record: &Record,
    ) -> Result<Copies, WatchError> {
        let copy = match topic.declared_format().map(Format::identifying_copy) {
            // In this format, a return would have a position or the headers. A home-made retry may
            // have neither.
            Some(None)
                if record.header(REPLAY).is_none()
                    && !self
                        .poll
                        .job
                        .declared_queue
                        .settlement
                        .is_retry_topic(&topic.name) =>
            {
                return Ok(Copies::Of(Vec::new()));
            }
            copy => copy.flatten(),
        };
        if !self.are_contents_loaded {
            let clock = self.clock.clone();
            clock
                .exclude(self.load_contents())
                .await
                .map_err(WatchError::SentRecordsUnreadable)?;
            self.are_contents_loaded = true;
        }

        let copies = self.contents.unsettled.find(record, copy);
        // Elsewhere, a wrong match would open a processed message again.
        if copies.equal().is_empty()
            && topic.is_own
            && let Some(late) = self.contents.settled.find(record, copy).equal().last()
        {
            return Ok(Copies::Of(vec![late.clone()]));
        }
        Ok(copies)
    }

    async fn load_contents(&mut self) -> Result<(), ReadError> {
        let ReturnPoll {
            job,
            index,
            account,
            ..
        } = self.poll;

        // A new watch reads old records again, and must not take an earlier return for that of a
        // pending message.
        let mut earlier = account.uncertain.clone();
        earlier.add(account.returned_offsets());
        earlier.add(&account.unconfirmed.ambiguous);
        let mut unsettled = index.offsets_of(&earlier);
        add_pending(&mut unsettled, self.poll);

        let mut settled = Offsets::new();
        if job.may_return_late() {
            settled = index.all_offsets();
            for (partition, offsets) in &unsettled {
                settled
                    .entry(partition.clone())
                    .or_default()
                    .subtract(offsets);
            }
        }

        let settings = &job.queue.settings;
        self.contents.settled.load_latest(settings, settled).await?;
        self.contents.unsettled.load(settings, unsettled).await
    }

    /// A consumer that succeeds may forward the key, the value and the headers. If the next service
    /// then fails, only the name of its dead-letter topic tells that from a return.
    async fn is_downstream(&mut self, topic: &str) -> Result<bool, WatchError> {
        if let Some(known) = self.downstream.get(topic) {
            return Ok(*known);
        }
        let job = self.poll.job;
        let groups = self.clock.exclude(job.queue.admin.groups()).await?;
        let finder = &job.queue.connector.services.topics;
        let listing = finder.latest(&job.queue.settings);
        let topics = listing.iter().flat_map(|listing| &listing.names);
        let subjects = subjects(job);
        let is_downstream = topics
            .chain(groups.iter().map(|group| &group.id))
            .any(|other| {
                is_named_for_other(topic, other, &subjects)
                    && !job.declared_queue.settlement.is_retry_topic(other)
            });
        self.downstream.insert(topic.into(), is_downstream);
        Ok(is_downstream)
    }

    async fn is_writer(
        &mut self,
        topic: &WatchedTopic,
        suspects: &Copies,
    ) -> Result<Answer, WatchError> {
        let Copies::Of(suspects) = suspects else {
            return Ok(Answer::Unknown);
        };
        let Some(target) = suspects.first() else {
            return Ok(Answer::Unknown);
        };
        if self.other_readers.is_none() {
            let job = self.poll.job;
            let targets = job.targets();
            let readers = job.queue.admin.readers(&targets);
            let readers = self.clock.exclude(readers).await?.into_iter();
            let others = readers.filter(|reader| reader.members > 0 && reader.group != self.group);
            self.other_readers = Some(others.map(|reader| reader.group).collect());
        }
        Ok(returns::is_writer(
            self.group,
            &topic.name,
            &target.topic,
            self.other_readers.get_or_insert_default(),
        ))
    }

    fn add_return(&mut self, topic: &WatchedTopic, record: &Record, target: Coordinates) {
        let Some(replayed) = self.poll.index.dead_letter_sent_to(&target) else {
            return;
        };
        let (open_in, shown) = topic.open_in(self.poll.job, record);
        let (cause, message, deliveries) = match shown {
            Some(parsed) => (parsed.cause, parsed.message.into_owned(), parsed.deliveries),
            None => (Cause::Other, String::new(), None),
        };
        let at = Coordinates::new(&topic.name, record.partition, record.offset);
        if let Some(due_at) = retries::due_at(record) {
            self.findings.due_times.insert(at.clone(), due_at);
        }
        self.findings.returned.push(Returned {
            replayed,
            target,
            at,
            cause,
            message,
            deliveries,
            open_in,
        });
    }

    fn add_ambiguous(&mut self, topic: &WatchedTopic, suspects: Copies) {
        self.findings
            .ambiguous_topic
            .get_or_insert_with(|| topic.name.clone());
        let ambiguous = &mut self.findings.ambiguous;
        match suspects {
            Copies::OfAny => add_pending(ambiguous, self.poll),
            Copies::Of(targets) => {
                for target in targets {
                    ambiguous
                        .entry(target.topic_partition())
                        .or_default()
                        .insert(target.offset);
                }
            }
        }
    }
}

fn add_pending(offsets: &mut Offsets, poll: &ReturnPoll<'_>) {
    for (partition, pending) in poll.watched.iter().flat_map(|watched| watched.unsettled()) {
        offsets
            .entry(partition.clone())
            .or_default()
            .union_with(pending);
    }
}
