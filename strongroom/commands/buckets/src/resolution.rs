//! Fetches what a takedown comes to, and shows it. The terminal and both consoles use the same words.

use anyhow::{Context, Result, bail};
use cli::output::csv_text::csv_line;
use cli::output::display::{date, size, table};
use client::RemoteMetadata;
use messages::Destructions;
use messages::destruction::DestructionTarget;
use messages::resolution::{
    Fate, ListLine, NamedBucket, Names, Purpose, ResolveStep, Resolved, ResolvedName,
    ResolvedOutcome, ResolvedPage,
};
use messages::takedown::{ListEntry, pages};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::wording::{plural, printable};

const HEADINGS: [&str; 7] = [
    "",
    "LINE",
    "OBJECT VERSION",
    "WRITTEN",
    "BYTES",
    "IN",
    "NAME",
];

#[derive(Default)]
pub struct Resolution {
    pub names: Vec<ResolvedName>,
    /// For operators.
    pub(crate) entries: Vec<ListEntry>,
    /// For a steward.
    pub lines: Vec<ListLine>,
    pub outcome: ResolvedOutcome,
}

impl Resolution {
    /// `call` takes a step to the leader.
    pub async fn fetch<F: Future<Output = Result<ResolvedPage>>>(
        purpose: Purpose,
        lines: &[ListLine],
        call: impl Fn(ResolveStep) -> F,
    ) -> Result<Self> {
        let (search, mut first) = (call(ResolveStep::Begin(purpose)).await?.search, 0);
        for page in pages(lines) {
            let lines = page.to_vec();
            call(ResolveStep::Add {
                search,
                first,
                lines,
            })
            .await?;
            first += u32::try_from(page.len())?;
        }
        let (mut all, mut first) = (Self::default(), 0);
        loop {
            let page = call(ResolveStep::Read { search, first }).await?;
            first += u32::try_from(page.items.len())?;
            for item in page.items {
                match item {
                    Resolved::Name(it) => all.names.push(it),
                    Resolved::Entry(it) => all.entries.push(it),
                    Resolved::Line(it) => all.lines.push(it),
                }
            }
            if let Some(outcome) = page.outcome {
                return Ok(Self { outcome, ..all });
            }
        }
    }

    /// In all buckets.
    pub(crate) async fn of(
        servers: &RemoteMetadata,
        purpose: Purpose,
        lines: &[ListLine],
    ) -> Result<Self> {
        let call = |step| async move { Ok(servers.resolve_takedown(step).await?) };
        let fetched = Self::fetch(purpose, lines, call).await;
        fetched.context("searching for the records and their copies")
    }

