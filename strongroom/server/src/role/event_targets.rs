//! The targets of event notifications in a gateway's configuration.
//!
//! ```toml
//! [webhooks.indexer]
//! address = "https://indexer.example.org/events"
//! secret = "/etc/strongroom/indexer.secret"
//! label = "level 2 compartments 3"
//!
//! [nats.pipeline]
//! address = "nats://10.0.0.20:4222"
//! subject = "corpus.events"
//! ```

use anyhow::{Context, Result, bail};
use gateway::{DEFAULT_MAX_WAITING, EventConfig, EventStatus, EventTarget, Nats, Webhook};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use types::Label;

const MAX_NAME_BYTES: usize = 64;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WebhookKeys {
    address: String,
    /// The file with the secret that the gateway sends.
    secret: Option<PathBuf>,
    label: Option<String>,
}

/// The keys of one subject of NATS.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NatsKeys {
    address: String,
    subject: String,
    /// The file with the token that the gateway sends.
    secret: Option<PathBuf>,
    label: Option<String>,
}

/// Checks the targets. Their events wait in a folder beside the certificate: its folder may hold the certificates of
/// several processes.
pub(super) fn event_targets(
    webhooks: BTreeMap<String, WebhookKeys>,
    nats: BTreeMap<String, NatsKeys>,
    certificate: &Path,
) -> Result<Option<EventConfig>> {
    let (mut targets, mut labels) = (BTreeMap::new(), BTreeMap::new());
    for (name, keys) in webhooks {
        check_name(&name)?;
        labels.insert(name.clone(), parse_label(&name, keys.label)?);
        let webhook = Webhook::new(&keys.address, read_secret(keys.secret)?.as_deref());
        let webhook = webhook.with_context(|| format!("in the webhook {name}"))?;
        targets.insert(name, EventTarget::Webhook(webhook));
    }
    for (name, keys) in nats {
        check_name(&name)?;
        labels.insert(name.clone(), parse_label(&name, keys.label)?);
        let secret = read_secret(keys.secret)?;
        let nats = Nats::new(&keys.address, &keys.subject, secret.as_deref());
        let nats = nats.with_context(|| format!("in the NATS target {name}"))?;
        if targets
            .insert(name.clone(), EventTarget::Nats(Box::new(nats)))
            .is_some()
        {
            bail!("two notification targets are called {name}; rename one");
        }
    }
    Ok((!targets.is_empty()).then(|| EventConfig {
        folder: certificate.with_extension("events"),
        targets,
        labels,
        max_waiting: DEFAULT_MAX_WAITING,
        status: EventStatus::default(),
    }))
}

/// The webhooks of `strongroom dev`, each written as `NAME=ADDRESS`, and their labels as `NAME=LABEL`. Their events
/// wait in its data folder.
pub(crate) fn dev_webhooks(
    written: &[String],
    labels: &[String],
    data: &Path,
) -> Result<Option<EventConfig>> {
    let mut webhooks = BTreeMap::new();
    for webhook in written {
        let (name, address) = webhook
            .split_once('=')
            .with_context(|| format!("the webhook {webhook:?} must look like NAME=ADDRESS"))?;
        let keys = WebhookKeys {
            address: address.to_owned(),
            secret: None,
            label: None,
        };
        if webhooks.insert(name.to_owned(), keys).is_some() {
            bail!("two webhooks are called {name}; rename one");
        }
    }
    for written in labels {
        let found = written.split_once('=');
        let found = found.and_then(|(name, label)| Some((name, webhooks.get_mut(name)?, label)));
        let (name, keys, label) = found.with_context(|| {
            format!("the label {written:?} must look like NAME=LABEL, with the name of a webhook")
        })?;
        if keys.label.replace(label.to_owned()).is_some() {
            bail!("the webhook {name} has two labels; remove one");
        }
    }
    event_targets(webhooks, BTreeMap::new(), &data.join("gateway"))
}

/// A label is written in numbers. So no change of the catalogue of names can widen what a target gets.
fn parse_label(target: &str, written: Option<String>) -> Result<Label> {
    let label = written.map(|text| text.parse::<Label>()).transpose();
    let label = label.with_context(|| {
        format!("in the label of the notification target {target}; `strongroom label show` gives the numbers of a name")
    })?;
    Ok(label.unwrap_or_default())
}

