//! Sets of packs, as people name them.

use crate::group::Group;
use std::ops::Range;

/// Numbers of packs, as `--packs` takes them: `0-3,7,12-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packs(Vec<Range<u64>>);

impl Packs {
    /// This pack and all after it.
    pub fn beginning_with(first: u64) -> Self {
        Self(std::iter::once(first..u64::MAX).collect())
    }

    /// Those that no group has. No pack follows the last group.
    #[must_use]
    pub fn without<'g>(mut self, groups: impl IntoIterator<Item = &'g Group>) -> Self {
        for group in groups {
            self.remove(
                group.packs.start..if group.is_last {
                    u64::MAX
                } else {
                    group.packs.end
                },
            );
        }
        self
    }

    pub fn remove(&mut self, gone: Range<u64>) {
        let parts = self.0.iter().flat_map(|it| {
            [
                it.start..it.end.min(gone.start),
                it.start.max(gone.end)..it.end,
            ]
        });
        self.0 = parts.filter(|part| !part.is_empty()).collect();
    }

    pub fn first(&self) -> Option<u64> {
        self.0.iter().map(|range| range.start).min()
    }

    pub fn contains(&self, pack: u64) -> bool {
        self.0.iter().any(|range| range.contains(&pack))
    }
}

impl std::str::FromStr for Packs {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            let end = match last.trim() {
                "" => u64::MAX,
                last => last.parse::<u64>().ok()?.checked_add(1)?,
            };
            Some(first.trim().parse().ok()?..end).filter(|range| !range.is_empty())
        };
        text.split(',')
            .map(range)
            .collect::<Option<_>>()
            .map(Self)
            .ok_or("write numbers of packs as 0-3,7,12-")
    }
}

impl std::fmt::Display for Packs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = |range: &Range<u64>| match (range.start, range.end) {
            (first, u64::MAX) => format!("{first}-"),
            (first, end) if end == first + 1 => first.to_string(),
            (first, end) => format!("{first}-{}", end - 1),
        };
        f.write_str(&self.0.iter().map(text).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_packs_are_written_as_the_export_takes_them() {
        let mut packs = Packs::beginning_with(0);
        packs.remove(4..7);
        packs.remove(8..12);
        assert_eq!(packs.to_string(), "0-3,7,12-");
        assert_eq!("0-3, 7,12-".parse(), Ok(packs));
        for wrong in ["", "-3", "4-2", "a", "1,,2"] {
            assert!(wrong.parse::<Packs>().is_err(), "{wrong}");
        }
    }
}
