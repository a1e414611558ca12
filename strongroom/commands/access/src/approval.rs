//! `strongroom key approve` and `strongroom key rule`: access keys that two operators approve. Both operators run the
//! same command.

use super::user::user_name;
use anyhow::{Context, Result, ensure};
use bucket_commands::destroy::requests;
use clap::Subcommand;
use cli::client::cluster::Cluster;
use cli::client::label_names::{LabelArg, names_at};
use cli::output::display::table;
use cli::output::json_text::{write_json, write_json_with_names};
use client::RemoteMetadata;
use host::duration::readable_duration;
use host::stdout::write_line;
use messages::Approvals;
use messages::approvals::{ApprovalRequest, ApprovalSubject, KeyRule};
use serde_json::json;
use types::LabelCatalogue;

#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    /// Approve an access key if the rule asks for two operators; `key add` then makes it once, within a day
    Approve {
        /// The user who gets the key
        #[arg(value_parser = user_name)]
        user: String,
        /// The label of the key
        #[arg(long, value_name = "LABEL")]
        label: LabelArg,
    },
    /// Show or set how many operators must approve an access key at another label than level 0
    Rule {
        /// 1 or 2; a return to 1 takes two operators
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=2))]
        operators: Option<u32>,
    },
}

pub(crate) fn run(cluster: &Cluster, action: Action) -> Result<()> {
    match action {
        Action::Approve { user, label } => {
            // As the operator has written it.
            let next = format!("strongroom key add {user} --label \"{label}\"");
            let same = format!("strongroom key approve {user} --label \"{label}\"");
            let approved = cluster.ask(async |servers: &RemoteMetadata| {
                let subject = ApprovalSubject::AddKey {
                    user: user.clone(),
                    label: label.resolve_at(servers).await?,
                };
                let rule = servers.key_rule().await.context("asking for the rule")?;
                ensure!(
                    rule.operators == 2,
                    "access keys need no approval in this cluster; make the key: {next}"
                );
                approve(servers, &subject).await
            })?;
            if cluster.json {
                return write_json(&json!({ "approved": approved }));
            }
            write_line(&match approved {
                true => format!("approved by two operators; make the key within a day: {next}"),
                false => format!(
                    "approved by one operator; another operator runs the same within a day: {same}"
                ),
            })
        }
        Action::Rule { operators } => {
            let (rule, names) = cluster.ask(async |servers: &RemoteMetadata| {
                let rule = servers.key_rule().await.context("asking for the rule")?;
                let rule = match operators {
                    Some(wanted) if wanted != rule.operators => set(servers, wanted).await?,
                    _ => rule,
                };
                Ok((rule, names_at(servers).await?))
            })?;
            if cluster.json {
                return write_json_with_names(&rule, &names);
            }
            write_line(&shown_rule(&rule, &names))
        }
    }
}

/// Sets the rule, or approves the change as one of two operators. Returns the rule that is then in force.
async fn set(servers: &RemoteMetadata, operators: u32) -> Result<KeyRule> {
    if operators == 2 {
        let set = servers.require_two_operators().await;
        set.context("setting the rule")?;
    } else {
        approve(servers, &ApprovalSubject::OneOperator).await?;
    }
    servers.key_rule().await.context("asking for the rule")
}

/// Approves as one of two operators. Returns whether both have.
async fn approve(servers: &RemoteMetadata, subject: &ApprovalSubject) -> Result<bool> {
    let number = servers.request_approval(subject.clone()).await;
    let number = number.context("asking for the approval")?;
    let approved = servers.approve_request(number).await;
    approved.context("approving the request")
}

/// The command that both operators run.
fn command_for(number: u64, subject: &ApprovalSubject, names: &LabelCatalogue) -> String {
    match subject {
        ApprovalSubject::AddKey { user, label } => {
            let label = names.text(label);
            format!("strongroom key approve {user} --label \"{label}\"")
        }
        ApprovalSubject::OneOperator => "strongroom key rule --operators 1".to_owned(),
        ApprovalSubject::NameLabels { .. } => "strongroom label load FILE".to_owned(),
        ApprovalSubject::Destroy { .. } | ApprovalSubject::EraseList { .. } => {
            let (_, what) = requests::terms(subject).unwrap_or_default();
            format!("{}  # {what}", requests::approve_command(number))
        }
        ApprovalSubject::Relabel { bucket, label } => {
            let (label, id) = (names.text(label), bucket.get());
            format!("strongroom bucket relabel BUCKET \"{label}\" --id {id}")
        }
        ApprovalSubject::Setting { name, value } => {
            format!("strongroom settings set {name} {value}")
        }
        ApprovalSubject::GiveUp { .. } => "strongroom unreadable give-up".to_owned(),
        ApprovalSubject::Site { name, .. } => {
            format!("strongroom site add {name} FILE --label HERE=THERE")
        }
        ApprovalSubject::Admit { destroyed } => {
            format!("strongroom site admit {}", destroyed.get())
        }
        ApprovalSubject::Directory { name, .. } => {
            format!("strongroom directory add FILE  # directory {name}")
        }
        ApprovalSubject::Export(scope) => {
            let version = scope.version.map_or_else(
                || "--replicate".to_owned(),
                |(_, number)| format!("v{number}"),
            );
            format!(
                "strongroom site approve {} BUCKET {version} --id {}",
                scope.site,
                scope.bucket.get()
            )
        }
        ApprovalSubject::RecoveryKey { key } => {
            format!(
                "strongroom recovery confirm --recovery-key FILE  # key {}",
                key.id()
            )
        }
    }
}

