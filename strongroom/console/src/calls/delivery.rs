//! Folders of this machine, and their import. An import keeps no state, so it goes on when it is begun again.

use super::s3;
use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use cli::output::csv_text::csv_line;
use dataset::{FolderImport, ImportEntry};
use host::capture::{Output, captured};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use types::BucketName;

/// Of findings and notes. A page asks for them every second.
const MAX_SHOWN: usize = 1000;
/// They take about 200 MB.
const MAX_FINDINGS: usize = 1_000_000;
/// Of a folder. The page searches them.
const MAX_ENTRIES: usize = 100_000;

const DELETE_ADVICE: &str = "; see --delete";
/// What the command advises, and what somebody at the form does instead.
const ADVICE: [(&str, &str); 10] = [
    (DELETE_ADVICE, "; tick “Delete” to remove it"),
    (
        "see --follow-links and --skip-special",
        "add it to “Leave out”, or replace it with a copy of its target",
    ),
    ("see --skip-special", "add it to “Leave out”"),
    (
        "add --checksums or --exclude",
        "choose other checksums, or add it to “Leave out”",
    ),
    ("add --tag", "fill in “Version”"),
    ("add --create, which makes", "import again, to make"),
    (
        "leave out --tag, --card, --from, --checksums, --exclude, --keep-empty-folders, --leave-behind, --carry-over and --delete",
        "fill in only “Folder” and “Data set”",
    ),
    ("--exclude", "“Leave out”"),
    (
        "a new version has them with --keep-empty-folders",
        "only the command line keeps them, with --keep-empty-folders",
    ),
    (
        "--bring-back-erased copies it",
        "only the command line copies it, with --bring-back-erased",
    ),
];

/// Empty fields are left out.
#[derive(Deserialize, Serialize)]
pub(super) struct Delivery {
    folder: String,
    bucket: BucketName,
    checksums: String,
    tag: String,
    card: String,
    exclude: Vec<String>,
    delete: bool,
    /// The user has agreed to a new bucket.
    create: bool,
}

/// It belongs to the process, and so outlives a tab.
#[derive(Clone, Default)]
pub(super) struct LastImport(Arc<Mutex<ImportState>>);

#[derive(Default, Serialize)]
struct ImportState {
    delivery: Value,
    is_running: bool,
    progress: Option<(u64, u64)>,
    #[serde(skip)]
    findings: Vec<Finding>,
    finding_count: usize,
    notes: Vec<String>,
    summary: Value,
    failure: Option<String>,
}

#[derive(Deserialize)]
struct Finding {
    name: String,
    #[serde(rename = "finding")]
    kind: String,
    detail: String,
}

/// The first entries by name, folders before files. An empty path is the folder in which the console was started.
pub(super) fn folder(path: &str) -> Result<Value> {
    let mut path = Path::new(".")
        .join(with_home(path))
        .canonicalize()
        .context("opening the folder")?;
    if !path.is_dir() {
        path.pop();
    }
    let (mut entries, mut total) = (BTreeSet::new(), 0_u64);
    for entry in path.read_dir().context("opening the folder")? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let is_folder = kind.is_dir() || (kind.is_symlink() && entry.path().is_dir());
        entries.insert((!is_folder, entry.file_name().to_string_lossy().into_owned()));
        total += 1;
        if entries.len() > MAX_ENTRIES {
            entries.pop_last();
        }
    }
    Ok(json!({ "path": path.to_string_lossy(), "total": total, "entries": entries }))
}

/// Words for the label that a new bucket would get. `null`: the user sees a bucket of this name.
pub(super) fn new_label(bucket: &BucketName) -> Result<Value> {
    let location = Location {
        bucket: bucket.to_string(),
        prefix: String::new(),
    };
    let missing = location.missing_bucket(s3()?)?;
    Ok(json!(missing.map(|new| new.label_words())))
}

