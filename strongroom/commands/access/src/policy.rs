//! `strongroom policy check`: the stored statements that can never apply, or whose effect changes with the upgrade.
//!
//! Metadata servers of an earlier build show operators no policies, and the admin API of its gateways only those of users
//! and groups. The command then needs a gateway's certificate for the rest, or an access key for buckets.

use anyhow::{Context, Result};
use ca::Role;
use clap::Subcommand;
use cli::client::admin_api::{AdminApi, UnknownRoute};
use cli::client::cluster::{Cluster, is_role_refused};
use cli::client::s3_client::S3Client;
use cli::output::display;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use gateway::{
    CHANGED_AT_LEVEL, CLAIMS_AT_LEVEL, FindingKind, PolicyCheck, PolicyFinding, has_own_policy,
};
use host::pem_files::credentials;
use host::process_end::Exit;
use host::stdout::write_line;
use messages::MetadataService;
use messages::accounts::User;
use messages::metadata::{Bucket, BucketSetting, MetadataError};
use messages::policies::UserGroup;
use messages::usage::BucketUsage;
use reqwest::Method;
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// List the stored statements that can never apply, and before an upgrade those whose effect will change
    Check(CheckOptions),
}

#[derive(clap::Args)]
struct CheckOptions {
    /// List the statements whose effect changed with the upgrade, even if it is finished
    #[arg(long)]
    changes: bool,
    /// Before the upgrade: read all policies with the certificate of a gateway, such as its server.pem
    #[arg(long, value_name = "FILE")]
    gateway_certificate: Option<PathBuf>,
    /// The private key of that certificate [default: in the same file]
    #[arg(long, value_name = "FILE", requires = "gateway_certificate")]
    gateway_key: Option<PathBuf>,
    /// Before the upgrade: read the policies of buckets over S3, with the access key that S3 clients use here
    #[arg(long, conflicts_with = "gateway_certificate")]
    s3: bool,
}

/// Runs the command.
pub fn run(options: Options) -> Result<Exit> {
    let Options {
        cluster,
        action: Action::Check(options),
    } = options;
    let mut check = check(&cluster, &options).context("checking the policies")?;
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

fn check(cluster: &Cluster, options: &CheckOptions) -> Result<PolicyCheck> {
    if let Some(certificate) = &options.gateway_certificate {
        let key = options.gateway_key.as_ref().unwrap_or(certificate);
        let gateway = credentials(certificate, key, &cluster.connection_file()?.ca)?;
        return cluster.ask_as(&gateway, check_all);
    }
    let (own, caller) = cluster.caller()?;
    // Not `ask`, which would turn the refusal of an earlier build into advice.
    let checked = match cluster.metadata_addresses()?.is_empty() {
        true => None,
        false => Some(cluster.ask_as(&own, check_all)),
    };
    let is_earlier =
        |error: &anyhow::Error| caller.role == Role::Operator && is_role_refused(error);
    match checked {
        Some(checked) if !checked.as_ref().is_err_and(is_earlier) => checked,
        _ => cluster.first_answer(|server| check_earlier_build(&server, options.s3)),
    }
}

async fn check_all(servers: &RemoteMetadata) -> Result<PolicyCheck> {
    let level = match servers.feature_level().await {
        Err(MetadataError::NoSuchCall) => 0,
        level => level?,
    };
    let mut check = PolicyCheck {
        upgraded: level >= CHANGED_AT_LEVEL,
        has_claims: level >= CLAIMS_AT_LEVEL,
        ..PolicyCheck::default()
    };
    check.add_accounts(servers).await?;
    for bucket in servers.buckets().await?.into_iter().filter(has_own_policy) {
        let document = servers.bucket_setting(bucket.id, BucketSetting::Policy);
        check.add_bucket(&bucket, document.await);
    }
    Ok(check)
}

/// Reads what the admin API of an earlier build shows.
fn check_earlier_build(api: &AdminApi, over_s3: bool) -> Result<PolicyCheck> {
    let mut check = PolicyCheck::default();
    let users: Vec<User> = api.get("/users")?;
    let groups: Vec<UserGroup> = match api.get("/user-groups") {
        // Builds without groups have no policies, either.
        Err(error) if error.is::<UnknownRoute>() => return Ok(check),
        groups => groups?,
    };
    let users = users
        .into_iter()
        .map(|user| ("user", user.name, user.tenant));
    let groups = groups
        .into_iter()
        .map(|group| ("group", group.name, group.tenant));
    let mut attached = BTreeSet::new();
    for (kind, name, tenant) in users.chain(groups) {
        // Every character of such a name may stand in a path.
        let policies = api.get(&format!("/policies/{kind}/{name}"))?;
        check.add_held(&format!("{kind} {name}"), tenant, policies, &mut attached);
    }
    let buckets: Vec<BucketUsage> = api.get("/buckets")?;
    let buckets: Vec<Bucket> = buckets.into_iter().map(|usage| usage.bucket).collect();
    let s3 = over_s3.then(S3Client::from_environment).transpose()?;
    for named in buckets.chunk_by(|one, next| one.name == next.name) {
        for bucket in named.iter().filter(|bucket| has_own_policy(bucket)) {
            let document = match (&s3, named) {
                (Some(s3), [_]) => read_over_s3(s3, bucket).map_err(|error| format!("{error:#}")),
                (Some(_), _) => {
                    Err("several buckets have this name; use --gateway-certificate".to_owned())
                }
                (None, _) => Err(
                    "this build does not show its policy; use --gateway-certificate or --s3"
                        .to_owned(),
                ),
            };
            check.add_bucket(bucket, document.map(Some));
        }
    }
    let rest = "roles and unattached policies, if there are any: this build does not show them; use --gateway-certificate";
    check.unchecked.push(rest.to_owned());
    Ok(check)
}

fn read_over_s3(s3: &S3Client, bucket: &Bucket) -> Result<String> {
    let answer = s3.request(&Method::GET, bucket.name.as_str(), &[("policy", "")])?;
    Ok(String::from_utf8(answer)?)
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
