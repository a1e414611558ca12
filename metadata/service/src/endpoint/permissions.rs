//! Which role may make which call. For the calls of services, their declarations say it.

use ca::{Role, registered_role};
use messages::calls::{CERTIFICATES_PATH, LEADER_PATH};
use messages::certificates::CertificateRole;
use messages::service::CallSpec;
use messages::{
    account_calls, admin_calls, enrolment_calls, metadata_calls, upkeep_calls, usage_calls,
};

/// Whether a role may make the call with this path. `call` is its declaration, if it has one.
pub(super) fn is_allowed(role: Role, path: &str, call: Option<&CallSpec>) -> bool {
    if let Some(call) = call {
        let role = match role {
            Role::Metadata => Some(CertificateRole::Metadata),
            other => registered_role(other),
        };
        return role.is_some_and(|role| call.callers.contains(&role));
    }
    if path == LEADER_PATH || path == CERTIFICATES_PATH {
        return true;
    }
    // Calls of later builds are let through to the services that the role uses, so that the caller gets a 404.
    let services: &[&str] = match role {
        // Raft's calls are among these.
        Role::Metadata => return !path.starts_with(admin_calls::PREFIX),
        Role::Gateway => &[
            metadata_calls::PREFIX,
            account_calls::PREFIX,
            usage_calls::PREFIX,
            upkeep_calls::PREFIX,
            enrolment_calls::PREFIX,
        ],
        Role::Storage => &[upkeep_calls::PREFIX, enrolment_calls::PREFIX],
        Role::Operator => &[admin_calls::PREFIX],
        _ => &[],
    };
    services.iter().any(|prefix| path.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request_router::ADMITTED_ROLES;
    use messages::{all_calls, find_call};
    use metadata_audit::{audit_kind, audit_rule};
    use std::collections::BTreeSet;

    /// Who may make a call, whether it may be repeated and how the audit records it change only on purpose.
    /// Method: a line for each call, and for paths that this build does not know, compared with
    /// `tests/permissions.txt`. `/leader`, `/certificates` and `/raft/…` are answered before the audit sees them.
    #[test]
    fn permissions_stay_the_same() {
        let known = all_calls().map(|call| (call.path, format!("{:?}", call.retry)));
        let others = [
            LEADER_PATH,
            CERTIFICATES_PATH,
            "/raft/vote",
            "/new",
            "/metadata/new",
            "/accounts/new",
            "/usages/new",
            "/upkeep/new",
            "/members/new",
            "/members/new/new",
            "/members/trails/new",
            "/enrolment/new",
        ];
        let line = |(path, retry): (&str, String)| {
            let roles = ADMITTED_ROLES
                .iter()
                .filter(|role| is_allowed(**role, path, find_call(path)));
            let roles: Vec<_> = roles.map(|role| role.name()).collect();
            let audit =
                audit_kind(audit_rule(path)).map_or("-".to_owned(), |kind| format!("{kind:?}"));
            format!("{path:<45} {retry:<14} {audit:<8} {}", roles.join(" "))
        };
        let others = others.map(|path| (path, "-".to_owned()));
        let found: BTreeSet<String> = known.chain(others).map(line).collect();
        let kept = include_str!("../../tests/permissions.txt").lines();
        let kept: BTreeSet<String> = kept.map(str::to_owned).collect();
        let differing: Vec<&str> = found
            .symmetric_difference(&kept)
            .map(|line| &**line)
            .collect();
        assert!(
            differing.is_empty(),
            "these lines are only in the code, or only in tests/permissions.txt:\n{}",
            differing.join("\n")
        );
    }

    /// No declared scope is ignored: the router applies scopes only to these services.
    #[test]
    fn only_scoped_services_declare_scopes() {
        let scoped = [
            metadata_calls::PREFIX,
            account_calls::PREFIX,
            usage_calls::PREFIX,
            upkeep_calls::PREFIX,
        ];
        for call in all_calls().filter(|call| call.scope != "none") {
            let is_applied = scoped.iter().any(|prefix| call.path.starts_with(prefix));
            assert!(is_applied, "{}: {}", call.path, call.scope);
        }
    }
}
