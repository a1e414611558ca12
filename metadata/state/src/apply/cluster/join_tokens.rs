//! Servers that join with a token.
//!
//! ```text
//! AddToken -> number --UseToken(key)--> a server's id; the same key gets the same answer again, no other key gets one
//! ```
//!
//! The order of the log decides who uses a token: of two servers that present it, one joins. The log holds neither the
//! token's secret nor a private key. The authority signs what the reply allows.

use super::certificates;
use crate::apply::ApplyResult;
use crate::apply::cluster::allocate_ids;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{ClusterIdKind, NODES, NodeRow, TOKENS, TokenRow, TokenUse};
use messages::admin::ServerRole;
use messages::metadata::WallTime;
use types::Label;
use types::id::NodeId;

/// Most tokens that have not expired.
pub const MAX_TOKENS: usize = 1000;

pub(in crate::apply) fn add_token(
    txn: &mut Txn<'_>,
    role: ServerRole,
    lifetime_ms: u64,
    label: Option<&Label>,
) -> ApplyResult {
    let now = cluster_time_ms(txn)?;
    let tokens: Vec<_> = TOKENS.entries(txn, &[]).collect::<Result<_, _>>()?;
    let (over, living): (Vec<_>, Vec<_>) = tokens
        .into_iter()
        .partition(|(_, row)| row.expires_ms <= now);
    if living.len() >= MAX_TOKENS {
        return Err(Refusal::TooManyTokens.into());
    }
    let number = allocate_ids(txn, ClusterIdKind::Token, 1)?;
    for (token, _) in over {
        TOKENS.delete(txn, &token);
        certificates::forget_token(txn, token)?;
    }
    let row = TokenRow {
        role,
        expires_ms: now.saturating_add(lifetime_ms),
        used: None,
        label: label.cloned(),
    };
    TOKENS.put(txn, &number, &row);
    Ok(Reply::Token(number))
}

pub(in crate::apply) fn remove_token(txn: &mut Txn<'_>, token: u64) -> ApplyResult {
    TOKENS.delete(txn, &token);
    certificates::forget_token(txn, token)?;
    Ok(Reply::Done)
}

pub(in crate::apply) fn use_token(
    txn: &mut Txn<'_>,
    wall: WallTime,
    token: u64,
    key: &[u8; 32],
    address: Option<&String>,
) -> ApplyResult {
    let now = cluster_time_ms(txn)?;
    let row = TOKENS.get(txn, &token)?.filter(|row| row.expires_ms > now);
    let Some(row) = row else {
        return Err(Refusal::TokenInvalid.into());
    };
    let (role, label) = (row.role, row.label.clone());
    match &row.used {
        Some(used) if used.key == *key => {
            let node = used.node;
            // A removed server does not come back with its old token.
            let known = NODES.get(txn, &node)?;
            if known.is_none_or(|row| row.removed.is_some()) {
                return Err(Refusal::TokenInvalid.into());
            }
            Ok(Reply::Enrolled { node, role, label })
        }
        Some(_) => Err(Refusal::TokenInvalid.into()),
        None => {
            let node = NodeId::new(allocate_ids(txn, ClusterIdKind::Node, 1)?);
            let joined = NodeRow {
                admitted: wall,
                role: Some(role),
                address: address.cloned(),
                removed: None,
                held: false,
                label: label.clone(),
                rack: None,
                reader: false,
            };
            NODES.put(txn, &node, &joined);
            certificates::record_join(txn, wall, (role, node), *key)?;
            let used = Some(TokenUse { key: *key, node });
            TOKENS.put(txn, &token, &TokenRow { used, ..row });
            Ok(Reply::Enrolled { node, role, label })
        }
    }
}
