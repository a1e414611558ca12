//! The records of a pax header: `LENGTH KEY=VALUE`, each followed by a line feed.
//!
//! Only the length tells where a record ends, since a value may have any bytes. The `tar` crate splits at line feeds.

/// What a pax header says about the name and the data of a member. An empty value counts as none.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Records {
    pub(super) path: Option<Vec<u8>>,
    pub(super) link: Option<Vec<u8>>,
    pub(super) size: Option<u64>,
    /// The real name of a sparse file. Its other names are made up.
    pub(super) sparse_name: Option<Vec<u8>>,
    /// Its data is not the file as it was, because holes are missing.
    pub(super) is_sparse: bool,
}

impl Records {
    /// `None`: the header is damaged.
    pub(super) fn parse(mut bytes: &[u8]) -> Option<Self> {
        let mut records = Self::default();
        while bytes.first().is_some_and(|byte| *byte != 0) {
            let (digits, _) = split_once(bytes, b' ')?;
            let (record, rest) = bytes.split_at_checked(usize::try_from(number(digits)?).ok()?)?;
            let (key, value) = split_once(record.get(digits.len() + 1..)?, b'=')?;
            let value = Some(value.strip_suffix(b"\n")?).filter(|value| !value.is_empty());
            let name = || value.map(|value| until_nul(value).to_vec());
            match (key, value) {
                (b"path", _) => records.path = name(),
                (b"linkpath", _) => records.link = name(),
                (b"GNU.sparse.name", _) => records.sparse_name = name(),
                (b"size", Some(size)) => records.size = Some(number(size)?),
                _ => {}
            }
            records.is_sparse |= key.starts_with(b"GNU.sparse.");
            bytes = rest;
        }
        Some(records)
    }
}

/// A name ends at the first NUL.
pub(super) fn until_nul(bytes: &[u8]) -> &[u8] {
    split_once(bytes, 0).map_or(bytes, |(name, _)| name)
}

fn split_once(bytes: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let at = bytes.iter().position(|byte| *byte == separator)?;
    Some((&bytes[..at], &bytes[at + 1..]))
}

fn number(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.parse().ok()
}
