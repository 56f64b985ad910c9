//! The links on a queue's page that filter by a cause or an exception. No I/O.

use super::params::Params;
use super::view;
use crate::args::Filters;
use crate::views::{application, text};
use redrive_api::dlq_query::Group;

pub const MAX_CAUSES: usize = 20;
/// The filters that identify one cause.
const CAUSE_FILTERS: [&str; 3] = ["cause", "source-topic", "error-contains"];

pub struct CauseLink {
    pub link: String,
    pub is_chosen: bool,
    pub label: String,
    /// What distinguishes it from the other causes with this label.
    pub detail: String,
    pub count: String,
    pub returned: Option<String>,
}

/// Builds a link for each cause that filters by it, or removes that filter if it is applied.
pub fn causes(groups: &[Group], filters: &Filters, params: &Params, path: &str) -> Vec<CauseLink> {
    let has_several_topics = groups.iter().any(|group| group.source_topic != groups[0].source_topic);
    let link = |group: &Group| {
        let similar =
            groups.iter().filter(|other| (other.cause, &other.source_topic) == (group.cause, &group.source_topic));
        let error = if similar.count() > 1 { group.error.trim_end_matches('…') } else { "" };
        let topic = if has_several_topics { group.source_topic.as_str() } else { "" };
        let is_chosen = groups.len() == 1 && filters.cause == [group.cause];
        let mut target = params.with("cause", text::cause(group.cause));
        for (name, value) in [("source-topic", topic), ("error-contains", error)] {
            if !value.is_empty() {
                target = target.with(name, value);
            }
        }
        let link = if is_chosen { params.without(&CAUSE_FILTERS) } else { target }.url(path);
        CauseLink::new(group, view::cause(group.cause), format!("{topic} {error}").trim(), link, is_chosen)
    };
    groups.iter().take(MAX_CAUSES).map(link).collect()
}

/// Like [`causes`], for an application's exceptions. No filter selects the messages that have none.
pub fn exceptions(groups: &[Group], params: &Params, path: &str) -> Vec<CauseLink> {
    let has_several_topics = groups.iter().any(|group| group.source_topic != groups[0].source_topic);
    let link = |group: &Group| {
        let term = application::search_term(&group.error);
        let topic = if has_several_topics { group.source_topic.as_str() } else { "" };
        let is_chosen = !has_several_topics && params.text("error-contains") == term;
        let mut target = params.with("error-contains", term);
        if has_several_topics {
            target = target.with("source-topic", topic);
        }
        let link = if is_chosen { params.without(&CAUSE_FILTERS) } else { target }.url(path);
        CauseLink::new(group, application::short_class(&group.error), topic, link, is_chosen)
    };
    groups.iter().filter(|group| !group.error.is_empty()).take(MAX_CAUSES).map(link).collect()
}

impl CauseLink {
    fn new(group: &Group, label: &str, detail: &str, link: String, is_chosen: bool) -> Self {
        Self {
            link,
            is_chosen,
            label: label.into(),
            detail: detail.into(),
            count: text::number(group.count.cast_signed()),
            returned: (group.returned > 0).then(|| text::number(group.returned.cast_signed())),
        }
    }
}
