//! `strongroom dataset fork`.

use super::description::{self, Description};
use super::inputs::FromOption;
use super::new_bucket::CreateOption;
use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use cli::client::s3_client::S3Client;
use cli::output::json_text::write_done;
use reqwest::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;

#[derive(Deserialize)]
struct Copied {
    copied: u64,
    #[serde(default)]
    erased: u64,
    next: Option<String>,
}

/// Copies a version into `target`. With a `tag`, the copy gets a version that has the same card.
pub(super) fn fork(
    client: &S3Client,
    (source, version): (&Location, &str),
    (target, create, tag): (&Location, &CreateOption, Option<&str>),
    as_json: bool,
) -> Result<()> {
    let (from, to) = (source.whole_bucket()?, target.whole_bucket()?);
    let tag = match tag {
        Some(tag) => {
            let number = cli::arguments::names::parse_number(tag)?;
            ensure!(
                !description::exists(client, target, number)?,
                "{to} has a version v{number} already"
            );
            Some((tag, Description::get(client, from, version)?))
        }
        None => None,
    };
    if let Some(new) = create.decide(client, target, false)? {
        new.make(client)?;
    }
    let (mut objects, mut erased, mut after) = (0, 0, String::new());
    loop {
        let query = [
            ("dataset", version),
            ("fork", to),
            ("after", after.as_str()),
        ];
        let answer = client
            .request(&Method::POST, from, &query)
            .with_context(|| format!("copying {version} of {from} to {to}"))?;
        let page: Copied = serde_json::from_slice(&answer)?;
        objects += page.copied;
        erased += page.erased;
        match page.next {
            Some(next) => after = next,
            None => break,
        }
    }
    let mut text = format!("{to} has the {objects} objects of {version}");
    if erased > 0 {
        text += &format!(", without erased records: {erased}");
    }
    if let Some((tag, original)) = tag {
        ensure!(
            count(client, to)? == objects,
            "{text}, and others beside them, so {tag} was not named; fork into an empty bucket"
        );
        let source = format!(
            "a fork of {} (identity {})",
            original.name, original.identity
        );
        let made = description::name(
            client,
            target,
            tag,
            (original.card, Some(source)),
            &FromOption::default(),
        )?;
        text += &format!("; {tag} is the read-only bucket {}", made.name);
    }
    write_done(as_json, "forked", to, &text)
}

fn count(client: &S3Client, bucket: &str) -> Result<u64> {
    #[derive(Deserialize)]
    struct Page {
        objects: Vec<IgnoredAny>,
        next: Option<String>,
    }
    let (mut objects, mut next) = (0, Some(String::new()));
    while let Some(after) = next {
        let answer = client.request(&Method::GET, bucket, &[("digests", ""), ("after", &after)]);
        let page: Page =
            serde_json::from_slice(&answer.with_context(|| format!("listing {bucket}"))?)?;
        (objects, next) = (objects + page.objects.len() as u64, page.next);
    }
    Ok(objects)
}
