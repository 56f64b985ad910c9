//! Finds the addresses that match no dead letter, which are usually mistyped.

use super::{Cluster, QueueView};
use crate::args::{Address, Filters};
use crate::failure::{Failure, unless_forbidden};
use jiff::Timestamp;
use redrive_api::dlq_query::{MAX_LIMIT, Message, MessagesQuestion};

const MAX_NAMED: usize = 10;

impl Cluster {
    /// Returns no warning if the user may not read messages, or if there are too many to check
    /// quickly.
    pub async fn address_warning(
        &self,
        queue: &QueueView,
        addresses: &[Address],
    ) -> Result<Option<String>, Failure> {
        if addresses.is_empty() {
            return Ok(None);
        }
        let filters = Filters {
            message: addresses.to_vec(),
            include_replayed: true,
            ..Filters::default()
        };
        let question = MessagesQuestion {
            selection: queue.resolve(filters.selection(Timestamp::now())?)?,
            limit: Some(MAX_LIMIT),
            max_value_bytes: Some(0),
            ..MessagesQuestion::default()
        };
        let search = unless_forbidden(self.masked().search(queue.id(), question).await)?;
        let Some(answer) = search
            .filter(|search| search.cursor.is_none())
            .and_then(|search| search.answer)
        else {
            return Ok(None);
        };

        let unmatched = addresses.iter().filter(|address| {
            !answer
                .messages
                .iter()
                .any(|message| names(address, message, queue))
        });
        let mut names = Vec::from_iter(unmatched.map(Address::to_string));
        if names.len() > MAX_NAMED {
            let more = format!("or {} more", names.len() - MAX_NAMED);
            names.splice(MAX_NAMED.., [more]);
        }
        Ok((!names.is_empty()).then(|| {
            format!(
                "No message matches {}. Check the topic, partition and offset.",
                names.join(", ")
            )
        }))
    }
}

fn names(Address { topic, range }: &Address, message: &Message, queue: &QueueView) -> bool {
    let covers = |partition: i32, offset: i64| {
        partition == range.partition && (range.first..=range.last).contains(&offset)
    };
    match topic
        .as_deref()
        .filter(|topic| Some(*topic) != queue.topic())
    {
        None => covers(message.partition, message.offset),
        Some(topic) => message
            .first_source
            .iter()
            .chain([&message.source])
            .any(|at| at.topic == topic && covers(at.partition, at.offset)),
    }
}
