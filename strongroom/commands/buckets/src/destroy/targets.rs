//! What `strongroom destroy begin` deletes first. It is found by name.

use super::list_file;
use crate::resolution::line_of;
use anyhow::{Context, Result, bail, ensure};
use cli::client::buckets::{all_buckets, buckets_among};
use cli::client::cluster::Cluster;
use cli::client::label_names::LabelArg;
use client::RemoteMetadata;
use host::duration::exact_duration;
use messages::destruction::DestructionTarget;
use messages::metadata::Bucket;
use messages::resolution::{ListLine, NamedBucket};
use messages::{MetadataService, Sites};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::str::FromStr;
use types::name::split_version;
use types::server_names::shell_word as quoted;
use types::{BucketId, BucketName, ObjectKey, VersionId};

#[derive(clap::Args)]
pub(super) struct Selection {
    /// Delete this object first, with all its versions. May be repeated, like the next two
    #[arg(long, value_name = "BUCKET/KEY")]
    object: Vec<ObjectArg>,
    /// Delete this data set version first
    #[arg(long, value_name = "BUCKET--vN")]
    dataset: Vec<BucketArg>,
    /// Delete this bucket first, with everything in it and its data set versions. If several buckets have the name:
    /// NAME#ID, as `bucket ls` shows it
    #[arg(long, value_name = "BUCKET")]
    bucket: Vec<BucketArg>,
    /// Delete all buckets with exactly this label first
    #[arg(long, value_name = "LABEL")]
    label: Option<LabelArg>,
    /// Erase the versions that this object or folder/ has now, and their copies; data set versions stay. May be repeated
    #[arg(long, value_name = "BUCKET/KEY")]
    erase: Vec<ObjectArg>,
    /// The same for one member of a tar. May be repeated
    #[arg(long, num_args = 2, value_names = ["BUCKET/KEY", "MEMBER"])]
    erase_member: Vec<String>,
    /// Erase only these object versions, as --dry-run and `dataset where` list them. May be repeated
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = parse_version)]
    pub(super) object_version: Vec<VersionId>,
    /// Erase the keys, folders, members, SHA-256 or MD5 sums in this text or CSV file, up to 100 000
    #[arg(long, value_name = "FILE")]
    erase_list: Option<PathBuf>,
    /// The bucket of the list's keys and sums. Otherwise keys are BUCKET/KEY, and sums are searched in all buckets
    #[arg(long = "in", value_name = "BUCKET", requires = "erase_list")]
    within: Option<BucketArg>,
    /// Erase all that other sites ask to erase in this bucket. May be repeated
    #[arg(long, value_name = "BUCKET")]
    follow: Vec<BucketArg>,
    /// Also erase the sources, equal objects and similar names that --dry-run shows
    #[arg(long)]
    pub(super) with_related: bool,
}

/// `corpus`, or `corpus#17` if several buckets are called that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BucketArg {
    pub(super) name: BucketName,
    id: Option<BucketId>,
}

/// `corpus/train/1.tar`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectArg {
    pub(super) bucket: BucketArg,
    pub(super) key: ObjectKey,
}

impl FromStr for BucketArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let text = text.strip_prefix("s3://").unwrap_or(text);
        let (name, id) = match text.split_once('#') {
            Some((name, id)) => (name, Some(id.parse()?)),
            None => (text, None),
        };
        let name = BucketName::try_from(name.to_owned())?;
        Ok(Self { name, id })
    }
}

impl FromStr for ObjectArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let text = text.strip_prefix("s3://").unwrap_or(text);
        let (bucket, key) = text
            .split_once('/')
            .context("an object is written BUCKET/KEY")?;
        ensure!(
            !key.is_empty(),
            "it names the root of the bucket. To destroy all of it, use --bucket"
        );
        Ok(Self {
            bucket: bucket.parse()?,
            key: ObjectKey::try_from(key.to_owned())?,
        })
    }
}