    /// Fails if operators cannot approve it.
    pub fn check(&self) -> Result<()> {
        match &self.outcome.refusal {
            Some(why) => bail!("{why}"),
            None => Ok(()),
        }
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = &DestructionTarget> {
        self.entries.iter().filter_map(|entry| match entry {
            ListEntry::Record(record) => Some(record),
            ListEntry::Sum(_) => None,
        })
    }

    /// Some of the names as records, each with its object versions. A bucket stands for a copy whose key is not known.
    pub(crate) fn targets(
        &self,
        is_wanted: impl Fn(&ResolvedName) -> bool,
    ) -> Vec<DestructionTarget> {
        let mut by_name = BTreeMap::<_, BTreeSet<_>>::new();
        for it in self.names.iter().filter(|it| is_wanted(it)) {
            if let Some(bucket) = it.id.zip(it.bucket.clone()) {
                let versions = by_name.entry((bucket, it.key.clone(), it.member.clone()));
                versions.or_default().extend(it.versions.iter().copied());
            }
        }
        let all = by_name
            .into_iter()
            .map(|(((id, name), key, member), versions)| match key {
                Some(key) => DestructionTarget::Record {
                    bucket: id,
                    name,
                    key,
                    member,
                    versions: versions.into_iter().collect(),
                },
                None => DestructionTarget::Bucket { id, name },
            });
        all.collect()
    }

    /// Every name, and then the totals.
    pub(crate) fn to_text(&self) -> String {
        let mut rows = vec![HEADINGS.map(str::to_owned).to_vec()];
        rows.extend(self.names.iter().map(|it| cells(it).to_vec()));
        if self.names.iter().all(|it| it.line == 0) {
            for row in &mut rows {
                row.remove(1);
            }
        }
        let totals = self.totals().into_iter();
        let totals = totals.map(|(fate, count)| vec![words(fate).to_owned(), count.to_string()]);
        let mut lines = vec![table(&rows), String::new(), table(&Vec::from_iter(totals))];
        lines.extend(self.remarks());
        if let related @ 1.. = self.count(Fate::is_related) {
            lines.push(format!(
                "--with-related also erases sources, equal objects and similar names: {related}"
            ));
        }
        lines.join("\n")
    }

    /// The fields that every JSON answer about it has.
    pub fn to_json(&self) -> Value {
        json!({
            "names": self.names,
            "totals": self.totals(),
            "not_checked": self.outcome.not_checked,
            "is_cut_short": self.outcome.is_cut_short,
        })
    }

    /// For a page of a console, with the complete file.
    pub fn to_page(&self) -> Value {
        let row = |it: &ResolvedName| {
            let [result, _, version, _, _, places, name] = cells(it);
            let level = match it.fate {
                fate if fate.goes() => "busy",
                Fate::ErasedBefore | Fate::Deleted => "good",
                Fate::OtherContent
                | Fate::OtherCopy
                | Fate::Derived
                | Fate::Elsewhere
                | Fate::NotFound => "warn",
                _ => "bad",
            };
            json!({ "line": it.line, "result": result, "level": level, "name": name, "version": version, "places": places })
        };
        let mut csv = csv_line([
            "result",
            "line",
            "object version",
            "written",
            "bytes",
            "in",
            "name",
        ]) + "\r\n";
        for it in &self.names {
            csv += &(csv_line(cells(it).iter().map(String::as_str)) + "\r\n");
        }
        json!({
            "rows": Vec::from_iter(self.names.iter().map(row)),
            "remarks": self.remarks(),
            "related": self.count(Fate::is_related),
            "has_members": self.has_members(),
            "refusal": self.outcome.refusal,
            "csv": csv,
        })
    }

    fn totals(&self) -> BTreeMap<Fate, u64> {
        let fates = BTreeSet::from_iter(self.names.iter().map(|it| it.fate));
        fates
            .into_iter()
            .map(|fate| (fate, self.count(|it| it == fate)))
            .collect()
    }

    /// A name counts once, however many object versions it has.
    fn count(&self, is_wanted: impl Fn(Fate) -> bool) -> u64 {
        let wanted = self
            .names
            .iter()
            .enumerate()
            .filter(|(_, it)| is_wanted(it.fate));
        let names =
            wanted.map(|(at, it)| (it.id, &it.bucket, it.key.as_ref().ok_or(at), &it.member));
        BTreeSet::from_iter(names).len() as u64
    }

    fn has_members(&self) -> bool {
        self.names
            .iter()
            .any(|it| it.member.is_some() && it.fate.goes())
    }

    fn remarks(&self) -> Vec<String> {
        let mut all = vec![format!(
            "In all, {} erased for good, and {}.",
            plural(self.count(Fate::goes), "name is", "names are"),
            plural(self.count(Fate::stays), "stays", "stay")
        )];
        if self.has_members() {
            all.push(
                "A member goes if its shard has it. Only the erasure looks inside.".to_owned(),
            );
        }
        if let count @ 1.. = self.count(|it| it == Fate::SameLength) {
            all.push(format!(
                "NOT CHECKED, since no checksum tells them from a record of the same length: {}. Compare the bytes, and list those that are records.",
                plural(count, "name", "names")
            ));
        }
        if let count @ 1.. = self.count(|it| it == Fate::Derived) {
            all.push(format!(
                "{} made from versions with these records, and may have them in another form.",
                plural(count, "version was", "versions were")
            ));
        }
        if let count @ 1.. = self.outcome.not_checked {
            let versions = plural(count, "object version", "object versions");
            all.push(format!(
                "NOT CHECKED, since the sum is not known: {versions}."
            ));
        }
        if self.outcome.is_cut_short {
            all.push(
                "NOT COMPLETE: there are more names than can be shown. Split the list up."
                    .to_owned(),
            );
        }
        all
    }
}

/// The line that names a record.
pub(crate) fn line_of(target: &DestructionTarget) -> Option<ListLine> {
    let DestructionTarget::Record {
        bucket,
        name,
        key,
        member,
        versions,
    } = target.clone()
    else {
        return None;
    };
    let bucket = NamedBucket {
        name,
        id: Some(bucket),
        label: None,
    };
    let names = Names::Key {
        bucket,
        key,
        member,
        versions,
    };
    Some(ListLine { number: 0, names })
}

/// What becomes of a name.
pub(crate) fn words(fate: Fate) -> &'static str {
    match fate {
        Fate::Listed => "goes",
        Fate::InFolder => "goes: in the folder",
        Fate::HasSum => "goes: has the sum",
        Fate::Added => "goes: added",
        Fate::Copy => "goes: copy",
        Fate::Locked => "STAYS: locked",
        Fate::Outstanding => "STAYS",
        Fate::Source => "STAYS: source",
        Fate::Equal => "STAYS: same bytes",
        Fate::Similar => "STAYS: similar name",
        Fate::SameLength => "STAYS: may have the same bytes",
        Fate::OtherContent => "stays: other content",
        Fate::OtherCopy => "stays: copy of other content",
        Fate::Guessed => "stays: other shard, perhaps a copy",
        Fate::OtherSum => "STAYS: other or no known sum",
        Fate::Derived => "derived, not erased",
        Fate::Deleted => "deleted: its copies go",
        Fate::ErasedBefore => "erased before",
        Fate::Elsewhere => "NOT FOUND: other sites are asked",
        Fate::NotFound => "NOT FOUND",
    }
}

