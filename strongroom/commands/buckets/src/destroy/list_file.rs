//! Reads the file of a takedown list, and writes the one that a steward hands on.

use super::list_text::{Line, Names, parse};
use super::targets::{BucketArg, ObjectArg};
use anyhow::{Context, Result, anyhow, bail, ensure};
use cli::output::csv_text::{csv_line, is_formula};
use host::text::TextError;
use messages::resolution::{self, ListLine, NamedBucket};
use std::io::Read;
use types::ObjectKey;

const MAX_FILE_BYTES: u64 = 64 << 20;
const HOW_TO_NAME: &str = "it is read as BUCKET/KEY; plain keys need --in BUCKET, and a table needs headings such as bucket, key, member or sha256";

/// `within` is the bucket of the lines that name none.
pub fn read(file: impl Read, within: Option<&NamedBucket>) -> Result<Vec<ListLine>> {
    let text = host::files::text_of(file, MAX_FILE_BYTES).map_err(|error| {
        match error.downcast::<TextError>() {
            Ok(error) => anyhow!(error.for_table()),
            Err(error) => error,
        }
    })?;
    // UTF-16 without its byte order mark looks like this.
    if let Some(before) = text.lines().position(|it| it.contains('\0')) {
        bail!(TextError::NotUtf8 { line: before + 1 }.for_table());
    }
    let lines = parse(&text)?.into_iter().map(|line| {
        let number = line.number;
        line.with_buckets(within)
            .with_context(|| format!("line {number}"))
    });
    lines.collect()
}

/// A bucket as `--in` takes it.
pub fn named_bucket(text: &str) -> Result<NamedBucket> {
    Ok(text.parse::<BucketArg>()?.into())
}

/// A file that is read as these lines, whatever `--in` says. Keys are written as URLs, so that none looks like a formula.
pub fn write(lines: &[ListLine]) -> Result<String> {
    let mut file = "bucket,bucket label,key,member,hash,object version\r\n".to_owned();
    let mut keys = Vec::new();
    for ListLine { number, names } in lines {
        let url = |bucket: &NamedBucket, key: &ObjectKey| {
            format!("s3://{}/{}", bucket.name, key.as_str())
        };
        let (bucket, key, member, sums, versions) = match names {
            resolution::Names::Key {
                bucket,
                key,
                member,
                versions,
            } => {
                keys.push(names);
                (
                    Some(bucket),
                    Some(url(bucket, key)),
                    member.clone(),
                    &[String::new()][..],
                    &versions[..],
                )
            }
            resolution::Names::Sums {
                bucket,
                sums,
                beside,
            } => (
                bucket.as_ref(),
                beside.as_ref().map(|it| url(&it.0, &it.1)),
                None,
                &sums[..],
                &[][..],
            ),
        };
        ensure!(
            !member.as_deref().is_some_and(is_formula),
            "a spreadsheet would take a name in line {number} for a formula; give the operators your own file, and the bucket's name"
        );
        for sum in sums {
            let cells = [
                bucket.map(|it| it.name.to_string()),
                bucket
                    .and_then(|it| it.label.as_ref())
                    .map(ToString::to_string),
                key.clone(),
                member.clone(),
                Some(sum.clone()),
                versions.first().map(ToString::to_string),
            ];
            file += &(csv_line(cells.iter().map(|it| it.as_deref().unwrap_or_default())) + "\r\n");
        }
    }
    let again = read(file.as_bytes(), None)?;
    let again = again.iter().map(|it| &it.names);
    ensure!(
        again
            .filter(|it| matches!(it, resolution::Names::Key { .. }))
            .eq(keys),
        "a key has a character that a list cannot hold, such as a carriage return"
    );
    Ok(file)
}

impl Line {
    fn with_buckets(self, within: Option<&NamedBucket>) -> Result<ListLine> {
        // Buckets of several labels may have a name. `other` may say which is meant.
        let told_apart = |bucket: NamedBucket, other: Option<&NamedBucket>| match other {
            Some(other)
                if other.name == bucket.name && bucket.id.is_none() && bucket.label.is_none() =>
            {
                other.clone()
            }
            _ => bucket,
        };
        let mut own = self.bucket.as_deref().map(named_bucket).transpose()?;
        if let (Some(own), Some(label)) = (&mut own, self.label) {
            own.label = Some(
                label
                    .parse()
                    .context("its bucket label is written like `level 2`")?,
            );
        }
        let bucket = own
            .map(|it| told_apart(it, within))
            .or_else(|| within.cloned());
        let object = |key: String| -> Result<(NamedBucket, ObjectKey)> {
            if let Some(bucket) = bucket
                .clone()
                .filter(|_| !key.trim_start().starts_with("s3://"))
            {
                return Ok((bucket, key.try_into()?));
            }
            let named: ObjectArg = key.trim_start().parse().context(HOW_TO_NAME)?;
            Ok((
                told_apart(told_apart(named.bucket.into(), bucket.as_ref()), within),
                named.key,
            ))
        };
        let names = match self.names {
            Names::Key(key, member) => {
                let ((bucket, key), versions) = (object(key)?, Vec::from_iter(self.version));
                resolution::Names::Key {
                    bucket,
                    key,
                    member,
                    versions,
                }
            }
            Names::Sums(sums, key) => {
                let beside = key.and_then(|key| object(key).ok());
                resolution::Names::Sums {
                    bucket,
                    sums,
                    beside,
                }
            }
        };
        Ok(ListLine {
            number: self.number.try_into()?,
            names,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MD5: &str = "0cc175b9c0f1b6a831c399e269772661";

    #[test]
    fn another_encoding_is_refused_with_its_line() {
        for (file, line) in [(&b"key\nc/\xe4"[..], 2), (b"k\0e\0y\0", 1)] {
            let said = read(file, None).unwrap_err().to_string();
            assert!(
                said.starts_with(&format!("line {line}:"))
                    && said.ends_with("save it as CSV UTF-8"),
                "{said}"
            );
        }
    }

    #[test]
    fn a_saved_list_names_the_same_in_any_bucket() {
        let within = NamedBucket {
            label: "level 2".parse().ok(),
            ..named_bucket("corpus").unwrap()
        };
        let names = |file: &str, within| {
            Vec::from_iter(
                read(file.as_bytes(), within)
                    .unwrap()
                    .into_iter()
                    .map(|it| it.names),
            )
        };
        let list = format!(
            "Key;Member;MD5;Object version\n=1+1 ;;\ns3://other/a,b;;;{MD5}\nx.tar;1.jpg;\ny;;{MD5}"
        );
        let saved = write(&read(list.as_bytes(), Some(&within)).unwrap()).unwrap();
        assert!(
            saved.contains("corpus,level 2,s3://corpus/=1+1 ,,"),
            "{saved}"
        );
        assert_eq!(
            names(&saved, Some(&named_bucket("corpus#9").unwrap())),
            names(&list, Some(&within))
        );
        assert!(write(&read(&b"key,member\nx.tar,=1"[..], Some(&within)).unwrap()).is_err());
    }
}
