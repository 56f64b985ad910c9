//! Reads the container's memory limit, so that raising it lets more scans and replays run at once.

use redrive_core::memory::DEFAULT_LIMIT;

/// The files of cgroup v2 and v1.
const PATHS: [&str; 2] = [
    "/sys/fs/cgroup/memory.max",
    "/sys/fs/cgroup/memory/memory.limit_in_bytes",
];
/// cgroup v1 reports a huge number if there is no limit.
const MAX_LIMIT: usize = 1 << 40;

/// Without a limit, the operator behaves as it does with the chart's.
pub fn read() -> usize {
    PATHS
        .iter()
        .find_map(|path| parse(&std::fs::read_to_string(path).ok()?))
        .unwrap_or(DEFAULT_LIMIT)
}

fn parse(text: &str) -> Option<usize> {
    text.trim().parse().ok().filter(|bytes| *bytes < MAX_LIMIT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlimited_cgroups_have_no_limit() {
        assert_eq!(
            ["1073741824\n", "max\n", "9223372036854771712\n"].map(parse),
            [Some(1 << 30), None, None]
        );
    }
}
