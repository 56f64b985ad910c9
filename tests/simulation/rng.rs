//! The seeded random number generator behind every choice in a run.

use crate::support::SeededRng;
use std::ops::Range;

pub struct Rng(SeededRng);

impl Rng {
    pub fn new(seed: u64) -> Self {
        Self(SeededRng::from_seed(seed))
    }

    pub fn fork(&mut self) -> Self {
        Self(self.0.fork())
    }

    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub fn one_in(&mut self, odds: u64) -> bool {
        self.0.below(odds) == 0
    }

    pub fn within(&mut self, range: Range<i64>) -> i64 {
        range.start + self.0.below(range.end.abs_diff(range.start)) as i64
    }

    pub fn index(&mut self, length: usize) -> usize {
        self.0.below(length as u64) as usize
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.index(choices.len())]
    }
}
