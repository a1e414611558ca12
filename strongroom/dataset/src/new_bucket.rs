//! The bucket that an import or a fork makes.
//!
//! A bucket above the key's label looks like a missing one. A second bucket of that name would hold the data at the
//! lower label. So a bucket is made only if the user says so, and no message tells the two cases apart.

use anyhow::{Result, ensure};
use cli::client::location::{Location, NewBucket};
use cli::client::s3_client::S3Client;
use host::question;

#[derive(clap::Args)]
pub(super) struct CreateOption {
    /// Make the bucket, with the label of your key, if that key sees none of this name [default: a terminal asks]
    #[arg(long)]
    pub(super) create: bool,
}

impl CreateOption {
    /// The bucket that the user has agreed to make. `None`: it exists. A dry run asks no question.
    pub(super) fn decide(
        &self,
        client: &S3Client,
        location: &Location,
        is_dry: bool,
    ) -> Result<Option<NewBucket>> {
        let Some(new) = location.missing_bucket(client)? else {
            return Ok(None);
        };
        let (name, label) = (&location.bucket, new.label_words());
        let unseen =
            format!("the bucket {name} does not exist, or your key does not cover its label");
        let ask = || {
            question::ask(&format!(
                "{unseen}.\nMake a new bucket {name}, with {label}?"
            ))
        };
        ensure!(
            self.create || question::is_possible() && (is_dry || ask()?),
            "{unseen}. If it exists, use a key with its label. Otherwise add --create, which makes it with {label}"
        );
        if is_dry {
            eprintln!("the bucket {name} would be made, with {label}");
        }
        Ok(Some(new))
    }
}
