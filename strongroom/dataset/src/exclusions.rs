//! The names that `--exclude` leaves out.

use super::composed;
use glob::{MatchOptions, Pattern};

#[derive(Clone, Default, clap::Args)]
pub(super) struct Exclusions {
    /// Leave out the files and folders with this name or path, such as lost+found or '*.tmp'; they are still named. Can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub(super) exclude: Vec<Pattern>,
}

impl Exclusions {
    /// Whether a pattern matches this path, a folder above it, or the name of one of them.
    pub(super) fn has(&self, path: &str) -> bool {
        let options = MatchOptions {
            require_literal_separator: true,
            ..MatchOptions::new()
        };
        self.exclude.iter().any(|pattern| {
            let path = format!("/{}", composed(path));
            let folders = path.match_indices('/').map(|(end, _)| &path[..end]);
            let mut names = folders.chain([&*path]).chain(path.split('/'));
            names.any(|name| name == pattern.as_str() || pattern.matches_with(name, options))
        })
    }
}

/// A path counts from the top of the source.
pub(super) fn pattern(text: &str) -> Result<Pattern, String> {
    let text = match text.trim_end_matches('/') {
        "" => return Err("it names nothing".to_owned()),
        path if path.contains('/') => {
            format!("/{}", path.trim_start_matches("./").trim_start_matches('/'))
        }
        name => name.to_owned(),
    };
    Pattern::new(&composed(&text)).map_err(|error| error.to_string())
}
