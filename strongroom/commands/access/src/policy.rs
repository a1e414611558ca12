//! `strongroom policy check`: the stored statements that can never apply, or whose effect an upgrade has changed.

use anyhow::{Context, Result};
use clap::Subcommand;
use cli::client::cluster::Cluster;
use cli::output::display;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use gateway::{FindingKind, PolicyCheck, PolicyFinding, has_own_policy};
use host::process_end::Exit;
use host::stdout::write_line;
use messages::MetadataService;
use messages::metadata::BucketSetting;

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// List the stored statements that can never apply
    Check(CheckOptions),
}

#[derive(clap::Args)]
struct CheckOptions {
    /// Also list the statements whose effect changed with feature level 8 or 9
    #[arg(long)]
    changes: bool,
}

/// Runs the command.
pub fn run(options: Options) -> Result<Exit> {
    let Options {
        cluster,
        action: Action::Check(options),
    } = options;
    let mut check = cluster.ask(check_all).context("checking the policies")?;
    if !options.changes {
        check.omit_changes();
    }
    match cluster.json {
        true => write_json(&check)?,
        false => write_line(&describe(&check))?,
    }
    let is_fine = check.findings.is_empty() && check.unchecked.is_empty();
    Ok(Exit::of_check(is_fine))
}

async fn check_all(servers: &RemoteMetadata) -> Result<PolicyCheck> {
    let mut check = PolicyCheck::default();
    check.add_accounts(servers).await?;
    for bucket in servers.buckets().await?.into_iter().filter(has_own_policy) {
        let document = servers.bucket_setting(bucket.id, BucketSetting::Policy);
        check.add_bucket(&bucket, document.await);
    }
    Ok(check)
}

fn describe(check: &PolicyCheck) -> String {
    let mut lines = Vec::new();
    if !check.findings.is_empty() {
        let mut rows = vec![
            ["POLICY", "STATEMENT", "FINDING", "WHY"]
                .map(str::to_owned)
                .to_vec(),
        ];
        rows.extend(
            check
                .findings
                .iter()
                .map(|PolicyFinding { policy, finding }| {
                    let kind = match finding.kind {
                        FindingKind::NeverApplies => "never applies",
                        FindingKind::UnknownKey => "unknown key",
                        FindingKind::Changes | FindingKind::GetsClaims => "changes",
                    };
                    let statement = finding.statement.to_string();
                    vec![
                        policy.clone(),
                        statement,
                        kind.to_owned(),
                        finding.reason.clone(),
                    ]
                }),
        );
        lines.push(display::table(&rows));
    }
    lines.extend(
        check
            .unchecked
            .iter()
            .map(|what| format!("NOT CHECKED: {what}")),
    );
    let (checked, found) = (check.checked, check.findings.len());
    lines.push(format!("policies checked: {checked}; findings: {found}"));
    lines.join("\n")
}
