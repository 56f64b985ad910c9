//! A user's regular expression, whose searches are charged to a budget.
//!
//! A search cannot be interrupted, so its work must be limited before it starts. A lazy DFA reads
//! each byte once, and gives up if the pattern needs more states than its cache holds. The NFA that
//! then takes over may visit every position of the pattern for each byte, and runs only if the
//! budget covers that. `(a{1,500}){1,20}b` has 10,001 positions, so it fails on 300 kB of `a`.

use crate::filter::budget::Budget;
use crate::filter::error::EvalError;
use crate::filter::eval::Flow;
use regex_automata::hybrid::{self, dfa::DFA};
use regex_automata::nfa::thompson::{self, pikevm, pikevm::PikeVM};
use regex_automata::util::captures::Captures;
use regex_automata::util::iter::Searcher;
use regex_automata::util::pool::Pool;
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input, Match, MatchError};
use regex_syntax::hir::{Hir, HirKind};

const MAX_CACHE_BYTES: usize = 1 << 20;
/// A step of the NFA, or a byte of new DFA states, takes about as long as the DFA needs to read
/// this many bytes.
const SLOW_STEP: usize = 16;

pub struct Regex {
    dfa: hybrid::regex::Regex,
    nfa: PikeVM,
    /// The characters and classes of the pattern, with its repetitions written out.
    positions: usize,
    max_match_bytes: Option<usize>,
    caches: Pool<Option<Caches>>,
}

struct Caches {
    dfa: hybrid::regex::Cache,
    nfa: pikevm::Cache,
}

pub enum RegexError {
    Syntax(Box<regex_syntax::Error>),
    TooLarge,
}

impl Regex {
    pub fn new(pattern: &str, ignores_case: bool, max_bytes: usize) -> Result<Self, RegexError> {
        let syntax = syntax::Config::new().case_insensitive(ignores_case);
        let parsed = syntax::parse_with(pattern, &syntax)
            .map_err(|error| RegexError::Syntax(error.into()))?;
        let size_limit = thompson::Config::new().nfa_size_limit(Some(max_bytes));
        let nfa = PikeVM::builder()
            .syntax(syntax)
            .thompson(size_limit.clone())
            .build(pattern)
            .map_err(|_| RegexError::TooLarge)?;
        // Earlier searches may have filled the cache, so each search can clear it once.
        let limits = DFA::config()
            .cache_capacity(max_bytes.min(MAX_CACHE_BYTES))
            .skip_cache_capacity_check(true)
            .minimum_cache_clear_count(Some(1))
            .unicode_word_boundary(true);
        let dfa = hybrid::regex::Regex::builder()
            .syntax(syntax)
            .thompson(size_limit)
            .dfa(limits)
            .build(pattern)
            .map_err(|_| RegexError::TooLarge)?;
        Ok(Self {
            dfa,
            nfa,
            positions: positions(&parsed),
            max_match_bytes: parsed.properties().maximum_len(),
            caches: Pool::new(|| None),
        })
    }

    pub fn group_names(&self) -> impl Iterator<Item = &str> {
        let groups = self.nfa.get_nfa().group_info().all_names();
        groups.filter_map(|(_, _, name)| name)
    }

    pub fn has_groups(&self) -> bool {
        self.nfa.get_nfa().group_info().all_group_len() > 1
    }

    pub fn is_match(&self, text: &str, budget: &Budget) -> Flow<bool> {
        let found = self.find(&Input::new(text).earliest(true), budget)?;
        Ok(found.is_some())
    }

