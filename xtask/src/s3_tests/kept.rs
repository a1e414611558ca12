//! Kept results of ceph/s3-tests: `docs/reference/s3-compatibility/s3-tests.json`, and their part of the page.
//!
//! Figures and names of failing tests come from the last run over each scheme. The reasons (`why`) are written by hand
//! into the file; an update keeps them.

use super::Scheme;
use super::results::Test;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

/// The folder of the kept results.
pub(crate) const KEPT: &str = "docs/reference/s3-compatibility";

#[derive(Serialize, Deserialize)]
pub(crate) struct Kept {
    /// The commit of ceph/s3-tests.
    suite: String,
    areas: Vec<Area>,
}

/// Tests of one kind.
#[derive(Serialize, Deserialize)]
struct Area {
    name: String,
    tests: usize,
    /// Passed tests over http.
    http: usize,
    /// Passed tests over https.
    https: usize,
    /// Why some tests fail, in a few words.
    #[serde(default)]
    why: String,
    /// Passed tests of SeaweedFS 4.48, if known for this area.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    seaweedfs: Option<String>,
    #[serde(default)]
    failing: Failing,
}

/// Failing tests with their reasons. An empty reason means that the area's `why` says enough.
type Reasons = BTreeMap<String, String>;

#[derive(Default, Serialize, Deserialize)]
struct Failing {
    /// Over http and https.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    both: Reasons,
    /// Only over http.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    http: Reasons,
    /// Only over https.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    https: Reasons,
}

impl Kept {
    pub(crate) fn read(root: &Path) -> Result<Self> {
        let path = path(root);
        let bytes = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
        serde_json::from_slice(&bytes).with_context(|| format!("reading {}", path.display()))
    }

    pub(super) fn write(&self, root: &Path) -> Result<()> {
        let mut bytes = Vec::new();
        let format = serde_json::ser::PrettyFormatter::with_indent(b" ");
        self.serialize(&mut serde_json::Serializer::with_formatter(
            &mut bytes, format,
        ))?;
        bytes.push(b'\n');
        let path = path(root);
        fs::write(&path, bytes).with_context(|| format!("writing {}", path.display()))
    }

    /// Replaces the results of one scheme.
    pub(super) fn update(&mut self, commit: String, scheme: Scheme, tests: &[Test]) {
        self.suite = commit;
        for area in &mut self.areas {
            let tests = tests.iter().filter(|test| test.area == area.name);
            let (passed, failed): (Vec<_>, Vec<_>) = tests.partition(|test| test.passed);
            area.tests = passed.len() + failed.len();
            match scheme {
                Scheme::Http => area.http = passed.len(),
                Scheme::Https => area.https = passed.len(),
            }
            let names = failed.into_iter().map(|test| test.name.clone());
            area.failing.replace(scheme, &names.collect());
        }
    }

    /// Appends the part of the page.
    pub(crate) fn describe(&self, out: &mut String) -> Result<()> {
        let sum = |of: fn(&Area) -> usize| self.areas.iter().map(of).sum::<usize>();
        let all = sum(|area| area.tests);
        writeln!(
            out,
            "\n## ceph/s3-tests\n\nCommit {}, the {all} tests of its core (without what fails on AWS, vendor extensions, \
             cloud tiering and signature version 2), unchanged.\n\
             Strongroom passes **{} over http and {} over https**; SeaweedFS 4.48 passes 352.\n",
            self.suite,
            sum(|area| area.http),
            sum(|area| area.https),
        )?;
        writeln!(
            out,
            "| area | tests | http | https | SeaweedFS 4.48 | what fails |\n|---|---|---|---|---|---|"
        )?;
        for area in &self.areas {
            let peer = area.seaweedfs.as_deref().unwrap_or("");
            writeln!(
                out,
                "| {} | {} | {} | {} | {peer} | {} |",
                area.name, area.tests, area.http, area.https, area.why
            )?;
        }
        writeln!(
            out,
            "\nFailing tests by name, without `test_`. Where no reason follows, the table has it.\n"
        )?;
        for area in &self.areas {
            let groups = area.failing.by_reason();
            if !groups.is_empty() {
                writeln!(out, "- **{}**: {}", area.name, groups.join("; "))?;
            }
        }
        Ok(())
    }
}