/// As a shell reads `~/`.
fn with_home(path: &str) -> String {
    let expanded = path.strip_prefix("~/").zip(std::env::home_dir());
    expanded.map_or_else(
        || path.to_owned(),
        |(rest, home)| format!("{}/{rest}", home.display()),
    )
}

fn for_the_form(text: &str) -> String {
    let mut text = text.to_owned();
    for (command, form) in ADVICE {
        text = text.replace(command, form);
    }
    text
}

impl LastImport {
    pub(super) fn state(&self) -> Value {
        let state = self.0.lock();
        let shown = state.findings.iter().take(MAX_SHOWN);
        let mut all = json!(*state);
        all["findings"] = shown
            .map(|it| json!({ "name": it.name, "finding": it.kind, "detail": state.why(it) }))
            .collect();
        all
    }

    /// For the supplier.
    pub(super) fn findings_csv(&self) -> String {
        let state = self.0.lock();
        let mut lines = vec![csv_line(["file", "finding", "why"])];
        for it in &state.findings {
            let (kind, why) = (it.kind.replace('_', " "), state.why(it));
            lines.push(csv_line([it.name.as_str(), kind.as_str(), why.as_str()]));
        }
        if state.finding_count > MAX_FINDINGS {
            let count = state.finding_count;
            lines.push(format!("These are the first of {count} findings."));
        }
        lines.join("\r\n") + "\r\n"
    }

    pub(super) fn begin(&self, delivery: Delivery) -> Result<Value> {
        ensure!(!delivery.folder.is_empty(), "choose a folder");
        let mut state = self.0.lock();
        ensure!(
            !state.is_running,
            "another import is running; wait for its end"
        );
        *state = ImportState {
            delivery: json!(delivery),
            is_running: true,
            ..ImportState::default()
        };
        let (shared, watched) = (self.clone(), self.clone());
        std::thread::spawn(move || {
            let each = |entry: ImportEntry| shared.0.lock().add(entry);
            let done = captured(
                move |output| watched.0.lock().note(output),
                || delivery.into_import().run(s3()?, &each),
            );
            let mut state = shared.0.lock();
            state.is_running = false;
            state.failure = done.err().map(|it| for_the_form(&format!("{it:#}")));
        });
        Ok(Value::Null)
    }
}

impl Delivery {
    fn into_import(self) -> FolderImport {
        let file = |path: &str| (!path.is_empty()).then(|| PathBuf::from(with_home(path)));
        let exclude = self.exclude.into_iter().filter(|it| !it.is_empty());
        FolderImport {
            folder: with_home(&self.folder).into(),
            bucket: self.bucket,
            checksums: file(&self.checksums),
            tag: Some(self.tag).filter(|it| !it.is_empty()),
            card: file(&self.card),
            exclude: exclude.collect(),
            delete: self.delete,
            create: self.create,
        }
    }
}

impl ImportState {
    fn add(&mut self, entry: ImportEntry) -> Result<()> {
        match entry {
            ImportEntry::Finding(finding) => {
                self.finding_count += 1;
                if self.findings.len() < MAX_FINDINGS {
                    self.findings.push(serde_json::from_value(finding)?);
                }
            }
            ImportEntry::Summary(mut summary) => {
                let left_behind = summary.get_mut("left_behind").and_then(Value::as_array_mut);
                for text in left_behind.into_iter().flatten() {
                    *text = json!(text.as_str().map(for_the_form));
                }
                self.summary = summary;
            }
        }
        Ok(())
    }

    fn why(&self, finding: &Finding) -> String {
        // A version that exists is only compared with the folder, so nothing can be deleted from it.
        match self.summary["dry_run"] == true {
            true => for_the_form(&finding.detail.replace(DELETE_ADVICE, "")),
            false => for_the_form(&finding.detail),
        }
    }

    fn note(&mut self, output: Output<'_>) {
        match output {
            Output::Progress { done, all } => self.progress = Some((done, all)),
            Output::Note(text) => self.notes.push(text.to_owned()),
        }
        self.notes.truncate(MAX_SHOWN);
    }
}
