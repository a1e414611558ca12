//! Packs a data set of real text for `examples/training/` into token files: the sources of the crates that cargo has
//! downloaded. If there is too little text, packing fails.
//!
//! ```text
//! OUT/code/000000.tokens …    Rust           a token is a byte, and a zero ends each document
//! OUT/prose/000000.tokens …   Markdown
//! OUT/other/000000.tokens …   all other text
//! ```
//!
//! The same sources always give the same bytes: files are sorted by path.

use crate::run::{self, cargo};
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::env;
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

/// The smallest corpus that is worth a training run.
const LEAST_BYTES: u64 = 200_000_000;
const LEAST_FILES: u64 = 10_000;
/// A shard ends when it has reached this size.
const SHARD_BYTES: u64 = 32 << 20;
const END_OF_DOCUMENT: u8 = 0;

/// Size of the packed corpus.
pub(crate) struct Packed {
    pub(crate) documents: u64,
    pub(crate) bytes: u64,
    pub(crate) shards: u64,
}

/// Runs `cargo xtask corpus`.
pub(crate) fn command(out: Option<PathBuf>) -> Result<()> {
    let out = match out {
        Some(out) => out,
        None => folder(&Workspace::read()?),
    };
    pack(&out).map(drop)
}

/// The default folder of the corpus.
pub(crate) fn folder(workspace: &Workspace) -> PathBuf {
    workspace.target().join("corpus")
}

/// Packs the corpus into `out`, and replaces an earlier one.
pub(crate) fn pack(out: &Path) -> Result<Packed> {
    run::run(cargo("fetch").arg("--quiet"))?;
    let sources = sources()?;
    let making = out.with_extension("new");
    if making.exists() {
        fs::remove_dir_all(&making).with_context(|| format!("removing {}", making.display()))?;
    }
    fs::create_dir_all(&making).with_context(|| format!("making {}", making.display()))?;
    let packed = pack_files(&sources, &making)?;
    ensure!(
        packed.bytes >= LEAST_BYTES && packed.documents >= LEAST_FILES,
        "only {} files of text with {} bytes in {}; a corpus takes {LEAST_FILES} and {LEAST_BYTES}",
        packed.documents,
        packed.bytes,
        registry()?.display(),
    );
    if out.exists() {
        fs::remove_dir_all(out).with_context(|| format!("removing {}", out.display()))?;
    }
    fs::rename(&making, out).with_context(|| format!("moving the corpus to {}", out.display()))?;
    eprintln!(
        "{}: {} documents, {:.1} MB of text, {} shards",
        out.display(),
        packed.documents,
        packed.bytes as f64 / 1e6,
        packed.shards
    );
    Ok(packed)
}

/// All source files, sorted by their path in the registry.
fn sources() -> Result<BTreeMap<String, PathBuf>> {
    let registry = registry()?;
    let mut found = BTreeMap::new();
    for entry in walkdir::WalkDir::new(&registry).min_depth(3) {
        let entry = entry.with_context(|| format!("walking {}", registry.display()))?;
        if entry.file_type().is_file() {
            // The path without the folder of the registry: crate-version/path.
            let name: PathBuf = entry
                .path()
                .strip_prefix(&registry)?
                .components()
                .skip(1)
                .collect();
            found.insert(name.to_string_lossy().into_owned(), entry.into_path());
        }
    }
    Ok(found)
}

fn registry() -> Result<PathBuf> {
    let home = env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| env::home_dir().map(|home| home.join(".cargo")));
    Ok(home
        .context("neither CARGO_HOME nor HOME is set")?
        .join("registry/src"))
}

fn pack_files(sources: &BTreeMap<String, PathBuf>, out: &Path) -> Result<Packed> {
    let mut packed = Packed {
        documents: 0,
        bytes: 0,
        shards: 0,
    };
    let mut parts: BTreeMap<&str, Part> = BTreeMap::new();
    for (name, path) in sources {
        if packed.bytes >= LEAST_BYTES && packed.documents >= LEAST_FILES {
            break;
        }
        let bytes = fs::read(path).with_context(|| format!("reading {}", path.display()))?;
        if !is_text(&bytes) {
            continue;
        }
        let folder = match Path::new(name).extension().and_then(|it| it.to_str()) {
            Some("rs") => "code",
            Some("md") => "prose",
            _ => "other",
        };
        let part = parts.entry(folder).or_default();
        part.append(&out.join(folder), &bytes)?;
        packed.documents += 1;
        packed.bytes += bytes.len() as u64;
    }
    for part in parts.values_mut() {
        part.close()?;
        packed.shards += part.shards;
    }
    Ok(packed)
}

fn is_text(bytes: &[u8]) -> bool {
    !bytes.is_empty() && !bytes.contains(&END_OF_DOCUMENT) && std::str::from_utf8(bytes).is_ok()
}

/// The token files of one folder.
#[derive(Default)]
struct Part {
    shards: u64,
    open: Option<BufWriter<File>>,
    /// Of the open shard.
    length: u64,
}

impl Part {
    fn append(&mut self, folder: &Path, document: &[u8]) -> Result<()> {
        let file = match &mut self.open {
            Some(file) => file,
            None => {
                let path = folder.join(format!("{:06}.tokens", self.shards));
                let file = fs::create_dir_all(folder).and_then(|()| File::create(&path));
                let file = file.with_context(|| format!("making {}", path.display()))?;
                (self.shards, self.length) = (self.shards + 1, 0);
                self.open.insert(BufWriter::new(file))
            }
        };
        file.write_all(document)?;
        file.write_all(&[END_OF_DOCUMENT])?;
        self.length += document.len() as u64 + 1;
        if self.length >= SHARD_BYTES {
            self.close()?;
        }
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        Ok(self.open.take().map_or(Ok(()), |mut file| file.flush())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each text is a document, and nothing else is. The same sources give the same bytes.
    /// Method: pack a small registry twice.
    #[test]
    fn every_text_is_a_document() {
        let folder = strongroom_tests::place::scratch()
            .unwrap()
            .join(format!("corpus-{}", std::process::id()));
        let files = [
            ("a-1.0.0/src/lib.rs", b"fn a() {}\n".to_vec()),
            ("a-1.0.0/logo.png", vec![0x89, b'P', 0, 1]),
            ("b-1.0.0/empty", Vec::new()),
            ("b-1.0.0/README.md", "# Größe\n".repeat(200).into_bytes()),
        ];
        let mut sources = BTreeMap::new();
        fs::create_dir_all(&folder).unwrap();
        for (number, (name, bytes)) in files.iter().enumerate() {
            let path = folder.join(number.to_string());
            fs::write(&path, bytes).unwrap();
            sources.insert((*name).to_owned(), path);
        }
        let (first, second) = (folder.join("first"), folder.join("second"));
        for out in [&first, &second] {
            fs::create_dir_all(out).unwrap();
            let packed = pack_files(&sources, out).unwrap();
            assert_eq!((packed.documents, packed.shards), (2, 2));
            for (part, (_, text)) in [("code", &files[0]), ("prose", &files[3])] {
                let tokens = fs::read(out.join(part).join("000000.tokens")).unwrap();
                assert_eq!(tokens, [text.as_slice(), &[END_OF_DOCUMENT]].concat());
            }
        }
        fs::remove_dir_all(&folder).unwrap();
    }
}
