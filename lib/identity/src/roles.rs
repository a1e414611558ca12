//! Whether the roles of a directory's rules can give anybody a session.

use messages::directories::{Directory, UnusableRoles};
use messages::roles::Role;
use policy::{Policy, PolicyKind};

/// Judges the roles that a directory's rules name. `roles` has at least those of them that exist.
pub fn unusable_roles(directory: &Directory, roles: &[Role]) -> UnusableRoles {
    let mut unusable = UnusableRoles::default();
    for name in directory.roles() {
        let role = roles.iter().find(|role| role.name == name);
        let Some((tenant, trust)) = role.and_then(|it| Some((it.tenant, it.trust.as_ref()?)))
        else {
            unusable.missing.push(name);
            continue;
        };
        let (account, provider) = (tenant.get(), directory.provider());
        let provider = format!("arn:aws:iam::{account:012}:oidc-provider/{provider}");
        let trust = Policy::parse(trust, PolicyKind::Trust);
        if !trust.is_ok_and(|trust| trust.may_admit_identities_of(&provider)) {
            unusable.untrusting.push(name);
        }
    }
    unusable
}