impl From<BucketArg> for NamedBucket {
    fn from(BucketArg { name, id }: BucketArg) -> Self {
        Self {
            name,
            id,
            label: None,
        }
    }
}

impl ObjectArg {
    pub(super) fn record(
        &self,
        buckets: &[Bucket],
        member: Option<String>,
    ) -> Result<DestructionTarget> {
        Ok(DestructionTarget::Record {
            bucket: self.bucket.id_among(buckets)?,
            name: self.bucket.name.clone(),
            key: self.key.clone(),
            member,
            versions: Vec::new(),
        })
    }
}

impl BucketArg {
    pub(super) fn id_among(&self, buckets: &[Bucket]) -> Result<BucketId> {
        let namesakes = buckets.iter().filter(|it| it.name == self.name);
        Ok(self.find(namesakes.map(|it| (it.id, it.name.clone())))?.0)
    }

    /// The one that is meant, of all with their ids and names.
    fn find(
        &self,
        all: impl Iterator<Item = (BucketId, BucketName)>,
    ) -> Result<(BucketId, BucketName)> {
        let is_meant = |id: BucketId, name: &BucketName| {
            *name == self.name && self.id.is_none_or(|wanted| wanted == id)
        };
        let found: Vec<_> = all.filter(|(id, name)| is_meant(*id, name)).collect();
        match &found[..] {
            [one] => Ok(one.clone()),
            [] => bail!("there is no bucket {}", self.name),
            several => {
                let several = several
                    .iter()
                    .map(|(id, name)| format!("{name}#{}", id.number()));
                bail!(
                    "several buckets have this name: {}; `strongroom bucket ls` shows their labels",
                    several.collect::<Vec<_>>().join(", ")
                )
            }
        }
    }
}

impl Selection {
    pub(super) fn has_only_records(&self) -> bool {
        self.object.is_empty()
            && self.label.is_none()
            && self.dataset.is_empty()
            && self.bucket.is_empty()
            && self.object_version.is_empty()
    }

    pub(super) fn is_list(&self) -> bool {
        self.erase_list.is_some() || !self.follow.is_empty()
    }

    /// What is deleted as a whole, and the lines that name records.
    pub(super) fn find(
        &self,
        cluster: &Cluster,
    ) -> Result<(Vec<DestructionTarget>, Vec<ListLine>)> {
        let buckets = self.buckets(cluster)?;
        let named = || {
            buckets
                .iter()
                .map(|bucket| (bucket.id, bucket.name.clone()))
        };
        let mut whole: Vec<(BucketId, BucketName)> = Vec::new();
        for bucket in &self.bucket {
            whole.push(bucket.find(named())?);
        }
        if let Some(label) = &self.label {
            let wanted =
                cluster.ask(async |servers: &RemoteMetadata| label.resolve_at(servers).await)?;
            let covered = buckets.iter().filter(|bucket| bucket.label == wanted);
            let before = whole.len();
            whole.extend(covered.map(|bucket| (bucket.id, bucket.name.clone())));
            ensure!(
                whole.len() > before,
                "no bucket has exactly the label {label}; `strongroom bucket ls` shows the labels"
            );
        }
        let mut found = Vec::new();
        for version in &self.dataset {
            let sources = buckets.iter().filter(|bucket| is_of(&version.name, bucket));
            let (mut versions, mut go_anyway) = (Vec::new(), Vec::new());
            for bucket in sources {
                let its = cluster.ask(async |servers: &RemoteMetadata| {
                    Ok(servers.datasets(bucket.id).await?)
                })?;
                if whole.iter().any(|(id, _)| *id == bucket.id) {
                    go_anyway.extend(its.iter().map(|one| one.id));
                }
                versions.extend(its);
            }
            let (id, name) = version.find(versions.into_iter().map(|one| (one.id, one.name)))?;
            if !go_anyway.contains(&id) {
                found.push(DestructionTarget::Dataset { id, name });
            }
        }
        for object in &self.object {
            let (bucket, name) = object.bucket.find(named())?;
            let key = object.key.clone();
            if whole.iter().all(|(id, _)| *id != bucket) {
                found.push(DestructionTarget::Object { bucket, name, key });
            }
        }
        let whole = whole.into_iter();
        found.extend(whole.map(|(id, name)| DestructionTarget::Bucket { id, name }));
        Ok((found, self.lines(cluster, &buckets)?))
    }

