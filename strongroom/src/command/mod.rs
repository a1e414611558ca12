//! The operator's commands. Most connect to a running cluster by a connection file (`client/`). `init` and
//! `metadata restore` make a cluster, `deploy` makes and changes one from a file, `join` finds one by its token, and
//! `certificate` works in a data folder.

mod approval;
pub(crate) mod audit;
pub(crate) mod bucket;
mod bucket_release;
pub(crate) mod certificate;
pub(crate) mod check;
pub(crate) mod client;
pub(crate) mod crypto;
pub(crate) mod dataset;
pub(crate) mod deploy;
pub(crate) mod destroy;
pub(crate) mod disk;
mod downtime;
pub(crate) mod events;
mod first_server;
pub(crate) mod group;
mod health;
pub(crate) mod init;
pub(crate) mod join;
pub(crate) mod key;
pub(crate) mod kms_key;
pub(crate) mod label;
pub(crate) mod maintenance;
mod may_stop;
pub(crate) mod metadata;
pub(crate) mod metrics;
pub(crate) mod operator;
mod output;
pub(crate) mod policy;
mod quota;
pub(crate) mod rebalance;
pub(crate) mod recode;
pub(crate) mod recovery;
mod rehearse;
mod relabel;
pub(crate) mod repair;
mod restore;
mod restore_report;
mod restore_steps;
pub(crate) mod root_key;
pub(crate) mod scrub;
pub(crate) mod server;
pub(crate) mod settings;
pub(crate) mod share;
mod signed_text;
pub(crate) mod site;
pub(crate) mod status;
pub(crate) mod support;
pub(crate) mod tenant;
pub(crate) mod token;
pub(crate) mod top;
pub(crate) mod unreadable;
pub(crate) mod upgrade;
pub(crate) mod user;

use crate::stdout::write_line;
use output::json_text::{write_done, write_json};

/// A command has worked, and has found something that needs an operator. The program exits with 3.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NeedsAttention(&'static str);

fn attention_if(is_needed: bool, why: &'static str) -> anyhow::Result<()> {
    match is_needed {
        true => Err(NeedsAttention(why).into()),
        false => Ok(()),
    }
}