fn shown_rule(rule: &KeyRule, names: &LabelCatalogue) -> String {
    let text = match rule.operators {
        1 => "one operator can make access keys at any label",
        _ => "two operators must approve each access key at another label than level 0",
    };
    if rule.requests.is_empty() {
        return text.to_owned();
    }
    let heading = ["APPROVED BY", "ENDS IN", "BOTH RUN"].map(str::to_owned);
    let mut rows = vec![heading.to_vec()];
    rows.extend(rule.requests.iter().map(|request| row(request, names)));
    format!("{text}\n\n{}", table(&rows))
}

fn row(request: &ApprovalRequest, names: &LabelCatalogue) -> Vec<String> {
    let first = request.requested_by;
    let mut by = match request.approved_by {
        Some(second) => format!("operators {first} and {second}"),
        None => format!("operator {first}"),
    };
    if !request.reason.is_empty() {
        by += &format!(": {}", request.reason);
    }
    vec![
        by,
        readable_duration(request.expires_in_ms),
        command_for(request.number, &request.subject, names),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use metadata::Refusal;

    #[derive(Debug, Parser)]
    struct CommandLine {
        #[command(subcommand)]
        action: Action,
    }

    fn read(words: &[&str]) -> Option<Action> {
        let words = ["key"].iter().chain(words);
        let read = CommandLine::try_parse_from(words);
        read.ok().map(|line| line.action)
    }

    /// A rule names one operator or two, and an approval one user and one label.
    /// Method: a table of command lines.
    #[test]
    fn commands_are_read() {
        for (words, good) in [
            (&["rule"][..], true),
            (&["rule", "--operators", "1"], true),
            (&["rule", "--operators", "2"], true),
            (&["rule", "--operators", "0"], false),
            (&["rule", "--operators", "3"], false),
            (&["approve", "ada", "--label", "level 2"], true),
            (&["approve", "ada"], false),
            (&["approve", "--label", "level 2"], false),
            (&["approve", "a b", "--label", "level 2"], false),
            (&["approve", "ada", "--label", "2"], false),
        ] {
            assert_eq!(read(words).is_some(), good, "{words:?}");
        }
    }

    /// The refusal of a key names the command that approves it.
    #[test]
    fn a_refusal_names_the_command() {
        let label = "level 2 compartments 3,5 released to 7";
        let read = read(&["approve", "ada", "--label", label]);
        let Some(Action::Approve {
            user,
            label: LabelArg::Label(label),
        }) = read
        else {
            panic!("{read:?}");
        };
        let subject = ApprovalSubject::AddKey {
            user: user.clone(),
            label: label.clone(),
        };
        let refusal = Refusal::NotApproved { user, label }.to_string();
        assert!(
            refusal.contains(&format!(
                "`{}`",
                command_for(1, &subject, &LabelCatalogue::default())
            )),
            "{refusal}"
        );
    }

    /// An operator sees what another one has approved, and the command for it.
    #[test]
    fn requests_are_shown() {
        let asked = ApprovalRequest {
            number: 1,
            subject: ApprovalSubject::OneOperator,
            requested_by: 1,
            approved_by: None,
            reason: "by plan".to_owned(),
            expires_in_ms: 3_600_000,
        };
        let rule = KeyRule {
            operators: 2,
            requests: vec![asked],
        };
        let text = shown_rule(&rule, &LabelCatalogue::default());
        assert!(text.starts_with("two operators must approve"), "{text}");
        let row = "operator 1: by plan  0 d 1 h 0 min  strongroom key rule --operators 1";
        assert!(text.ends_with(row), "{text}");
    }
}
