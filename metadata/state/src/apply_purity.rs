//! What the sources of `apply` must not name.

use std::fs;
use std::path::{Path, PathBuf};

/// What gives other servers other rows: clocks, randomness, the environment, and orders or roundings that differ.
const IMPURE: [&str; 14] = [
    "std::time",
    "Instant",
    "SystemTime",
    "random",
    "rand",
    "tokio",
    "std::env",
    "std::fs",
    "std::net",
    "thread",
    "HashMap",
    "HashSet",
    "f64",
    "f32",
];
/// Tables of the cluster half. They may live on other servers than a namespace one day.
const CLUSTER_TABLES: &[&str] = &[
    "ABSENCES",
    "ACCESS_KEYS",
    "APPROVALS",
    "ATTACHED_POLICIES",
    "ATTACHMENTS",
    "BALANCING",
    "BALANCING_STOPPED",
    "CERTIFICATES",
    "DESTRUCTIONS",
    "CERTIFICATE_TRUST",
    "CLUSTER_COUNTERS",
    "CLUSTER_LEVEL",
    "CLUSTER_SETTINGS",
    "DIRECTORIES",
    "DISCLOSED_KEYS",
    "DISKS",
    "DISK_CONTENTS",
    "DRAINS",
    "EVENTS",
    "GROUPS",
    "GROUP_MEMBERS",
    "GROUP_TABLE_VERSION",
    "INCARNATION",
    "INTERRUPTIONS",
    "KEKS",
    "LABEL_NAMES",
    "LAYOUTS",
    "MAINTENANCE",
    "MEMBERSHIPS",
    "MEMBERS_BY_GROUP",
    "NODES",
    "POLICIES",
    "POLICY_HOLDERS",
    "READMISSION",
    "RECOVERY",
    "REPAIR_PACE",
    "REPLACEMENTS",
    "RING_KEY",
    "ROLES",
    "SERVER_NAMES",
    "SHARE_RULES",
    "SIGN_OUTS",
    "TOKENS",
    "TRAIL_ANCHORS",
    "TRAIL_DAYS",
    "TWO_OPERATORS",
    "USERS",
    "USER_GROUPS",
    "USER_KEYS",
    "WATCHED_STATES",
];

/// What of `apply` may use them.
const CLUSTER_HALF: [&str; 4] = ["cluster", "cluster.rs", "level_checks.rs", "mod.rs"];

/// `apply` has no clock and draws no randomness, and its namespace half reads no cluster table.
/// Method: look for the words in its sources.
#[test]
fn apply_is_pure_and_its_halves_are_apart() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/apply");
    let mut files = vec![folder.join("../id_counters.rs")];
    add_files(&folder, &mut files);
    let mut of_namespace = 0;
    for path in files {
        let text = fs::read_to_string(&path).unwrap();
        let code = text
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"));
        let code = code.collect::<Vec<_>>().join("\n");
        let mut paths = code.split(|c: char| !c.is_alphanumeric() && c != ':' && c != '_');
        let impure =
            |found: &str| found != "operand" && IMPURE.iter().any(|word| found.contains(word));
        assert_eq!(paths.find(|found| impure(found)), None, "{path:?}");
        let part = path.strip_prefix(&folder).unwrap();
        if !CLUSTER_HALF.iter().any(|cluster| part.starts_with(cluster)) {
            of_namespace += 1;
            let mut names = code.split(|c: char| !c.is_alphanumeric() && c != '_');
            let table = names.find(|name| CLUSTER_TABLES.contains(name));
            assert_eq!(table, None, "{path:?}");
        }
    }
    assert!(of_namespace > 10, "the sources have moved: {of_namespace}");
}

fn add_files(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            add_files(&path, files);
        } else {
            files.push(path);
        }
    }
}
