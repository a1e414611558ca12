//! The two access keys of a replication.
//!
//! Each key is in a file of its own, as `strongroom key add` prints it. So no other key of the operator reaches a machine.

use anyhow::{Context, Result, bail, ensure};
use host::files;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use zeroize::Zeroizing;

/// The profiles in the service's file `credentials`.
pub(crate) const SOURCE_PROFILE: &str = "source";
pub(crate) const TARGET_PROFILE: &str = "target";

/// The service's file `credentials`.
pub(crate) fn credentials(key: &Path, target_key: &Path) -> Result<Zeroizing<Vec<u8>>> {
    let (source, target) = (read_key(key)?, read_key(target_key)?);
    let text = format!(
        "[{SOURCE_PROFILE}]\n{}[{TARGET_PROFILE}]\n{}",
        *source, *target
    );
    Ok(Zeroizing::new(text.into_bytes()))
}

/// The two lines of the one key in a file. No error quotes the file.
pub(crate) fn read_key(path: &Path) -> Result<Zeroizing<String>> {
    let (shown, text) = (path.display(), Zeroizing::new(files::read_text(path)?));
    ensure!(
        path.metadata()?.permissions().mode() & 0o004 == 0,
        "every user may read the key in {shown}; run: chmod 600 {shown}"
    );
    let values = |wanted: &str| -> Vec<&str> {
        let pairs = text
            .split(['\n', '\r'])
            .filter_map(|line| line.split_once('='));
        let named = pairs.filter(|(name, _)| name.trim().eq_ignore_ascii_case(wanted));
        named.map(|(_, value)| value.trim()).collect()
    };
    ensure!(
        values("aws_session_token").is_empty(),
        "the key in {shown} is temporary, and replication would end with it; make one with: strongroom key add"
    );
    let mut lines = Zeroizing::new(String::new());
    for name in ["aws_access_key_id", "aws_secret_access_key"] {
        let values = values(name);
        if values.len() > 1 {
            bail!("{shown} has several keys; give the key for replication a file of its own");
        }
        let value = values.first().filter(|it| !it.is_empty());
        let value = value.with_context(|| {
            format!("{shown} has no {name}; save there what `strongroom key add` prints")
        })?;
        lines.extend([name, " = ", *value, "\n"]);
    }
    Ok(lines)
}