    pub fn matches(&self, text: &str, budget: &Budget) -> impl Iterator<Item = Flow<Match>> {
        let mut searcher = Searcher::new(Input::new(text));
        std::iter::from_fn(move || {
            let find = |input: &Input<'_>| {
                self.find(input, budget)
                    .map_err(|_| MatchError::gave_up(input.start()))
            };
            let found = searcher.try_advance(find);
            found.map_err(|_| EvalError::SlowPattern.into()).transpose()
        })
    }

    pub fn groups(&self, text: &str, found: Match, budget: &Budget) -> Flow<Captures> {
        budget.search(self.nfa_work(found.len()))?;
        let input = Input::new(text).span(found.span()).anchored(Anchored::Yes);
        let mut groups = self.nfa.create_captures();
        self.with_caches(|caches| self.nfa.search(&mut caches.nfa, &input, &mut groups));
        Ok(groups)
    }

    fn find(&self, input: &Input<'_>, budget: &Budget) -> Flow<Option<Match>> {
        self.with_caches(|caches| {
            let result = self.dfa.try_search(&mut caches.dfa, input);
            let (forward, reverse) = caches.dfa.as_parts();
            if forward.clear_count() + reverse.clear_count() > 0 {
                caches.dfa.reset(&self.dfa);
                budget.search(MAX_CACHE_BYTES * SLOW_STEP)?;
            }
            if let Ok(found) = result {
                budget.search(self.bytes_read(input, found))?;
                return Ok(found);
            }

            // The DFA also gives up on `\b` next to a character outside ASCII.
            if !budget.can_search(self.nfa_work(input.get_span().len())) {
                return Err(EvalError::SlowPattern.into());
            }
            let found = self.nfa.find(&mut caches.nfa, input.clone());
            budget.search(self.nfa_work(self.bytes_read(input, found)))?;
            Ok(found)
        })
    }

    /// A search goes on past a match for as long as a longer one is possible.
    fn bytes_read(&self, input: &Input<'_>, found: Option<Match>) -> usize {
        let end = match (found, self.max_match_bytes) {
            (Some(found), Some(longest)) => input.end().min(found.end().saturating_add(longest)),
            _ => input.end(),
        };
        end.saturating_sub(input.start())
    }

    fn nfa_work(&self, bytes: usize) -> usize {
        self.positions.saturating_mul((bytes + 1) * SLOW_STEP)
    }

    fn with_caches<T>(&self, search: impl FnOnce(&mut Caches) -> T) -> T {
        search(self.caches.get().get_or_insert_with(|| Caches {
            dfa: self.dfa.create_cache(),
            nfa: self.nfa.create_cache(),
        }))
    }
}

fn positions(pattern: &Hir) -> usize {
    match pattern.kind() {
        HirKind::Empty | HirKind::Class(_) | HirKind::Look(_) => 1,
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Capture(group) => positions(&group.sub).saturating_add(1),
        HirKind::Repetition(repetition) => {
            let copies = repetition.max.unwrap_or(repetition.min).max(1);
            positions(&repetition.sub).saturating_mul(copies as usize)
        }
        HirKind::Concat(parts) | HirKind::Alternation(parts) => {
            parts.iter().map(positions).fold(0, usize::saturating_add)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn compile(pattern: &str) -> Regex {
        Regex::new(pattern, false, 4 << 20)
            .ok()
            .expect("a valid pattern")
    }

    fn is_match(pattern: &str, text: &str) -> Option<bool> {
        compile(pattern).is_match(text, &Budget::new(0)).ok()
    }

    #[test]
    fn only_a_search_that_would_be_slow_fails() {
        let costly = "(a{1,500}){1,20}b";
        assert_eq!(is_match(costly, &"a".repeat(300_000)), None);
        assert_eq!(is_match(costly, &"ax".repeat(150_000)), Some(false));
        assert_eq!(is_match(costly, "aab"), Some(true));

        let ids = Vec::from_iter((0..300).map(|id| format!("order-{id}-x"))).join("|");
        assert_eq!(is_match(&ids, &"order-7-y ".repeat(100_000)), Some(false));
        assert_eq!(is_match(r"\b\w+@", &"Zürich ".repeat(10_000)), Some(false));
    }

    proptest! {
        #[test]
        fn matches_and_groups_equal_those_of_the_regex_crate(
            pattern in r"(a|é|\.|\\b|\^|\$|\[ab\]|\(\?<g>a\*\)|\(a\|ab\)|b\?|a\+\?|\|){1,5}",
            text in "[abé \n]{0,12}",
        ) {
            let Ok(expected) = regex::Regex::new(&pattern) else { return Ok(()) };
            let (actual, budget) = (compile(&pattern), Budget::new(0));
            let spans = actual.matches(&text, &budget).map(|found| {
                let found = found.ok()?;
                let group = actual.groups(&text, found, &budget).ok()?.get_group_by_name("g");
                Some((found.range(), group.map(|span| span.range())))
            });
            let expected_spans = expected.captures_iter(&text).map(|groups| {
                Some((groups.get(0)?.range(), groups.name("g").map(|group| group.range())))
            });
            prop_assert_eq!(Vec::from_iter(spans), Vec::from_iter(expected_spans));
            prop_assert_eq!(actual.is_match(&text, &budget).ok(), Some(expected.is_match(&text)));
        }
    }
}