fn path(root: &Path) -> PathBuf {
    root.join(KEPT).join("s3-tests.json")
}

impl Failing {
    /// Replaces the failing tests of one scheme, and keeps the reasons.
    fn replace(&mut self, scheme: Scheme, now: &BTreeSet<String>) {
        let Self { both, http, https } = std::mem::take(self);
        let other = match scheme {
            Scheme::Http => &https,
            Scheme::Https => &http,
        };
        let other: BTreeSet<String> = both.keys().chain(other.keys()).cloned().collect();
        let known: Reasons = both.into_iter().chain(http).chain(https).collect();
        let explained = |name: &String| {
            let why = known.get(name).cloned().unwrap_or_default();
            (name.clone(), why)
        };
        self.both = now.intersection(&other).map(explained).collect();
        let only_now = now.difference(&other).map(explained).collect();
        let only_other = other.difference(now).map(explained).collect();
        (self.http, self.https) = match scheme {
            Scheme::Http => (only_now, only_other),
            Scheme::Https => (only_other, only_now),
        };
    }

    /// A text for each reason: the names, then the reason. Tests that differ only in parameters are counted.
    fn by_reason(&self) -> Vec<String> {
        let mut groups = BTreeMap::<&str, BTreeMap<String, usize>>::new();
        for (tests, scheme) in [
            (&self.both, ""),
            (&self.http, " (http)"),
            (&self.https, " (https)"),
        ] {
            for (name, why) in tests {
                let short = name.split('[').next().unwrap_or(name);
                let short = short.trim_start_matches("test_");
                let names = groups.entry(why).or_default();
                *names.entry(format!("`{short}`{scheme}")).or_default() += 1;
            }
        }
        let text = |(why, names): (&str, BTreeMap<String, usize>)| {
            let names = names.into_iter().map(|(name, count)| match count {
                1 => name,
                _ => format!("{count} × {name}"),
            });
            let names = names.collect::<Vec<_>>().join(", ");
            match why {
                "" => names,
                _ => format!("{names}: {why}"),
            }
        };
        groups.into_iter().map(text).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::s3_tests::results;

    fn reasons(of: &[(&str, &str)]) -> Reasons {
        let owned = of.iter().map(|&(name, why)| (name.into(), why.into()));
        owned.collect()
    }

    /// A run over one scheme replaces only what is known about that scheme, and no reason that still applies.
    #[test]
    fn an_update_keeps_reasons_and_the_other_scheme() {
        let mut failing = Failing {
            both: reasons(&[("test_a", "needs a"), ("test_b", "needs b")]),
            http: reasons(&[("test_c", "needs c")]),
            https: reasons(&[("test_d", "needs d"), ("test_e", "")]),
        };
        let now = ["test_a", "test_d", "test_f"].map(str::to_owned);
        failing.replace(Scheme::Http, &now.into());
        let both = reasons(&[("test_a", "needs a"), ("test_d", "needs d")]);
        assert_eq!(failing.both, both);
        assert_eq!(failing.http, reasons(&[("test_f", "")]));
        let https = reasons(&[("test_b", "needs b"), ("test_e", "")]);
        assert_eq!(failing.https, https);
    }

    /// Names are grouped by reason, and parameters are only counted.
    #[test]
    fn failing_tests_are_described_briefly() {
        let failing = Failing {
            both: reasons(&[("test_a[1]", ""), ("test_a[2]", ""), ("test_b", "needs b")]),
            http: Reasons::new(),
            https: reasons(&[("test_c", "needs b")]),
        };
        let expected = ["2 × `a`", "`b`, `c` (https): needs b"];
        assert_eq!(failing.by_reason(), expected);
    }

    /// The kept areas are those of the sorting, so that an update leaves no test out.
    #[test]
    fn the_file_has_every_area_once() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
        let kept = Kept::read(root.expect("xtask lies in the workspace")).expect("it is kept");
        let mut names: Vec<&str> = kept.areas.iter().map(|area| area.name.as_str()).collect();
        let mut sorted: Vec<&str> = results::areas().collect();
        names.sort_unstable();
        sorted.sort_unstable();
        assert_eq!(names, sorted);
    }
}
