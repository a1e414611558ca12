//! How much memory this process may use.

use std::fs;
use std::path::Path;

/// The memory of the machine, or what the process's control groups allow if that is less. `None`: unknown.
pub(crate) fn bytes() -> Option<u64> {
    bytes_by(|file| fs::read_to_string(file).unwrap_or_default())
}

/// `read` returns the text of a file, which is empty if there is no such file.
fn bytes_by(read: impl Fn(&Path) -> String) -> Option<u64> {
    let machine = field(&read(Path::new("/proc/meminfo")), "MemTotal:").map(|kib| kib * 1024);
    let groups = read(Path::new("/proc/self/cgroup"));
    let mut limits = Vec::from_iter(machine);
    // Version 2 of control groups has one hierarchy. Version 1 has one for each controller.
    for (controller, file) in [("", "memory.max"), ("memory", "memory.limit_in_bytes")] {
        let mount = Path::new("/sys/fs/cgroup").join(controller);
        // A container may have its own group at the mount point, whatever the group's path is.
        for group in own_group(&groups, controller).ancestors() {
            let read = |file| read(&mount.join(group).join(file));
            limits.extend(read(file).trim().parse::<u64>().ok());
            // Version 1 also shows the limit of the groups that are hidden above the mount point.
            limits.extend(field(&read("memory.stat"), "hierarchical_memory_limit "));
        }
    }
    limits.into_iter().min()
}

/// The path of the process's group below the root of a controller's hierarchy.
fn own_group<'t>(groups: &'t str, controller: &str) -> &'t Path {
    let own = groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let has_controller = controllers.split(',').any(|it| it == controller);
        has_controller.then_some(path)
    });
    Path::new(own.unwrap_or_default())
}

/// The number on the line that begins with `name`.
fn field(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_found() {
        assert_eq!(bytes_by(|_| String::new()), None);
        assert!(bytes().is_some_and(|bytes| bytes > 1 << 20));
    }

    /// The lowest limit of the process's group and of those around it counts, in both versions of control groups.
    #[test]
    fn control_groups_limit_the_memory() {
        const V1: &str = "5:cpu,cpuacct:/other\n4:memory:/jobs/own\n0::/\n";
        const V2: &str = "0::/jobs/own\n";
        const MACHINE: u64 = 8 << 10;
        let unlimited = "9223372036854771712\n";
        let inherited = "cache 5\nhierarchical_memory_limit 700\nhierarchical_memsw_limit 900\n";
        for (groups, file, text, expected) in [
            (V2, "jobs/own/memory.max", "700\n", 700),
            (V2, "jobs/memory.max", "700\n", 700),
            (V2, "jobs/own/memory.max", "max\n", MACHINE),
            (V2, "other/memory.max", "700\n", MACHINE),
            (V1, "memory/jobs/own/memory.limit_in_bytes", "700\n", 700),
            (V1, "memory/jobs/memory.limit_in_bytes", "700\n", 700),
            (V1, "memory/memory.limit_in_bytes", "700\n", 700),
            (V1, "memory/memory.stat", inherited, 700),
            (V1, "memory/memory.limit_in_bytes", unlimited, MACHINE),
            (V1, "memory/other/memory.limit_in_bytes", "700\n", MACHINE),
        ] {
            let files = [
                ("/proc/meminfo".into(), "MemTotal:    8 kB\nMemFree: 1 kB\n"),
                ("/proc/self/cgroup".into(), groups),
                (Path::new("/sys/fs/cgroup").join(file), text),
            ];
            let read = |wanted: &Path| {
                let found = files.iter().find(|(path, _)| path == wanted);
                found.map_or("", |(_, text)| text).to_owned()
            };
            assert_eq!(bytes_by(read), Some(expected), "{file}: {text}");
        }
    }
}
