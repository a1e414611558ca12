//! `strongroom tenant`: usage and quotas of tenants. A tenant is only a number that users and buckets have; it has no
//! name.

use anyhow::{Context, Result};
use cli::arguments::quota::{self, QuotaArgs, row};
use cli::client::cluster::Cluster;
use cli::output::display;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::UsageService;
use messages::usage::{QuotaHolder, TenantUsage};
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
    /// List all tenants
    Ls,
    /// Show the usage of a tenant in detail
    Stat {
        /// The number
        tenant: TenantId,
    },
    /// Limit the size of all buckets of a tenant together. Limits that are not named stay, and so does existing data
    Quota {
        /// The number
        tenant: TenantId,
        #[command(flatten)]
        change: QuotaArgs,
    },
}

pub fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    let json = cluster.json;
    cluster.ask(async |servers: &RemoteMetadata| match action {
        Action::Ls => show_all(json, &list(servers).await?),
        Action::Stat { tenant } => stat(servers, json, tenant)
            .await
            .with_context(|| format!("reading {tenant}")),
        Action::Quota { tenant, change } => {
            let quota = servers.set_quota(QuotaHolder::Tenant(tenant), change.to_change());
            let quota = quota
                .await
                .with_context(|| format!("setting the quota of {tenant}"))?;
            quota::write_quota(json, &tenant.to_string(), &quota)
        }
    })
}

pub async fn list(servers: &RemoteMetadata) -> Result<Vec<TenantUsage>> {
    let tenants = servers.tenant_usages(None).await;
    tenants.context("listing the tenants")
}

fn show_all(json: bool, tenants: &[TenantUsage]) -> Result<()> {
    if json {
        return write_json(&tenants.iter().map(to_json).collect::<Vec<_>>());
    }
    let heading = ["TENANT", "BUCKETS", "OBJECTS", "BYTES", "QUOTA"];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    for of in tenants {
        let [objects, bytes] = quota::usage_text(&of.usage);
        rows.push(vec![
            of.tenant.number(),
            of.buckets.to_string(),
            objects,
            bytes,
            quota::quota_text(&of.quota),
        ]);
    }
    write_line(&display::table(&rows))
}

/// A tenant for programs.
pub fn to_json(of: &TenantUsage) -> Value {
    quota::with_usage(json!(of), &of.usage, &of.quota)
}

async fn stat(servers: &RemoteMetadata, json: bool, tenant: TenantId) -> Result<()> {
    let tenants = servers.tenant_usages(Some(tenant)).await?;
    let of = tenants.iter().find(|of| of.tenant == tenant);
    let of = of.context("there is no such tenant; list them with `strongroom tenant ls`")?;
    if json {
        return write_json(&to_json(of));
    }
    let mut rows = vec![
        row("tenant", &tenant.number()),
        row("buckets", &of.buckets.to_string()),
    ];
    rows.extend(quota::usage_rows(&of.usage));
    rows.push(row("quota", &quota::quota_text(&of.quota)));
    write_line(&display::table(&rows))
}
