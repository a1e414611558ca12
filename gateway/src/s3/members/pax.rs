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
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let mut records = Self::default();
        for record in pairs(bytes) {
            let (key, value) = record?;
            let value = Some(value).filter(|value| !value.is_empty());
            let name = || value.map(|value| until_nul(value).to_vec());
            match (key, value) {
                (b"path", _) => records.path = name(),
                (b"linkpath", _) => records.link = name(),
                (b"GNU.sparse.name", _) => records.sparse_name = name(),
                (b"size", Some(size)) => records.size = Some(number(size)?),
                _ => {}
            }
            records.is_sparse |= key.starts_with(b"GNU.sparse.");
        }
        Some(records)
    }
}

/// The key and the value of each record. `None`, as the last item: the header is damaged.
pub(crate) fn pairs(mut bytes: &[u8]) -> impl Iterator<Item = Option<(&[u8], &[u8])>> {
    std::iter::from_fn(move || {
        let all = std::mem::take(&mut bytes);
        all.first().filter(|byte| **byte != 0)?;
        let mut next = || {
            let (digits, _) = split_once(all, b' ')?;
            let (record, rest) = all.split_at_checked(usize::try_from(number(digits)?).ok()?)?;
            let (key, value) = split_once(record.get(digits.len() + 1..)?, b'=')?;
            let value = value.strip_suffix(b"\n")?;
            bytes = rest;
            Some((key, value))
        };
        Some(next())
    })
}

/// A name ends at the first NUL.
pub(crate) fn until_nul(bytes: &[u8]) -> &[u8] {
    split_once(bytes, 0).map_or(bytes, |(name, _)| name)
}

fn split_once(bytes: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let at = bytes.iter().position(|byte| *byte == separator)?;
    Some((&bytes[..at], &bytes[at + 1..]))
}

fn number(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.parse().ok()
}
