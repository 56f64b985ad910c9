//! Tells errors apart by their words, without those that look like values. Pure.

use crate::api::dlq_query::{Content, ExceptionGroup};
use redrive_payload::explain::MIN_SUPPORT;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const MAX_GROUPS: usize = 10;
/// The end of a long error often quotes the payload.
const MAX_WORDS: usize = 6;

pub struct Error<'a> {
    /// Empty if the dead letter names none.
    pub class: &'a str,
    pub text: Option<Content>,
}

pub struct WordingGroup {
    /// Indexes of errors.
    pub members: Vec<usize>,
    /// Whether the class alone does not select them.
    needs_wording: bool,
}

impl Error<'_> {
    fn text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(self.text.as_ref().map_or(&[], |text| &text.bytes))
    }
}

/// Returns the largest groups. A class is split only if several of its wordings are common, because
/// a name in an error makes each wording rare.
pub fn group(errors: &[Error<'_>]) -> Vec<WordingGroup> {
    let mut classes = BTreeMap::<&str, BTreeMap<String, Vec<usize>>>::new();
    for (index, error) in errors
        .iter()
        .enumerate()
        .filter(|(_, error)| !error.class.is_empty() || error.text.is_some())
    {
        classes
            .entry(error.class)
            .or_default()
            .entry(phrases(&error.text()).join(" "))
            .or_default()
            .push(index);
    }
    let mut groups = Vec::new();
    for (class, wordings) in classes {
        let (mut common, mut rare): (Vec<_>, Vec<_>) = wordings
            .into_values()
            .partition(|members| class.is_empty() || members.len() >= MIN_SUPPORT);
        if !class.is_empty() && !(2..=MAX_GROUPS / 2).contains(&common.len()) {
            rare.append(&mut common);
        }
        groups.extend(common.into_iter().map(|members| WordingGroup {
            members,
            needs_wording: true,
        }));
        let mut members = rare.concat();
        members.sort_unstable();
        if !members.is_empty() {
            groups.push(WordingGroup {
                members,
                needs_wording: false,
            });
        }
    }

    groups.sort_by_key(|group| Reverse(group.members.len()));
    groups.truncate(MAX_GROUPS);
    groups
}

/// `searched` holds all that a filter searches in the first error of each group.
pub fn describe(
    errors: &[Error<'_>],
    groups: &[WordingGroup],
    searched: &[String],
) -> Vec<ExceptionGroup> {
    let searched = Vec::from_iter(searched.iter().map(|text| squeeze(text)));
    let texts = Vec::from_iter(errors.iter().map(|error| squeeze(&error.text())));
    let describe = |(index, group): (usize, &WordingGroup)| {
        let example = &errors[group.members[0]];
        let is_distinctive = |phrase: &String| {
            let phrase = squeeze(phrase);
            let is_in_other_group = searched
                .iter()
                .enumerate()
                .any(|(other, text)| other != index && text.contains(&phrase));
            let matching = texts
                .iter()
                .enumerate()
                .filter(|(_, text)| text.contains(&phrase))
                .map(|(error, _)| error);
            !is_in_other_group && matching.eq(group.members.iter().copied())
        };
        let candidates = if group.needs_wording {
            phrases(&example.text())
        } else {
            Vec::new()
        };
        ExceptionGroup {
            class: example.class.into(),
            example: example.text.clone(),
            failed: group.members.len() as u64,
            wording: candidates
                .into_iter()
                .filter(is_distinctive)
                .max_by_key(String::len),
        }
    };
    groups.iter().enumerate().map(describe).collect()
}

/// Returns the runs of words between the values at the start of an error.
fn phrases(text: &str) -> Vec<String> {
    let is_value = |word: &&str| {
        word.contains(|c: char| {
            c.is_ascii_digit() || c.is_control() || "@{[\"'\u{fffd}".contains(c)
        })
    };
    let words = Vec::from_iter(text.lines().next().unwrap_or_default().split_whitespace());
    let mut left = MAX_WORDS;
    let runs = words.split(is_value).map(|run| {
        let taken = &run[..run.len().min(left)];
        left -= taken.len();
        taken.join(" ")
    });
    runs.filter(|phrase| !phrase.is_empty()).collect()
}

/// A search ignores case and layout.
fn squeeze(text: &str) -> String {
    text.to_lowercase().replace(char::is_whitespace, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(
        class: &str,
        texts: impl Iterator<Item = String>,
        trace: &str,
    ) -> Vec<(u64, Option<String>)> {
        let errors = Vec::from_iter(texts.map(|text| Error {
            class,
            text: Some(Content::excerpt(text.as_bytes(), 200)),
        }));
        let groups = group(&errors);
        let searched = Vec::from_iter(
            groups
                .iter()
                .map(|group| format!("{} {trace}", errors[group.members[0]].text())),
        );
        describe(&errors, &groups, &searched)
            .into_iter()
            .map(|group| (group.failed, group.wording))
            .collect()
    }

    fn two_errors() -> impl Iterator<Item = String> {
        let missing = (0..36).map(|number| format!("Customer {number} not found"));
        missing.chain((0..24).map(|number| format!("Lock wait timeout on order {number}")))
    }

    #[test]
    fn two_wordings_get_a_row_and_a_filter_each() {
        for class in ["java.lang.IllegalStateException", ""] {
            let expected = [
                (36, Some("not found".into())),
                (24, Some("Lock wait timeout on order".into())),
            ];
            assert_eq!(rows(class, two_errors(), ""), expected);
        }
    }

    #[test]
    fn filter_avoids_words_of_other_stack_traces() {
        assert_eq!(
            rows("E", two_errors(), "at NotFoundMapper.map")[0]
                .1
                .as_deref(),
            Some("Customer")
        );
        assert_eq!(
            rows("E", two_errors(), "at CustomerNotFoundMapper.map")[0].1,
            None
        );
    }

    #[test]
    fn names_do_not_split_a_class() {
        let texts = ('a'..='z').map(|name| format!("No account for {name}"));
        assert_eq!(rows("E", texts, ""), [(26, None)]);
    }
}