fn check_name(name: &str) -> Result<()> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !name.bytes().all(is_allowed) {
        bail!(
            "the notification target {name:?} must be named by 1 to {MAX_NAME_BYTES} letters, digits, hyphens and \
             underscores"
        );
    }
    Ok(())
}

fn read_secret(file: Option<PathBuf>) -> Result<Option<String>> {
    let Some(file) = file else {
        return Ok(None);
    };
    let secret = std::fs::read_to_string(&file);
    secret
        .map(Some)
        .with_context(|| format!("reading {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Deserialize)]
    struct File {
        #[serde(default)]
        webhooks: BTreeMap<String, WebhookKeys>,
        #[serde(default)]
        nats: BTreeMap<String, NatsKeys>,
    }

    /// `strongroom dev` takes webhooks in its arguments. Mistakes are refused at start.
    /// Method: a table of arguments.
    #[test]
    fn webhooks_of_a_dev_cluster_are_checked() {
        let web = "a=http://127.0.0.1:1/x?y=z";
        for (written, count) in [
            (&[][..], Some(0)),
            (&[web], Some(1)),
            (&[web, "b=http://127.0.0.1:1"], Some(2)),
            (&[web, "a=http://127.0.0.1:1"], None),
            (&["http://127.0.0.1:1"], None),
            (&["a=ftp://127.0.0.1:1"], None),
        ] {
            let written: Vec<_> = written.iter().map(|&text| text.to_owned()).collect();
            let config = dev_webhooks(&written, &[], Path::new("/srv")).ok();
            let targets = config.map(|config| config.map_or(0, |config| config.targets.len()));
            assert_eq!(targets, count, "{written:?}");
        }
    }

    /// A target has the label that is written for it, or level 0. A label that cannot be read is refused at start.
    #[test]
    fn targets_have_labels() {
        let hooks = ["a=http://127.0.0.1:1".to_owned()];
        for (labels, expected) in [
            (&[][..], Some("level 0")),
            (
                &["a=level 2 compartments 3,5"],
                Some("level 2 compartments 3,5"),
            ),
            (&["a=SECRET"], None),
            (&["b=level 2"], None),
            (&["a=level 2", "a=level 3"], None),
        ] {
            let labels: Vec<_> = labels.iter().map(|&text| text.to_owned()).collect();
            let config = dev_webhooks(&hooks, &labels, Path::new("/srv"))
                .ok()
                .flatten();
            let label = config.map(|config| config.labels["a"].to_string());
            assert_eq!(label.as_deref(), expected, "{labels:?}");
        }
        let text =
            "[nats.a]\naddress = \"nats://127.0.0.1:1\"\nsubject = \"a\"\nlabel = \"level 4\"";
        let file: File = toml::from_str(text).expect("keys");
        let config = event_targets(file.webhooks, file.nats, Path::new("/srv/server.pem"));
        assert_eq!(
            config.expect("valid").expect("a target").labels["a"].level,
            4
        );
    }

    /// Wrong names, addresses, subjects and secrets are refused at start.
    /// Method: a table of configurations.
    #[test]
    fn targets_are_checked() {
        let web = "address = \"http://127.0.0.1:1/x\"";
        let nats = "address = \"nats://127.0.0.1:1\"\nsubject = \"a.b\"";
        for (text, accepted) in [
            (format!("[webhooks.a-b_1]\n{web}\n[nats.a]\n{nats}"), true),
            (format!("[webhooks.a]\n{web}\n[nats.a]\n{nats}"), false),
            (format!("[webhooks.\"a/b\"]\n{web}"), false),
            (format!("[webhooks.a]\n{web}\nsecret = \"/none\""), false),
            (
                "[webhooks.a]\naddress = \"ftp://127.0.0.1\"".to_owned(),
                false,
            ),
            ("[webhooks.a]\naddress = \"indexer\"".to_owned(), false),
            (format!("[nats.a]\n{}", nats.replace("a.b", "a.>")), false),
            (
                format!("[nats.a]\n{}", nats.replace("nats:", "http:")),
                false,
            ),
        ] {
            let file: File = toml::from_str(&text).expect("keys");
            let config = event_targets(file.webhooks, file.nats, Path::new("/srv/server.pem"));
            assert_eq!(config.is_ok(), accepted, "{text}");
            if let Ok(Some(config)) = config {
                assert_eq!(config.folder, Path::new("/srv/server.events"));
            }
        }
    }
}
