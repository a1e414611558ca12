//! `strongroom metadata set-aside` and `strongroom metadata point`: what a restore does on the other machines.

use anyhow::{Context, Result, ensure};
use cli::output::json_text::write_json;
use host::files::{self, FileAccess};
use host::server_addresses::ServerAddresses;
use host::server_folder::{SET_ASIDE, ServerFolder};
use host::stdout::write_line;
use serde::{Deserialize, Serialize};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use toml_edit::{DocumentMut, value};

#[derive(clap::Args)]
pub(crate) struct SetAsideOptions {
    /// The folder of the metadata server, which must be stopped
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA")]
    data: PathBuf,
    /// Print the answer as JSON
    #[arg(long)]
    json: bool,
}

/// What `metadata set-aside --json` prints.
#[derive(Serialize, Deserialize)]
pub struct SetAsideReport {
    /// `None`: the folder holds no metadata server.
    pub moved_to: Option<PathBuf>,
}

#[derive(clap::Args)]
pub(crate) struct PointOptions {
    /// The configuration file of a storage server or a gateway
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The metadata servers, as `strongroom metadata restore` has printed them
    #[arg(value_name = "ID=ADDRESS,…")]
    servers: ServerAddresses,
}

pub(crate) fn set_aside(options: &SetAsideOptions) -> Result<()> {
    let subfolder = format!("{SET_ASIDE}{}", host::date::now()?.0 / 1000);
    let moved_to = ServerFolder::at(&options.data)?.set_aside(&subfolder)?;
    if options.json {
        return write_json(&SetAsideReport { moved_to });
    }
    match moved_to {
        Some(aside) => write_line(&format!("moved    {}", aside.display())),
        None => write_line(&format!(
            "{} holds no metadata server",
            options.data.display()
        )),
    }
}

pub(crate) fn point(options: &PointOptions) -> Result<()> {
    let file = &options.config;
    let changed = || -> Result<()> {
        let text = with_servers(&fs::read_to_string(file)?, &options.servers)?;
        // The file may have secrets of webhooks, so it keeps its owner and its mode.
        let before = fs::metadata(file)?;
        files::write(file, text.as_bytes(), FileAccess::Private)?;
        fs::set_permissions(file, before.permissions())?;
        if fs::metadata(file)?.uid() != before.uid() {
            std::os::unix::fs::chown(file, Some(before.uid()), Some(before.gid()))?;
        }
        Ok(())
    };
    changed().with_context(|| format!("changing {}", file.display()))?;
    write_line(&format!(
        "{} names these metadata servers now; restart its server",
        file.display()
    ))
}

/// A configuration with other metadata servers. Everything else in it stays as it was written.
fn with_servers(configuration: &str, servers: &ServerAddresses) -> Result<String> {
    let mut document: DocumentMut = configuration.parse()?;
    ensure!(!servers.0.is_empty(), "no metadata server is named");
    let table = document
        .get_mut("metadata")
        .and_then(|item| item.as_table_like_mut());
    let table =
        table.context("it has no table [metadata], so it is of no storage server or gateway")?;
    table.clear();
    for (node, address) in &servers.0 {
        table.insert(&node.get().to_string(), value(address.to_string()));
    }
    Ok(document.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only the metadata servers change, however they were written. Comments and other tables stay.
    #[test]
    fn only_the_metadata_servers_change() {
        let servers = "72057594037927945=new:9011".parse().unwrap();
        let (before, after) = (
            "# ours\nlisten = \"a:1\" # fixed\n",
            "\n[storage]\n4 = \"b:9100\"\n",
        );
        for old in [
            "[metadata]\n1 = \"old:9011\"\n2 = \"older:9011\"\n",
            "metadata = { 1 = \"old:9011\" }\n",
            "metadata.1 = \"old:9011\"\r\n",
        ] {
            let text = with_servers(&format!("{before}{old}{after}"), &servers).unwrap();
            assert!(text.starts_with(before) && text.ends_with(after), "{text}");
            let read: toml::Table = toml::from_str(&text).unwrap();
            assert_eq!(
                read["metadata"].clone().try_into(),
                Ok(servers.clone()),
                "{text}"
            );
        }
        assert!(with_servers("listen = \"a:1\"\n", &servers).is_err());
    }
}
