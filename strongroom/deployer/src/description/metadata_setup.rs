//! The table `[metadata]`: the root key of metadata servers, and where they copy their backups.

use crate::toml_reader::TomlReader;
use server::backup::s3_backups::S3Place;
use toml::de::DeTable;

/// Not `shares`: they are printed once, and must reach people instead of `deploy`.
const KEEPERS: [&str; 3] = ["vault", "pkcs11", "program"];

#[derive(Debug, Default)]
pub(crate) struct MetadataSetup {
    /// The arguments of `strongroom root-key`. Empty: the key stays in `root.key`.
    pub(crate) root_key: Vec<String>,
    pub(crate) backup_s3: Option<String>,
}

pub(super) fn read<'a>(reader: &mut TomlReader<'a>, root: &DeTable<'a>) -> MetadataSetup {
    let Some(table) = reader.table(root, "metadata") else {
        return MetadataSetup::default();
    };
    reader.only(table, &["root_key", "backup_s3"]);
    let root_key = reader.strings(table, "root_key");
    let keeper = root_key.first().map_or("", |word| word.value.as_str());
    if let Some(entry) = table.get("root_key")
        && !KEEPERS.contains(&keeper)
    {
        let line = reader.line(entry.span());
        reader.mistake(
            line,
            "root_key must begin with vault, pkcs11 or program. For shares, run `strongroom root-key shares` yourself",
        );
    }
    let backup_s3 = reader.string(table, "backup_s3");
    if let Some(place) = &backup_s3
        && let Err(error) = place.value.parse::<S3Place>()
    {
        reader.mistake(place.line, format!("backup_s3: {error}"));
    }
    MetadataSetup {
        root_key: root_key.into_iter().map(|word| word.value).collect(),
        backup_s3: backup_s3.map(|place| place.value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_and_wrong_places_are_mistakes() {
        for (line, mistakes) in [
            ("root_key = ['program', '--', 'wrap']", 0),
            ("root_key = ['shares', '--needed=2', '--of=3']", 1),
            ("root_key = []", 1),
            ("backup_s3 = 's3://backups/site-1'", 0),
            ("backup_s3 = '/var/backups'", 1),
        ] {
            let text = format!("[metadata]\n{line}\n");
            let (mut reader, root) = TomlReader::new(&text);
            read(&mut reader, root.get_ref());
            assert_eq!(reader.into_mistakes().len(), mistakes, "{line}");
        }
    }
}
