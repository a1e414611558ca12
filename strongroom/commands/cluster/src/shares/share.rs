//! `strongroom share`: weights and ceilings of tenants, users and roles.

use anyhow::{Context, Result};
use clap::error::ErrorKind;
use cli::arguments::quota;
use cli::client::cluster::Cluster;
use cli::output::display::{size, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::UsageService;
use messages::accounts::is_user_name;
use messages::shares::{Measures, ShareChange, ShareHolder, ShareRule};
use messages::usage::LimitChange;
use serde_json::{Value, json};
use types::TenantId;

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// List the weights and rate limits that are set. Everybody else has weight 1 and no rate limit
    Ls,
    /// Set a weight or rate limits. What is not named stays
    Set {
        #[command(flatten)]
        holder: HolderArgs,
        #[command(flatten)]
        change: ChangeArgs,
    },
}

#[derive(clap::Args)]
#[group(required = true, multiple = false)]
struct HolderArgs {
    /// Of this tenant, among tenants
    #[arg(long, value_name = "N")]
    tenant: Option<TenantId>,
    /// Of this user, within its tenant
    #[arg(long, value_name = "NAME", value_parser = name)]
    user: Option<String>,
    /// Of all sessions of this role together, within its tenant
    #[arg(long, value_name = "NAME", value_parser = name)]
    role: Option<String>,
    /// Of all requests without a signature to the buckets of this tenant, within that tenant
    #[arg(long, value_name = "N")]
    anonymous: Option<TenantId>,
}

#[derive(clap::Args)]
#[group(required = true, multiple = true)]
struct ChangeArgs {
    /// Its share when there is not enough for all, relative to the others: 1 to 1000
    #[arg(long, value_name = "N", value_parser = weight)]
    weight: Option<u32>,
    /// Rate limit in bytes per second, read and written together; a size such as 500MB or 2GiB; or none
    #[arg(long, value_name = "N", value_parser = quota::bytes)]
    bytes: Option<LimitChange>,
    /// Rate limit in requests per second, where each item of a batch counts; or none
    #[arg(long, value_name = "N", value_parser = requests)]
    requests: Option<LimitChange>,
    /// Weight 1 and no rate limit
    #[arg(long, conflicts_with_all = ["weight", "bytes", "requests"])]
    reset: bool,
}

pub fn run(options: Options) -> Result<()> {
    match options.action {
        Action::Ls => list(&options.cluster),
        Action::Set { holder, change } => {
            let change = change.to_change();
            if let Err(error) = change.apply_to(ShareRule::default()) {
                clap::Error::raw(ErrorKind::InvalidValue, format!("{error}\n")).exit();
            }
            set(&options.cluster, &holder.into_holder(), change)
        }
    }
}

fn weight(text: &str) -> Result<u32, &'static str> {
    text.parse().or(Err("give a whole number from 1 to 1000"))
}

fn list(cluster: &Cluster) -> Result<()> {
    let overview = cluster.ask(async |servers: &RemoteMetadata| {
        servers.shares(0).await.context("listing the shares")
    })?;
    let rules = overview.rules.iter();
    if cluster.json {
        let rules = rules.map(|(holder, rule)| rule_json(holder, rule));
        return write_json(&rules.collect::<Vec<_>>());
    }
    let heading = ["HOLDER", "WEIGHT", "BYTES/S", "REQUESTS/S"];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(rules.map(|(holder, rule)| {
        let [weight, bytes, requests] = rule_text(rule);
        vec![holder.to_string(), weight, bytes, requests]
    }));
    write_line(&table(&rows))
}

fn set(cluster: &Cluster, holder: &ShareHolder, change: ShareChange) -> Result<()> {
    let rule = cluster.ask(async |servers: &RemoteMetadata| {
        let rule = servers.set_share(holder.clone(), change).await;
        rule.with_context(|| format!("setting the share of {holder}"))
    })?;
    if cluster.json {
        return write_json(&rule_json(holder, &rule));
    }
    let [weight, bytes, requests] = rule_text(&rule);
    write_line(&format!(
        "{holder}: weight {weight}; rate limit in bytes/s: {bytes}; in requests/s: {requests}"
    ))
}

/// The kind of a holder, as its flag is named, and the name of a user or role.
pub(crate) fn kind_and_name(holder: &ShareHolder) -> (&'static str, Option<&str>) {
    match holder {
        ShareHolder::Tenant(_) => ("tenant", None),
        ShareHolder::User(name) => ("user", Some(name)),
        ShareHolder::Role(name) => ("role", Some(name)),
        ShareHolder::Anonymous(_) => ("anonymous", None),
    }
}

pub(crate) fn rule_json(holder: &ShareHolder, rule: &ShareRule) -> Value {
    let (kind, user) = kind_and_name(holder);
    let tenant = match holder {
        ShareHolder::Tenant(tenant) | ShareHolder::Anonymous(tenant) => Some(tenant),
        ShareHolder::User(_) | ShareHolder::Role(_) => None,
    };
    json!({
        "holder": holder.to_string(),
        "kind": kind,
        "user": user,
        "tenant": tenant,
        "weight": rule.weight,
        "bytes": rule.ceilings.bytes,
        "requests": rule.ceilings.requests,
    })
}

fn rule_text(rule: &ShareRule) -> [String; 3] {
    let Measures { bytes, requests } = rule.ceilings;
    let requests = requests.map(|most| most.to_string());
    [Some(rule.weight.to_string()), bytes.map(size), requests]
        .map(|text| text.unwrap_or_else(|| quota::NO_LIMIT.to_owned()))
}

impl HolderArgs {
    fn into_holder(self) -> ShareHolder {
        let holders = [
            self.tenant.map(ShareHolder::Tenant),
            self.user.map(ShareHolder::User),
            self.role.map(ShareHolder::Role),
            self.anonymous.map(ShareHolder::Anonymous),
        ];
        let given = holders.into_iter().flatten().next();
        given.expect("clap requires one")
    }
}

impl ChangeArgs {
    fn to_change(&self) -> ShareChange {
        let unnamed = match self.reset {
            true => LimitChange::Unlimited,
            false => LimitChange::Keep,
        };
        ShareChange {
            weight: self.weight.or(self.reset.then_some(1)),
            ceilings: Measures {
                bytes: self.bytes.unwrap_or(unnamed),
                requests: self.requests.unwrap_or(unnamed),
            },
        }
    }
}

fn name(text: &str) -> Result<String, &'static str> {
    let name = is_user_name(text).then(|| text.to_owned());
    name.ok_or("a name has 1 to 64 letters, digits and +=,.@_-")
}

fn requests(text: &str) -> Result<LimitChange, &'static str> {
    quota::limit(text).ok_or("give a number of requests, or none")
}
