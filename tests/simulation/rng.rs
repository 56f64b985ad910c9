//! The choices that are made from a seed.

use crate::support::Chance;
use std::ops::Range;

pub struct Dice(Chance);

impl Dice {
    pub fn new(seed: u64) -> Self {
        Self(Chance::of(seed))
    }

    pub fn fork(&mut self) -> Self {
        Self(self.0.fork())
    }

    pub fn bits(&mut self) -> u64 {
        self.0.next()
    }

    pub fn one_in(&mut self, times: u64) -> bool {
        self.0.below(times) == 0
    }

    pub fn within(&mut self, range: Range<i64>) -> i64 {
        range.start + self.0.below(range.end.abs_diff(range.start)) as i64
    }

    pub fn index(&mut self, length: usize) -> usize {
        self.0.below(length as u64) as usize
    }

    pub fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.index(of.len())]
    }
}
