//! Approvals by two operators.

use super::CallingOperator;
use crate::limits::bounded_label;
use messages::approvals::{ApprovalRequest, ApprovalSubject, KeyRule};
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{ApprovalCommand, ClusterCommand, Command};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{APPROVALS, TWO_OPERATORS};
use types::cluster_settings::{SettingChange, SettingsReport};

messages::approval_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn key_rule(&self) -> Result<KeyRule, MetadataError> {
        self.server().read(read_rule).await
    }

    async fn cluster_settings(&self) -> Result<SettingsReport, MetadataError> {
        self.registrar.settings_report().await
    }

    async fn set_cluster_setting(
        &self,
        name: String,
        value: String,
    ) -> Result<SettingChange, MetadataError> {
        self.registrar
            .change_setting(self.number, name, &value)
            .await
    }

    async fn decide(&self, command: ApprovalCommand) -> Result<Reply, MetadataError> {
        let server = self.server();
        let command = ClusterCommand::Approval(command);
        server.core.propose(Command::Cluster(command)).await
    }

    async fn require_two_operators(&self) -> Result<(), MetadataError> {
        self.decide(ApprovalCommand::RequireTwo).await?;
        tracing::warn!(
            operator = self.number,
            "two operators have to approve access keys from now on"
        );
        Ok(())
    }

    async fn request_approval(&self, subject: ApprovalSubject) -> Result<u64, MetadataError> {
        if let ApprovalSubject::AddKey { label, .. } = &subject {
            bounded_label(label)?;
        }
        // Nothing here checks the name, or the feature level that it needs.
        if let ApprovalSubject::Setting { .. } = &subject {
            let text = "operators ask for a setting with `strongroom settings set`";
            return Err(MetadataError::Malformed(text.to_owned()));
        }
        let is_later = match &subject {
            ApprovalSubject::Site { .. }
            | ApprovalSubject::Export(_)
            | ApprovalSubject::Admit { .. }
            | ApprovalSubject::Directory { .. }
            | ApprovalSubject::EraseList { .. }
            | ApprovalSubject::GiveUp { .. } => true,
            ApprovalSubject::Destroy { targets, .. } => {
                targets.iter().any(DestructionTarget::is_record)
            }
            _ => false,
        };
        if is_later {
            return Err(MetadataError::Malformed(
                "operators ask for this with its own command".to_owned(),
            ));
        }
        let by = self.number;
        let requested = self.decide(ApprovalCommand::Request { by, subject });
        let Reply::Ids { first: number, .. } = requested.await? else {
            return Err(unexpected_reply());
        };
        tracing::warn!(operator = by, number, "an operator asks for an approval");
        Ok(number)
    }

    async fn approve_request(&self, number: u64) -> Result<bool, MetadataError> {
        let by = self.number;
        match self.decide(ApprovalCommand::Approve { by, number }).await? {
            Reply::Done => {
                tracing::warn!(
                    operator = by,
                    number,
                    "two operators have approved a request"
                );
                Ok(true)
            }
            Reply::Ids { .. } => Ok(false),
            _ => Err(unexpected_reply()),
        }
    }
}

fn read_rule(store: &Store) -> Result<KeyRule, StoreError> {
    let now_ms = cluster_time_ms(store)?;
    let mut requests = Vec::new();
    for row in APPROVALS.entries(store, &[]) {
        let (number, row) = row?;
        if !row.used && now_ms < row.expires_ms {
            requests.push(ApprovalRequest {
                number,
                subject: row.subject,
                requested_by: row.requested_by,
                approved_by: row.approved_by,
                reason: row.reason,
                expires_in_ms: row.expires_ms - now_ms,
            });
        }
    }
    let operators = match TWO_OPERATORS.contains(store, &())? {
        true => 2,
        false => 1,
    };
    Ok(KeyRule {
        operators,
        requests,
    })
}