    /// The buckets that it may mean.
    fn buckets(&self, cluster: &Cluster) -> Result<Vec<Bucket>> {
        if self.label.is_some() {
            return cluster.ask(all_buckets);
        }
        let shards = self.erase_member.iter().step_by(2).map(|it| it.parse());
        let shards: Vec<ObjectArg> = shards.collect::<Result<_>>()?;
        let objects = self.object.iter().chain(&self.erase).chain(&shards);
        let named = self.bucket.iter().chain(&self.follow).chain(&self.within);
        let named = named.chain(objects.map(|it| &it.bucket));
        let mut names = BTreeSet::from_iter(named.map(|it| it.name.as_str()));
        let versions = self.dataset.iter().map(|it| it.name.as_str());
        names.extend(versions.filter_map(split_version).map(|(source, _)| source));
        cluster.ask(async |servers: &RemoteMetadata| buckets_among(servers, &names).await)
    }

    fn lines(&self, cluster: &Cluster, buckets: &[Bucket]) -> Result<Vec<ListLine>> {
        let mut records = Vec::new();
        for object in &self.erase {
            records.push(object.record(buckets, None)?);
        }
        for pair in self.erase_member.chunks(2) {
            records.push(
                pair[0]
                    .parse::<ObjectArg>()?
                    .record(buckets, pair.get(1).cloned())?,
            );
        }
        for record in &mut records {
            if let DestructionTarget::Record { versions, .. } = record {
                versions.clone_from(&self.object_version);
            }
        }
        for bucket in &self.follow {
            let bucket = bucket.id_among(buckets)?;
            records.extend(
                cluster.ask(async |servers: &RemoteMetadata| requested(servers, bucket).await)?,
            );
        }
        let mut lines = Vec::from_iter(records.iter().filter_map(line_of));
        if let Some(path) = &self.erase_list {
            let within = self.within.as_ref().map(|it| it.id_among(buckets));
            within
                .transpose()
                .context("--in takes a bucket; its data set versions are included")?;
            let read = || {
                list_file::read(
                    File::open(path)?,
                    self.within.clone().map(Into::into).as_ref(),
                )
            };
            lines.extend(read().with_context(|| format!("reading {}", path.display()))?);
        }
        Ok(lines)
    }
}

/// All that other sites ask to erase in a bucket.
async fn requested(servers: &RemoteMetadata, bucket: BucketId) -> Result<Vec<DestructionTarget>> {
    let (mut all, mut from) = (Vec::new(), None);
    loop {
        let (page, next) = servers.requested_erasures(bucket, from).await?;
        all.extend(page.into_iter().map(|it| it.target));
        let Some(next) = next else { break };
        from = Some(next);
    }
    ensure!(
        !all.is_empty(),
        "no request to erase waits for this bucket; see `strongroom site ls`"
    );
    Ok(all)
}

pub(super) fn parse_version(text: &str) -> Result<VersionId> {
    VersionId::parse(text).context(
        "an object version has 32 hex digits; `strongroom dataset where BUCKET/KEY` lists them",
    )
}

/// Whether a name is that of a data set version of a bucket.
fn is_of(version: &BucketName, bucket: &Bucket) -> bool {
    let number = version.version_number();
    number
        .and_then(|number| bucket.name.of_version(number))
        .as_ref()
        == Some(version)
}

