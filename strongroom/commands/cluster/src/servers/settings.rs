//! `strongroom settings`: shows and changes the settings that are equal on all metadata servers.

use anyhow::{Context, Result};
use clap::error::ErrorKind;
use cli::client::cluster::Cluster;
use cli::client::server_names::known;
use cli::output::display::table;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::Approvals;
use messages::approvals::{ApprovalRequest, ApprovalSubject};
use serde_json::{Value, json};
use types::NodeId;
use types::cluster_settings::{Setting, SettingChange, SettingValue, SettingsReport};

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Change a setting on all servers; to weaken one, two operators run the same command
    Set {
        /// Its name, as `strongroom settings` shows it
        name: Setting,
        /// Such as true, 600, never or 4+2
        value: String,
    },
}

pub fn run(options: Options) -> Result<()> {
    match options.action {
        None => show(&options.cluster),
        Some(Action::Set { name, value }) => match name.parse(&value) {
            Ok(value) => set(&options.cluster, name, value),
            Err(error) => clap::Error::raw(ErrorKind::InvalidValue, format!("{error}\n")).exit(),
        },
    }
}

fn show(cluster: &Cluster) -> Result<()> {
    let (report, rule) = cluster.ask(async |servers: &RemoteMetadata| {
        let report = servers.cluster_settings().await;
        let report = report.context("asking for the settings")?;
        Ok((
            report,
            servers.key_rule().await.context("asking for requests")?,
        ))
    })?;
    let requests = rule.requests.iter().filter_map(weakening);
    if cluster.json {
        let of_setting = |it: &Setting| (it.name.to_owned(), setting_json(&report, *it));
        let settings: serde_json::Map<_, _> = Setting::ALL.iter().map(of_setting).collect();
        let requests = requests.map(|(by, name, value)| {
            json!({ "requested_by": by, "setting": name, "value": value_json(value) })
        });
        return write_json(&json!({
            "settings": settings,
            "requests": requests.collect::<Vec<_>>(),
            "unconfirmed": unconfirmed(&report),
        }));
    }
    let mut rows = vec![
        ["SETTING", "VALUE", "FROM", "MEANING"]
            .map(str::to_owned)
            .to_vec(),
    ];
    rows.extend(Setting::ALL.iter().map(|&setting| {
        let value = report.present(setting).map(|value| value.to_string());
        let cells = [
            setting.name,
            &value.unwrap_or_default(),
            source(&report, setting),
            setting.meaning,
        ];
        cells.map(str::to_owned).to_vec()
    }));
    write_line(&table(&rows))?;
    for (by, name, value) in requests {
        write_line(&format!(
            "operator {by} waits for a second operator to run: strongroom settings set {name} {value}"
        ))?;
    }
    notes(&report, Setting::ALL)
        .iter()
        .try_for_each(|note| write_line(note))
}

fn set(cluster: &Cluster, setting: Setting, value: SettingValue) -> Result<()> {
    let (change, report) = cluster.ask(async |servers: &RemoteMetadata| {
        let change = servers.set_cluster_setting(setting.to_string(), value.to_string());
        let change = change.await.with_context(|| format!("setting {setting}"))?;
        // This also brings every server up to date that answers.
        let report = servers.cluster_settings().await;
        Ok((
            change,
            report.context("the cluster has taken the command, but asking its servers failed")?,
        ))
    })?;
    let is_waiting = change != SettingChange::Done;
    if cluster.json {
        let mut shown = setting_json(&report, setting);
        shown["waiting"] = is_waiting.into();
        shown["unconfirmed"] = json!(unconfirmed(&report));
        return write_json(&shown);
    }
    if is_waiting {
        return write_line(&format!(
            "nothing was changed yet: this weakens {setting}. Another operator runs the same within a day: strongroom \
             settings set {setting} {value}"
        ));
    }
    for note in notes(&report, &[setting]) {
        eprintln!("note: {note}");
    }
    write_line(&format!("{setting} is {value}"))
}

/// The servers that run with other values, or may do so.
fn notes(report: &SettingsReport, settings: &[Setting]) -> Vec<String> {
    let mut notes = Vec::new();
    for &setting in settings {
        let cure = match report.cluster.get(setting) {
            Some(_) => "remove the key there, and restart the server".to_owned(),
            None => format!("give all servers one value: strongroom settings set {setting} VALUE"),
        };
        notes.extend(report.differing(setting).iter().map(|(server, value)| {
            let server = known().shown(*server);
            format!("{server} runs with {setting} = {value} by its metadata.toml; {cure}")
        }));
    }
    notes.extend(unconfirmed(report).iter().map(|server| {
        let server = known().shown(*server);
        format!("{server} does not answer: it may not have the cluster's settings yet")
    }));
    notes
}

fn unconfirmed(report: &SettingsReport) -> Vec<NodeId> {
    let silent = report.files.iter().filter(|(_, file)| file.is_none());
    silent.map(|(server, _)| *server).collect()
}

fn weakening(request: &ApprovalRequest) -> Option<(u64, &str, SettingValue)> {
    match &request.subject {
        ApprovalSubject::Setting { name, value } => Some((request.requested_by, name, *value)),
        _ => None,
    }
}

fn source(report: &SettingsReport, setting: Setting) -> &'static str {
    report.cluster.get(setting).map_or("files", |_| "cluster")
}

fn setting_json(report: &SettingsReport, setting: Setting) -> Value {
    let differing = report.differing(setting).into_iter();
    let differing =
        differing.map(|(server, value)| json!({ "server": server, "value": value_json(value) }));
    json!({
        "value": report.present(setting).map(value_json),
        "from": source(report, setting),
        "differing": differing.collect::<Vec<_>>(),
    })
}

fn value_json(value: SettingValue) -> Value {
    match value {
        SettingValue::Flag(flag) => flag.into(),
        SettingValue::Number(number) => number.into(),
        other => other.to_string().into(),
    }
}