/// `corpus/1.tar, member a.jpg`.
pub(crate) fn name_text(it: &ResolvedName) -> String {
    let bucket = it.bucket.as_ref().map(ToString::to_string);
    if it.fate == Fate::Derived {
        return bucket.unwrap_or_else(|| "a version in a bucket of somebody else".to_owned());
    }
    let mut text = match (&it.sum, &it.key) {
        (Some(sum), _) => format!(
            "sum {sum} in {}",
            bucket.as_deref().unwrap_or("all buckets")
        ),
        (None, Some(key)) => format!("{}/{}", bucket.unwrap_or_default(), printable(key.as_str())),
        (None, None) => format!(
            "an object in {}",
            bucket.as_deref().unwrap_or("a deleted bucket")
        ),
    };
    if let Some(member) = &it.member {
        text += &format!(", member {}", printable(member));
    }
    text
}

fn cells(it: &ResolvedName) -> [String; HEADINGS.len()] {
    let (mut written, mut bytes, mut places) = (String::new(), String::new(), Vec::new());
    if let Some(stored) = &it.stored {
        (written, bytes) = (date(stored.modified), size(stored.length));
        if stored.is_in_bucket {
            places.push("the bucket".to_owned());
        }
        places.extend(
            stored
                .datasets
                .iter()
                .map(|(first, last)| match first == last {
                    true => format!("v{first}"),
                    false => format!("v{first} to v{last}"),
                }),
        );
        if places.is_empty() {
            places.push("earlier states".to_owned());
        }
        places.extend(
            stored
                .locked_until
                .map(|it| format!("locked until {}", date(it))),
        );
    }
    let line = Some(it.line).filter(|it| *it > 0);
    [
        words(it.fate).to_owned(),
        String::from_iter(line.map(|it| it.to_string())),
        String::from_iter(it.versions.iter().map(ToString::to_string)),
        written,
        bytes,
        places.join(", "),
        name_text(it),
    ]
}
