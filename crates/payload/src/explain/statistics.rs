//! The counts behind a condition, and whether chance explains them.

use super::share;

/// The accepted probability that chance alone produces a finding, among all the conditions that
/// were tried.
pub const SIGNIFICANCE: f64 = 0.005;

/// How many of the failed messages and of the others match a condition.
#[derive(Clone, Copy)]
pub struct ContingencyTable {
    pub failed: usize,
    pub all_failed: usize,
    pub others: usize,
    pub all_others: usize,
}

impl ContingencyTable {
    pub fn failed_share(self) -> f64 {
        share(self.failed, self.all_failed)
    }

    pub fn others_share(self) -> f64 {
        share(self.others, self.all_others)
    }

    /// Ranks conditions that are to be narrowed down by another one.
    pub fn difference(self) -> f64 {
        self.failed_share() - self.others_share()
    }

    /// Ranks findings, from 0 to 1. The cube makes an exact cause of half the failures beat a vague
    /// description of all.
    pub fn score(self) -> f64 {
        if self.difference() <= 0.0 {
            return 0.0;
        }
        let precision = self.difference() / self.failed_share();
        self.failed_share() * precision * precision * precision
    }

    /// Fisher's exact test, one-sided: the probability that chance puts at least this many of the
    /// matches among the failed messages.
    pub fn p_value(self) -> f64 {
        let matches = self.failed + self.others;
        let mut probability = (ln_choose(self.all_failed, self.failed)
            + ln_choose(self.all_others, self.others)
            - ln_choose(self.all_failed + self.all_others, matches))
        .exp();
        let mut total = probability;
        for failed in self.failed..self.all_failed.min(matches) {
            let others = matches - failed;
            probability *= ((self.all_failed - failed) * others) as f64;
            probability /= ((failed + 1) * (self.all_others - others + 1)) as f64;
            total += probability;
        }
        // Far below the expected count, the first term underflows to zero.
        if self.difference() > 0.0 { total } else { 1.0 }
    }
}

pub fn ln_choose(n: usize, k: usize) -> f64 {
    (1..=k.min(n - k))
        .map(|i| ((n + 1 - i) as f64 / i as f64).ln())
        .sum()
}

#[cfg(test)]
mod tests {
    use super::ContingencyTable;

    #[test]
    fn p_value_matches_the_tea_tasting_experiment() {
        let p_value = |failed, others| {
            ContingencyTable {
                failed,
                all_failed: 4,
                others,
                all_others: 4,
            }
            .p_value()
        };
        assert!((p_value(4, 0) - 1.0 / 70.0).abs() < 1e-12);
        assert!((p_value(3, 1) - 17.0 / 70.0).abs() < 1e-12);
    }
}
