//! Folders of this machine, and their import. An import keeps no state, so it goes on when it is begun again.

use super::s3;
use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use dataset::{FolderImport, ImportEntry};
use host::capture::{Output, captured};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use types::BucketName;

/// Of entries of a folder, and of findings.
const MAX_SHOWN: usize = 1000;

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
    findings: Vec<Value>,
    finding_count: u64,
    notes: Vec<String>,
    summary: Value,
    failure: Option<String>,
}

/// An empty path is the folder in which the console was started.
pub(super) fn folder(path: &str) -> Result<Value> {
    let mut path = Path::new(".")
        .join(with_home(path))
        .canonicalize()
        .context("opening the folder")?;
    if !path.is_dir() {
        path.pop();
    }
    let mut entries = Vec::new();
    for entry in path
        .read_dir()
        .context("opening the folder")?
        .take(MAX_SHOWN)
    {
        let entry = entry?;
        entries.push((
            !entry.path().is_dir(),
            entry.file_name().to_string_lossy().into_owned(),
        ));
    }
    entries.sort();
    Ok(
        json!({ "path": path.to_string_lossy(), "is_cut": entries.len() == MAX_SHOWN, "entries": entries }),
    )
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

impl LastImport {
    pub(super) fn state(&self) -> Value {
        json!(*self.0.lock())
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
            let each = |entry: ImportEntry| {
                shared.0.lock().add(entry);
                anyhow::Ok(())
            };
            let done = captured(
                move |output| watched.0.lock().note(output),
                || delivery.into_import().run(s3()?, &each),
            );
            let mut state = shared.0.lock();
            (state.is_running, state.failure) = (false, done.err().map(|it| format!("{it:#}")));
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
    fn add(&mut self, entry: ImportEntry) {
        match entry {
            ImportEntry::Finding(finding) => {
                self.finding_count += 1;
                self.findings.push(finding);
                self.findings.truncate(MAX_SHOWN);
            }
            ImportEntry::Summary(summary) => self.summary = summary,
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
