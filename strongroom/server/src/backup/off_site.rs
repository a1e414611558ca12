//! Tells the metadata server which backups the off-site bucket has, so that it keeps the old shards that they name.

use super::s3_backups::{S3Backups, S3Place};
use anyhow::{Context, Result};
use futures::future::BoxFuture;
use metadata::OffSiteBackups;
use metadata::raft::{DESCRIPTION_FILE, StoredBackup};
use s3_endpoint::S3Endpoint;

impl OffSiteBackups for S3Place {
    fn stored_backups(&self) -> BoxFuture<'_, Result<Vec<StoredBackup>, String>> {
        Box::pin(async { list(self).await.map_err(|error| format!("{error:#}")) })
    }
}

async fn list(place: &S3Place) -> Result<Vec<StoredBackup>> {
    let bucket = S3Backups {
        endpoint: S3Endpoint::from_environment().context("backup_s3 needs an endpoint")?,
        place: place.clone(),
    };
    let mut backups = Vec::new();
    for (name, about) in bucket.descriptions(&bucket.list_whole().await?).await? {
        let unknown =
            || format!("{place}{name}/{DESCRIPTION_FILE} is damaged, or of a later build");
        let about = about.with_context(unknown)?;
        let written = about.written.unwrap_or_default();
        backups.push(StoredBackup {
            name,
            about,
            written,
        });
    }
    Ok(backups)
}
