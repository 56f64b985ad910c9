//! A set of messages of the sample, with one bit for each.

#[derive(Clone, PartialEq, Eq)]
pub struct Rows {
    words: Vec<u64>,
    /// The number of messages in the sample.
    capacity: usize,
}

impl Rows {
    pub fn new(capacity: usize, rows: impl IntoIterator<Item = usize>) -> Self {
        let mut set = Self {
            words: vec![0; capacity.div_ceil(64)],
            capacity,
        };
        rows.into_iter().for_each(|row| set.insert(row));
        set
    }

    pub fn capacity(&self) -> usize {
        self.capacity
    }

    pub fn insert(&mut self, row: usize) {
        self.words[row / 64] |= 1 << (row % 64);
    }

    pub fn contains(&self, row: usize) -> bool {
        self.words[row / 64] & (1 << (row % 64)) != 0
    }

    pub fn count(&self) -> usize {
        self.count_in(self)
    }

    /// Counts the rows that are in both sets.
    pub fn count_in(&self, other: &Self) -> usize {
        self.words
            .iter()
            .zip(&other.words)
            .map(|(a, b)| (a & b).count_ones() as usize)
            .sum()
    }

    pub fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.capacity).filter(|row| self.contains(*row))
    }

    pub fn and(&self, other: &Self) -> Self {
        self.combine(other, |a, b| a & b)
    }

    pub fn or(&self, other: &Self) -> Self {
        self.combine(other, |a, b| a | b)
    }

    pub fn without(&self, other: &Self) -> Self {
        self.combine(other, |a, b| a & !b)
    }

    pub fn complement(&self) -> Self {
        Self::new(self.capacity, 0..self.capacity).without(self)
    }

    fn combine(&self, other: &Self, operation: impl Fn(u64, u64) -> u64) -> Self {
        let words = self
            .words
            .iter()
            .zip(&other.words)
            .map(|(a, b)| operation(*a, *b))
            .collect();
        Self {
            words,
            capacity: self.capacity,
        }
    }
}
