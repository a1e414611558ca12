//! Tells by its name whether a file of a delivery is a list of checksums. Capitals make no difference.

use super::algorithm::ALGORITHMS;
use super::lines::Dialect;

/// A signature is made after its list, so the list cannot have it.
const SIGNATURES: [&str; 5] = [".asc", ".gpg", ".sig", ".sign", ".minisig"];
/// Some have checksums as long as those of SHA-2, so every file would seem to be damaged.
const OTHER_ALGORITHMS: [&str; 11] = [
    "b2", "b3", "blake2", "blake2b", "blake3", "sha3", "sm3", "crc32", "xxh64", "xxh128", "sfv",
];
/// A file with such a name may also be data.
const VAGUE_WORDS: [&str; 3] = ["sums", "hashes", "hashdeep"];

/// What the name of a list says about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListName {
    /// It says nothing but "checksums": `SHA256SUMS`, `md5sum.txt`, `checksums.sha256`.
    General,
    /// `train.md5`, `0001.tar.sha256`, `checksums.csv`.
    Specific,
    /// `manifest-md5.txt`, as in a bag.
    Manifest,
    /// `B2SUMS`.
    OtherAlgorithm,
}

impl ListName {
    /// `None`: it is no list.
    pub(super) fn of(path: &str) -> Option<Self> {
        let name = path.rsplit('/').next()?.to_lowercase();
        // macOS keeps the attributes of a file under such a name.
        if name.starts_with("._") {
            return None;
        }
        let name = name.replace("sha-", "sha");
        let (stem, extension) = match name.rsplit_once('.') {
            Some((stem, extension @ ("txt" | "csv" | "tsv"))) => (stem, Some(extension)),
            _ => (name.as_str(), None),
        };
        let words = stem.split(|c: char| !c.is_alphanumeric());
        let words: Vec<&str> = words.filter(|it| !it.is_empty()).collect();
        let (first, last) = (*words.first()?, *words.last()?);
        let tells = |word| is_plain(word) || is_other(word) || VAGUE_WORDS.contains(&word);
        // Not `sha256-9f86…`, which is named by its content, nor `checksums.py`.
        let may_lead = extension.is_some() || (first.ends_with("sums") && !stem.contains('.'));
        if !(tells(last) || (may_lead && tells(first))) {
            return None;
        }
        let is_table = matches!(extension, Some("csv" | "tsv"));
        Some(match words[..] {
            _ if words.iter().any(|it| is_other(it)) => Self::OtherAlgorithm,
            ["manifest" | "tagmanifest", _] if extension == Some("txt") => Self::Manifest,
            [_] if is_plain(first) && !is_table => Self::General,
            ["checksum" | "checksums", other] | [other, "checksum" | "checksums" | "sums"]
                if is_plain(other) && !is_table =>
            {
                Self::General
            }
            _ => Self::Specific,
        })
    }

    pub(super) fn dialect(self) -> Dialect {
        match self {
            Self::Manifest => Dialect::Bag,
            _ => Dialect::Plain,
        }
    }
}

pub(super) fn is_list_or_signature(path: &str) -> bool {
    let signed = SIGNATURES.iter().find_map(|it| path.strip_suffix(it));
    ListName::of(signed.unwrap_or(path)).is_some()
}

/// The file or folder that a list is named after: `a.tar` for `d/a.tar.sha256`.
pub(super) fn companion(path: &str) -> Option<&str> {
    let name = path.rsplit('/').next()?;
    let (companion, _) = name.strip_suffix(".txt").unwrap_or(name).rsplit_once('.')?;
    Some(companion)
}

fn is_plain(word: &str) -> bool {
    let (stem, had_sums) = without_sums(word);
    // NCBI calls its lists `md5checksums.txt`.
    let algorithm = stem.strip_suffix("check").unwrap_or(stem);
    (had_sums && matches!(stem, "check" | "sha")) || ALGORITHMS.iter().any(|it| it.1 == algorithm)
}

fn is_other(word: &str) -> bool {
    let (algorithm, had_sums) = without_sums(word);
    // A chapter or a batch may be called `b2`.
    OTHER_ALGORITHMS.contains(&algorithm) && (had_sums || algorithm.len() > 2)
}

/// The word without `sum` or `sums` at its end, and whether it had one.
fn without_sums(word: &str) -> (&str, bool) {
    let stem = word.strip_suffix("sums").or(word.strip_suffix("sum"));
    (stem.unwrap_or(word), stem.is_some())
}

#[cfg(test)]
mod tests {
    use super::ListName::{General, Manifest, OtherAlgorithm, Specific};
    use super::*;

    #[test]
    fn lists_are_known_by_their_names() {
        let general = "SHA256SUMS d/sha256sums.txt Md5Sum.TXT SHA-256.txt CHECKSUMS checksums.sha512 md5_checksums.txt md5checksums.txt SHASUMS";
        let specific = "a.tar.sha256 train.MD5 train_md5sums.txt SHA256SUMS-train md5_train.txt checksums.csv hashes.txt MD5SUMS.sha256";
        let none = "a.txt md5/0001 sha256-9f86 checksums.py SHA256SUMS.asc ._MD5SUMS md5sums/ b2.txt check.txt sum.txt .txt";
        for (names, kind) in [
            (general, Some(General)),
            (specific, Some(Specific)),
            ("b/manifest-md5.txt tagmanifest-sha1.txt", Some(Manifest)),
            ("B2SUMS a.sfv blake3-checksums.txt", Some(OtherAlgorithm)),
            (none, None),
        ] {
            for name in names.split(' ') {
                assert_eq!(ListName::of(name), kind, "{name}");
            }
        }
    }
}
