//! The pace: how many messages one transaction may carry, and when the next may begin. Pure.
//!
//! The pace is waited for between transactions, never inside one: an open transaction holds up read_committed readers.

use crate::runtime::Millis;

/// A slice lasts at most this long at the pace asked for, in milliseconds.
const SLICE: u64 = 500;
/// A slice holds at most this many messages, so that the outcome of a crash stays small.
const MOST: u64 = 10_000;
/// From here on `messagesPerSecond` is no limit.
const UNLIMITED: u64 = 1_000_000;

#[derive(Clone, Copy, Debug, Default)]
pub struct Pacer {
    last_began: Millis,
    last_sent: u64,
    /// Messages of the slice that is on its way.
    trying: u64,
    /// How many one may have, after one that did not get through.
    most: Option<u64>,
}

impl Pacer {
    /// Messages the next slice may carry at this pace.
    pub fn size(&self, per_second: u64) -> u64 {
        Self::slice(per_second).min(self.most.unwrap_or(MOST))
    }

    fn slice(per_second: u64) -> u64 {
        if per_second >= UNLIMITED { MOST } else { (per_second * SLICE / 1000).clamp(1, MOST) }
    }

    pub fn begin(&mut self, size: u64) {
        self.trying = size;
    }

    /// The last one did not get through, perhaps as the target is slow: then all of it is uncertain, and so would be the next.
    pub fn send_fewer(&mut self) {
        if self.trying > 0 {
            self.most = Some((self.trying / 2).max(1));
        }
    }

    /// The last one was cut short after so many: no more are read for the next.
    pub fn fit(&mut self, sent: u64) {
        self.most = Some(sent.max(1));
    }

    /// When the next slice may begin. A new pace counts from the last slice on, not from the next.
    pub fn next_at(&self, per_second: u64) -> Millis {
        if per_second >= UNLIMITED || self.last_sent == 0 {
            return self.last_began;
        }
        // A large slice sent at a higher pace is not to be waited for at this one.
        let sent = self.last_sent.min(Self::slice(per_second));
        self.last_began + (sent * 1000).div_ceil(per_second.max(1)) as Millis
    }

    pub fn record(&mut self, sent: u64, began: Millis) {
        (self.last_sent, self.last_began) = (sent, began);
        self.most = self.most.map(|most| 2 * most).filter(|most| *most < MOST);
    }
}

/// Kafka's console share consumer fetches 500 records at a time, and stalls when that leaves a transaction's marker alone. So a
/// slice is none that gives each of up to ten partitions just that many.
pub fn off_full_fetches(size: u64) -> u64 {
    if size.is_multiple_of(500) && (500..=5000).contains(&size) { size - 100 } else { size }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slice_lasts_half_a_second_at_its_pace() {
        let table = [(1, 1), (2, 1), (100, 50), (20_000, 10_000), (999_999, 10_000), (1_000_000, 10_000)];
        for (pace, size) in table {
            assert_eq!(Pacer::slice(pace), size, "at {pace}/s");
        }
    }

    #[test]
    fn after_one_that_did_not_get_through_slices_are_smaller_until_some_do() {
        let mut pacer = Pacer::default();
        pacer.send_fewer();
        assert_eq!(pacer.size(100), 50, "none was tried");
        let mut sizes = vec![];
        for gets_through in [false, false, true, true, true] {
            let size = pacer.size(100);
            sizes.push(size);
            pacer.begin(size);
            if gets_through { pacer.record(size, 0) } else { pacer.send_fewer() }
        }
        assert_eq!(sizes, [50, 25, 12, 24, 48]);
    }

    #[test]
    fn slices_keep_the_pace_and_a_new_one_acts_at_once() {
        let mut pacer = Pacer::default();
        pacer.record(50, 1_000);
        assert_eq!(pacer.next_at(100), 1_500);
        assert_eq!(pacer.next_at(10), 1_500, "not five seconds for what was sent faster");
        assert_eq!(pacer.next_at(1_000_000), 1_000);
    }
}