/// The command that both operators run.
pub fn begin_command(after_ms: u64, targets: &[DestructionTarget]) -> String {
    let after = exact_duration(after_ms);
    let mut command = format!("strongroom destroy begin --reason TEXT --after {after}");
    for target in targets {
        let exact = |name: &BucketName, id: &BucketId| format!("{name}#{}", id.number());
        let (flag, value) = match target {
            DestructionTarget::Dataset { id, name } => ("dataset", exact(name, id)),
            DestructionTarget::Object { bucket, name, key } => (
                "object",
                format!("{}/{}", exact(name, bucket), key.as_str()),
            ),
            DestructionTarget::Record {
                bucket,
                name,
                key,
                member,
                ..
            } => (
                if member.is_some() {
                    "erase-member"
                } else {
                    "erase"
                },
                format!("{}/{}", exact(name, bucket), key.as_str()),
            ),
            DestructionTarget::Bucket { id, name } => ("bucket", exact(name, id)),
        };
        command += &format!(" --{flag} {}", shell_word(&value));
        if let DestructionTarget::Record {
            member: Some(member),
            ..
        } = target
        {
            command += &format!(" {}", shell_word(member));
        }
    }
    let versions: BTreeSet<_> = targets
        .iter()
        .flat_map(DestructionTarget::versions)
        .collect();
    let mut versions: Vec<_> = versions.into_iter().map(VersionId::to_string).collect();
    // Nobody knows which content a key alone has meant, so the operators have to choose.
    if targets.iter().any(|it| it.is_inexact() && !it.is_folder()) {
        versions.push("VERSION".to_owned());
    }
    if !versions.is_empty() {
        command += &format!(" --object-version {}", versions.join(","));
    }
    command
}

/// A word for a shell that does nothing to the terminal.
fn shell_word(text: &str) -> String {
    if !text.contains(host::terminal::is_steering) {
        return quoted(text);
    }
    let escaped = text.chars().map(|letter| match letter {
        '\\' | '\'' => format!("\\{letter}"),
        _ if host::terminal::is_steering(letter) => {
            let mut bytes = [0; 4];
            let bytes = letter.encode_utf8(&mut bytes).bytes();
            bytes.map(|byte| format!("\\x{byte:02x}")).collect()
        }
        _ => letter.to_string(),
    });
    format!("$'{}'", escaped.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names are read as they are shown, and what does not name a bucket or an object is refused.
    #[test]
    fn names_are_read() {
        let plain: BucketArg = "corpus".parse().unwrap();
        assert_eq!((plain.name.as_str(), plain.id), ("corpus", None));
        let exact: ObjectArg = "corpus#17/a#b/c".parse().unwrap();
        assert_eq!(exact.bucket.id, Some(BucketId::new(17)));
        assert_eq!(exact.key.as_str(), "a#b/c");
        for bad in ["corpus", "corpus/", "/a", "corpus#x/a", "Corpus/a"] {
            assert!(bad.parse::<ObjectArg>().is_err(), "{bad}");
        }
    }

    /// The other operator can paste the command, whatever a key contains.
    #[test]
    fn commands_are_quoted() {
        let name = BucketName::try_from("corpus".to_owned()).unwrap();
        let target = |key: &str| DestructionTarget::Object {
            bucket: BucketId::new(7),
            name: name.clone(),
            key: ObjectKey::try_from(key.to_owned()).unwrap(),
        };
        let begin = "strongroom destroy begin --reason TEXT --after 3d --object ";
        for (key, word) in [
            ("a b", "'corpus#7/a b'"),
            ("a\u{202e}", r"$'corpus#7/a\xe2\x80\xae'"),
            ("$(id)'", r"'corpus#7/$(id)'\'''"),
            ("a\u{1b}[2J'", r"$'corpus#7/a\x1b[2J\''"),
        ] {
            let command = begin_command(3 * 24 * 3_600_000, &[target(key)]);
            assert_eq!(command, format!("{begin}{word}"));
        }
    }
}
