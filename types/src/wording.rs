//! Counts and lists in messages for people.

/// `1 disk`, `2 disks`.
pub fn plural(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}
