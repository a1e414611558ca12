//! Folders of this machine, and their import. An import keeps no state, so it goes on when it is begun again.

use super::{in_process, s3};
use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use host::capture::Output;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::path::{self, Path};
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
        let words = delivery.words()?;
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
        let (running, ended) = (self.clone(), self.clone());
        let sink = move |output: Output<'_>| running.0.lock().note(output);
        std::thread::spawn(move || {
            let words = Vec::from_iter(words.iter().map(String::as_str));
            let done = in_process::run(dataset::run, &words, Box::new(sink));
            let mut state = ended.0.lock();
            (state.is_running, state.failure) = (false, done.err().map(|it| format!("{it:#}")));
        });
        Ok(Value::Null)
    }
}

impl Delivery {
    fn words(&self) -> Result<Vec<String>> {
        let mut words = vec!["import".to_owned(), "--json".to_owned()];
        let options = [
            ("checksums", &with_home(&self.checksums)),
            ("tag", &self.tag),
            ("card", &with_home(&self.card)),
        ];
        for (name, value) in options
            .into_iter()
            .chain(self.exclude.iter().map(|it| ("exclude", it)))
        {
            words.extend((!value.is_empty()).then(|| format!("--{name}={value}")));
        }
        words.extend(self.delete.then(|| "--delete".to_owned()));
        words.extend(self.create.then(|| "--create".to_owned()));
        // So it is neither an option nor a bucket.
        let folder = path::absolute(with_home(&self.folder)).context("choose a folder")?;
        words.extend([
            folder.to_string_lossy().into_owned(),
            format!("s3://{}", self.bucket),
        ]);
        Ok(words)
    }
}

impl ImportState {
    fn note(&mut self, output: Output<'_>) -> std::io::Result<()> {
        match output {
            Output::Progress { done, all } => self.progress = Some((done, all)),
            Output::Note(text) => self.notes.push(text.to_owned()),
            Output::Answer(line) => match serde_json::from_str::<Value>(line)? {
                finding if finding.get("finding").is_some() => {
                    self.finding_count += 1;
                    self.findings.push(finding);
                }
                summary => self.summary = summary,
            },
        }
        self.findings.truncate(MAX_SHOWN);
        self.notes.truncate(MAX_SHOWN);
        Ok(())
    }
}
