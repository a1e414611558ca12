//! The first user, `root`, with the access key in DIR/credentials. The key is random: there are no default credentials.
//!
//! Both are made when the cluster has no users: at its first start, or when the data folder is older than users. The
//! key is added last, so that the next start finishes an interrupted one. If there is no key at all and DIR/credentials
//! was removed, a new one is made: this is how an operator who is locked out gets in again.

use anyhow::{Context, Result, bail};
use host::accounts::{DEFAULT_TENANT, to_ini};
use host::files::{self, FileAccess};
use messages::accounts::{AccessKeySecret, AccountService, NewAccessKey, User};
use messages::metadata::MetadataError;
use metadata::MetadataServer;
use std::fs;
use std::path::Path;
use types::Label;
use zeroize::Zeroizing;

const ROOT_USER: &str = "root";

/// Makes `root` and its key, unless there are other users or keys. The calls of `metadata` are in the audit.
pub(super) async fn ensure_root_user(
    credentials: &Path,
    metadata: &dyn AccountService,
    leader: &MetadataServer,
) -> Result<()> {
    let users = metadata.users(None).await?;
    let Some(root) = find_or_make_root(users, metadata).await? else {
        return Ok(());
    };
    if !metadata.keys(None, None).await?.is_empty() {
        return Ok(());
    }
    let (id, secret) = load_or_make(credentials)?;
    // Before there were users, a bucket was owned by the key that made it.
    leader.accounts.change_owner(id.clone(), root.id).await?;
    let added = metadata.add_key(NewAccessKey {
        user: root.name,
        label: Label::default(),
        given: Some((id, secret)),
    });
    match added.await {
        // The key in the file was removed from the cluster.
        Ok(_) | Err(MetadataError::KeyExists) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns `root` if it is the only user, and makes it if there is none.
async fn find_or_make_root(
    users: Vec<User>,
    metadata: &dyn AccountService,
) -> Result<Option<User>> {
    match users.as_slice() {
        [] => Ok(Some(
            metadata
                .add_user(ROOT_USER.to_owned(), DEFAULT_TENANT)
                .await?,
        )),
        [only] if only.name == ROOT_USER => Ok(Some(only.clone())),
        _ => Ok(None),
    }
}

/// An access key's id and its secret.
type AccessKey = (String, AccessKeySecret);

/// Reads `path`, or makes it with a random key, readable by its owner alone.
fn load_or_make(path: &Path) -> Result<AccessKey> {
    if path.exists() {
        let text = fs::read_to_string(path).map(Zeroizing::new);
        let text = text.with_context(|| format!("reading {}", path.display()))?;
        return parse(&text).with_context(|| format!("in {}", path.display()));
    }
    let (id, secret) = seal::access_key::random_access_key();
    let text = Zeroizing::new(to_ini("default", &id, &secret));
    files::write(path, text.as_bytes(), FileAccess::Private)?;
    Ok((id, secret))
}

fn parse(text: &str) -> Result<AccessKey> {
    let value = |name: &str| {
        let found = text.lines().find_map(|line| {
            let (key, value) = line.split_once('=')?;
            (key.trim() == name).then(|| value.trim().to_owned())
        });
        found.filter(|value| !value.is_empty())
    };
    match (value("aws_access_key_id"), value("aws_secret_access_key")) {
        (Some(id), Some(secret)) => Ok((id, AccessKeySecret::new(secret))),
        _ => bail!("expected aws_access_key_id and aws_secret_access_key"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key is read back as it was made, and two clusters never share one.
    #[test]
    fn credentials_are_random_and_kept() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("credentials");
        let made = load_or_make(&path).unwrap();
        assert_eq!((made.0.len(), made.1.expose().len()), (20, 40));
        assert_eq!(load_or_make(&path).unwrap(), made);
        let other = load_or_make(&folder.path().join("other")).unwrap();
        assert_ne!(made.1, other.1);
    }

    #[test]
    fn half_a_file_is_refused() {
        for text in [
            "",
            "[default]\naws_access_key_id = A\n",
            "aws_secret_access_key =\naws_access_key_id = A",
        ] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
