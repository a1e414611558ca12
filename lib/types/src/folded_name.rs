//! Names of files without the differences between machines: separators, capitals, normal forms and padding.

use crate::spelling::composed;

pub const SEPARATORS: [char; 2] = ['/', '\\'];

/// A name without what lists write differently.
pub fn fold(name: &str) -> String {
    let parts = unpadded(name)
        .split(SEPARATORS)
        .filter(|part| !matches!(*part, "" | "."));
    let parts: Vec<String> = parts.map(|part| composed(&part.to_lowercase())).collect();
    parts.join("/")
}

/// A name without the spaces that an editor or a table has left at the end of its line.
pub fn unpadded(name: &str) -> &str {
    name.trim_end_matches([' ', '\t'])
}
