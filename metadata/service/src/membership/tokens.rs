//! Tokens, with which servers join the cluster.

use super::Registrar;
use ca::{AuthorityError, MAX_LABEL_IDS};
use messages::admin::{NewToken, ServerRole, TOKEN_LIFETIME_SECONDS, TokenInfo, TokenText};
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_state::command::ClusterCommand;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::TOKENS;
use std::time::Duration;
use types::Label;

impl Registrar {
    pub(crate) async fn make_token(
        &self,
        role: ServerRole,
        label: Option<Label>,
        seconds: u64,
    ) -> Result<NewToken, MetadataError> {
        let config = self.member.require_config()?;
        if !TOKEN_LIFETIME_SECONDS.contains(&seconds) {
            let (least, most) = (TOKEN_LIFETIME_SECONDS.start(), TOKEN_LIFETIME_SECONDS.end());
            let text = format!("a token lives for {least} to {most} seconds");
            return Err(MetadataError::Malformed(text));
        }
        if let Some(label) = &label {
            check_gateway_label(label)?;
        }
        self.confirm_wall().await?;
        let reply = self.member.propose(ClusterCommand::AddToken {
            role,
            lifetime_ms: seconds * 1000,
            label,
        });
        let Reply::Token(number) = reply.await? else {
            return Err(unexpected_reply());
        };
        let (_, servers) = self.node().membership();
        let valid = Duration::from_secs(seconds);
        let token = config
            .authority
            .token(config.cluster, number, role, valid, servers);
        let token = token.map_err(|error| signing_error(&error))?;
        self.certificates.note_token(&token).await?;
        let text = token.text();
        tracing::info!(number, ?role, seconds, "a token was made");
        let text = TokenText::new(text.to_string());
        Ok(NewToken { number, text })
    }

    pub(crate) async fn tokens(&self) -> Result<Vec<TokenInfo>, MetadataError> {
        self.server().read(read_tokens).await
    }
}

/// Checks that a gateway may be limited to this label.
fn check_gateway_label(label: &Label) -> Result<(), MetadataError> {
    let ids = label.compartments.len() + label.releasability.len();
    if ids > MAX_LABEL_IDS {
        let text = format!(
            "a label of {ids} compartments and nations; a gateway's may have {MAX_LABEL_IDS}"
        );
        return Err(MetadataError::Malformed(text));
    }
    Ok(())
}

fn read_tokens(store: &Store) -> Result<Vec<TokenInfo>, StoreError> {
    let now = cluster_time_ms(store)?;
    let mut tokens = Vec::new();
    for row in TOKENS.entries(store, &[]) {
        let (number, row) = row?;
        tokens.push(TokenInfo {
            number,
            role: row.role,
            expires_in_ms: row.expires_ms.saturating_sub(now),
            used_by: row.used.map(|used| used.node),
            label: row.label,
        });
    }
    Ok(tokens)
}

fn signing_error(error: &AuthorityError) -> MetadataError {
    tracing::error!(%error, "a certificate could not be made");
    MetadataError::Unavailable(error.to_string())
}
