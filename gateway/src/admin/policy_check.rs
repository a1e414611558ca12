//! Reviews all stored policies, for `strongroom policy check`.
//!
//! It changes nothing. The result has findings and no documents, because a bucket's policy can contain names of objects.

use crate::auth::caller::account_id;
use messages::AccountService;
use messages::metadata::{Bucket, BucketSetting, MetadataError};
use messages::policies::PolicyHolder;
use policy::{Finding, FindingKind, Policy, PolicyKind};
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt::Display;
use types::TenantId;

/// What a review of stored policies has found.
#[derive(Debug, Default, Serialize)]
pub struct PolicyCheck {
    /// How many policies were reviewed.
    pub checked: usize,
    /// The statements that need attention.
    pub findings: Vec<PolicyFinding>,
    /// What could not be reviewed, and why.
    pub unchecked: Vec<String>,
    /// The directories and providers, each with whether it gives more than `sub`. Empty without a directory.
    #[serde(skip)]
    pub claim_sources: Vec<(String, bool)>,
}

#[derive(Debug, Serialize)]
pub struct PolicyFinding {
    /// Such as `bucket corpus`, or `user alice, policy read`.
    pub policy: String,
    /// The statement, and what was found.
    #[serde(flatten)]
    pub finding: Finding,
}

impl PolicyCheck {
    /// Reviews the policy of a bucket, or notes why it could not be read.
    pub fn add_bucket(&mut self, bucket: &Bucket, read: Result<Option<String>, impl Display>) {
        let name = bucket.name.as_str();
        // Buckets at different labels can have the same name.
        let shown = format!("bucket {name} (id {})", bucket.id.get());
        match read {
            Ok(Some(text)) => self.add(shown, &text, PolicyKind::Bucket { name }, bucket.tenant),
            Ok(None) => {}
            Err(error) => self.unchecked.push(format!("{shown}: {error}")),
        }
    }

    /// Reviews the policies of all users, groups, roles and tenants.
    ///
    /// # Errors
    /// The metadata servers do not answer, or the caller is limited to a label.
    pub async fn add_accounts(
        &mut self,
        accounts: &dyn AccountService,
    ) -> Result<(), MetadataError> {
        let mut holders = Vec::new();
        for user in accounts.users(None).await? {
            holders.push((
                format!("user {}", user.name),
                user.tenant,
                PolicyHolder::User(user.name),
            ));
        }
        for group in accounts.groups(None).await? {
            holders.push((
                format!("group {}", group.name),
                group.tenant,
                PolicyHolder::Group(group.name),
            ));
        }
        let roles = accounts.roles(None, None).await?;
        self.learn_claim_sources(accounts, roles.iter().map(|it| it.tenant).collect())
            .await?;
        for role in roles {
            let shown = format!("role {}", role.name);
            if let Some(trust) = &role.trust {
                self.add(
                    format!("{shown}, trust policy"),
                    trust,
                    PolicyKind::Trust,
                    role.tenant,
                );
            }
            holders.push((shown, role.tenant, PolicyHolder::Role(role.name)));
        }
        let tenants: BTreeSet<TenantId> = holders.iter().map(|(_, tenant, _)| *tenant).collect();
        for tenant in tenants {
            holders.push((
                format!("account {}", account_id(tenant)),
                tenant,
                PolicyHolder::Tenant(tenant),
            ));
        }
        for (shown, tenant, holder) in holders {
            match accounts.policies(holder, None).await {
                // Attached policies are among those of their tenant.
                Ok(policies) => {
                    for policy in policies.into_iter().filter(|policy| !policy.attached) {
                        let shown = format!("{shown}, policy {}", policy.name);
                        self.add(shown, &policy.document, PolicyKind::User, tenant);
                    }
                }
                Err(error) => self.unchecked.push(format!("{shown}: {error}")),
            }
        }
        Ok(())
    }

    async fn learn_claim_sources(
        &mut self,
        accounts: &dyn AccountService,
        tenants: BTreeSet<TenantId>,
    ) -> Result<(), MetadataError> {
        let offers = accounts.directory_offers().await?;
        for tenant in tenants.into_iter().filter(|_| !offers.is_empty()) {
            let providers = accounts
                .policies(PolicyHolder::Providers(tenant), None)
                .await?;
            self.claim_sources
                .extend(providers.into_iter().map(|it| (it.name, true)));
        }
        for offer in offers {
            self.claim_sources
                .push((offer.name, offer.issuer.is_some()));
            self.claim_sources.extend(
                offer
                    .issuer
                    .map(|it| (it.replacen("https://", "", 1), true)),
            );
        }
        Ok(())
    }

    /// Forgets the statements that are reported only because an upgrade has changed their effect.
    pub fn omit_changes(&mut self) {
        self.findings.retain(|found| match found.finding.kind {
            FindingKind::Changes | FindingKind::GetsClaims => false,
            FindingKind::NeverApplies | FindingKind::UnknownKey => true,
        });
    }

    fn add(&mut self, shown: String, document: &str, kind: PolicyKind<'_>, tenant: TenantId) {
        let policy = match Policy::parse(document, kind) {
            Ok(policy) => policy,
            Err(error) => return self.unchecked.push(format!("{shown}: {error}")),
        };
        self.checked += 1;
        let absent = policy.review_claims(|from, claim| {
            let gives = |(name, gives_all): &(String, bool)| {
                name.eq_ignore_ascii_case(from) && (*gives_all || claim == "sub")
            };
            self.claim_sources.is_empty() || self.claim_sources.iter().any(gives)
        });
        let findings = policy.review(&account_id(tenant)).into_iter().chain(absent);
        self.findings.extend(findings.map(|finding| PolicyFinding {
            policy: shown.clone(),
            finding,
        }));
    }
}

/// Whether a bucket has a policy of its own. A data set version has that of its bucket.
pub fn has_own_policy(bucket: &Bucket) -> bool {
    bucket.dataset.is_none() && bucket.setting(BucketSetting::Policy).is_some()
}
