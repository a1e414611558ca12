//! Checks that imports between the parts of a crate run one way. A part is a top-level module.
//!
//! Cargo refuses a cycle between crates, but nothing refuses one between modules. This check reads the sources, so it
//! compiles no other crate. A part imports another if it names it through `crate::` or `super::`, or uses a name that the
//! crate's root imports from it. Code under `#[cfg(test)]` may import anything.
//!
//! The root itself is no part. The check sees only paths, so it misses calls of methods and macros.

mod imports;
#[cfg(test)]
mod tests;
mod tokens;

use imports::Imports;
use std::collections::{BTreeSet, VecDeque};
use std::path::Path;

/// Describes the shortest cycle through each part, with the importing files. `root` is a `lib.rs` or a `main.rs`, and
/// `read` returns the text of a file that exists.
///
/// # Panics
/// If the file of a module is missing, or if a `*` hides which names pass through the root.
pub fn cycles(root: &Path, read: &dyn Fn(&Path) -> Option<String>) -> Vec<String> {
    let imports = imports::between_parts(root, read);
    let mut seen = BTreeSet::new();
    imports
        .keys()
        .filter_map(|part| shortest_cycle(&imports, part))
        .filter(|cycle| seen.insert(BTreeSet::from_iter(cycle.clone())))
        .map(|cycle| describe(&imports, &cycle))
        .collect()
}

/// The cycle begins and ends with `start`.
fn shortest_cycle<'a>(imports: &'a Imports, start: &'a str) -> Option<Vec<&'a str>> {
    let mut reached = BTreeSet::new();
    let mut routes = VecDeque::from([vec![start]]);
    while let Some(route) = routes.pop_front() {
        for (next, _) in imports.get(*route.last()?).into_iter().flatten() {
            let longer = [&route[..], &[next.as_str()]].concat();
            if next == start {
                return Some(longer);
            }
            if reached.insert(next) {
                routes.push_back(longer);
            }
        }
    }
    None
}

fn describe(imports: &Imports, cycle: &[&str]) -> String {
    let mut lines = vec![cycle.join(" -> ")];
    for step in cycle.windows(2) {
        let (from, to) = (step[0], step[1]);
        let files = imports[from][to].iter().map(|it| it.display().to_string());
        let files = Vec::from_iter(files).join(", ");
        lines.push(format!("  {from} imports {to} in {files}"));
    }
    lines.join("\n")
}
