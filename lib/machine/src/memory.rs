//! How much memory this process may use.

use std::fs;
use std::path::Path;

/// The memory of the machine, or what the process's control groups allow if that is less. `None`: unknown.
pub(crate) fn bytes() -> Option<u64> {
    let machine = fs::read_to_string("/proc/meminfo").ok();
    let machine = machine.and_then(|text| total(&text));
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    machine.into_iter().chain(limits(&groups)).min()
}

fn total(meminfo: &str) -> Option<u64> {
    let line = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}

/// The limits of the process's group and of those around it, in version 2 of control groups.
fn limits(groups: &str) -> Vec<u64> {
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/"));
    let own = Path::new("/sys/fs/cgroup").join(own.unwrap_or_default());
    let limits = own.ancestors().filter_map(|group| {
        let limit = fs::read_to_string(group.join("memory.max")).ok()?;
        limit.trim().parse().ok()
    });
    limits.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_found() {
        let text = "MemTotal:       24585232 kB\nMemFree:         1 kB\n";
        assert_eq!(total(text), Some(24_585_232 * 1024));
        assert_eq!(total(""), None);
        assert!(bytes().is_some_and(|bytes| bytes > 1 << 20));
    }
}
