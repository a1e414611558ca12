//! Fair shares across gateways: the rules that operators set, and what the leader makes of the gateways' reports.
//!
//! | module | job |
//! | --- | --- |
//! | `division` | how weights and ceilings are divided among gateways |
//! | `ledger` | who is active at which gateway, and what each gateway gets |
//! | `people` | the same for the people of a role |
//! | `traffic` | who uses what, for operators |
//!
//! Only the rules are in the log. A new leader knows the rest again after one report of each gateway.

mod division;
mod ledger;
mod people;
mod traffic;

use super::Usage;
use ledger::{Ledger, RuledReport};
use messages::accounts::is_user_name;
use messages::metadata::MetadataError;
use messages::shares::{
    Allotments, MAX_REPORTED_PEOPLE, MAX_REPORTED_ROWS, MAX_REPORTED_USERS, ShareChange,
    ShareHolder, ShareOverview, ShareRule, TrafficRow, UserReport, is_job_name, is_person_name,
};
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, ROLES, SHARE_RULES, USERS};
use parking_lot::Mutex;
use tokio::time::Instant;
use traffic::Traffic;
use types::NodeId;

/// The most rows of an overview. The names of each are looked up.
const MAX_SHOWN_ROWS: u32 = 2000;

/// What a leader remembers of the reports.
#[derive(Default)]
pub(crate) struct ShareReports {
    ledger: Mutex<Ledger>,
    traffic: Mutex<Traffic>,
}

impl Usage {
    pub(crate) async fn set_share(
        &self,
        holder: ShareHolder,
        change: ShareChange,
    ) -> Result<ShareRule, MetadataError> {
        if let ShareHolder::Tenant(tenant) | ShareHolder::Anonymous(tenant) = holder {
            // A rule can be removed also when nothing else is left of its tenant.
            if self.share_rule(holder.clone()).await? == ShareRule::default() {
                self.require_tenant(tenant).await?;
            }
        } else if !is_user(&holder) {
            return Err(MetadataError::NoSuchUser);
        }
        let set = ClusterCommand::SetShare {
            holder: holder.clone(),
            change,
        };
        match self.core.propose(Command::Cluster(set)).await? {
            Reply::Done => self.share_rule(holder).await,
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn report_traffic(
        &self,
        gateway: NodeId,
        users: Vec<UserReport>,
    ) -> Result<Allotments, MetadataError> {
        check_report(&users)?;
        let with_rules = move |store: &Store| {
            let ruled = users.into_iter().map(|report| {
                Ok(RuledReport {
                    user: rule_of(store, &report.user)?,
                    tenant: rule_of(store, &ShareHolder::Tenant(report.tenant))?,
                    report,
                })
            });
            ruled.collect::<Result<Vec<_>, StoreError>>()
        };
        let ruled = self.core.read(with_rules).await?;
        let (now, wall) = (Instant::now(), self.core.log.wall_now());
        let reports = ruled.iter().map(|ruled| &ruled.report);
        self.shares.traffic.lock().record(reports, now, wall);
        Ok(self.shares.ledger.lock().answer(gateway, &ruled, now))
    }

    pub(crate) async fn shares(&self, rows: u32) -> Result<ShareOverview, MetadataError> {
        let most = rows.min(MAX_SHOWN_ROWS) as usize;
        let (mut rows, left_out) = self.shares.traffic.lock().busiest(most, Instant::now());
        let (people, people_left_out) = self
            .shares
            .traffic
            .lock()
            .busiest_people(most, Instant::now());
        let overview = move |store: &Store| {
            rows.iter_mut().try_for_each(|row| add_names(store, row))?;
            Ok(ShareOverview {
                rules: SHARE_RULES.entries(store, &[]).collect::<Result<_, _>>()?,
                rows,
                left_out,
                people,
                people_left_out,
            })
        };
        self.core.read(overview).await
    }

    async fn share_rule(&self, holder: ShareHolder) -> Result<ShareRule, MetadataError> {
        self.core.read(move |store| rule_of(store, &holder)).await
    }
}

fn rule_of(store: &Store, holder: &ShareHolder) -> Result<ShareRule, StoreError> {
    Ok(SHARE_RULES.get(store, holder)?.unwrap_or_default())
}

/// Names of buckets are looked up for each overview, so that none outlives its bucket.
fn add_names(store: &Store, row: &mut TrafficRow) -> Result<(), StoreError> {
    row.user_id = match &row.user {
        ShareHolder::User(name) => USERS.get(store, name)?.map(|found| found.user.id),
        ShareHolder::Role(name) => ROLES.get(store, name)?.map(|found| found.id),
        ShareHolder::Tenant(_) | ShareHolder::Anonymous(_) => None,
    };
    if let Some(bucket) = &row.bucket {
        row.bucket_name = BUCKETS.get(store, bucket)?.map(|found| found.bucket.name);
    }
    Ok(())
}

fn is_user(holder: &ShareHolder) -> bool {
    match holder {
        ShareHolder::User(name) | ShareHolder::Role(name) => is_user_name(name),
        ShareHolder::Anonymous(_) => true,
        ShareHolder::Tenant(_) => false,
    }
}

/// The names in a report reach the terminals of operators.
fn check_report(users: &[UserReport]) -> Result<(), MetadataError> {
    let rows = || users.iter().flat_map(|user| &user.rows);
    let people = || users.iter().flat_map(|user| &user.people);
    let is_valid = users.len() <= MAX_REPORTED_USERS
        && rows().count() <= MAX_REPORTED_ROWS
        && users.iter().all(|report| is_user(&report.user))
        && rows().all(|row| is_job_name(&row.job))
        && people().count() <= MAX_REPORTED_PEOPLE
        && people().all(|person| is_person_name(&person.name));
    match is_valid {
        true => Ok(()),
        false => Err(MetadataError::Malformed(format!(
            "a report has up to {MAX_REPORTED_USERS} users, {MAX_REPORTED_PEOPLE} people and {MAX_REPORTED_ROWS} rows, with valid names of users, people and jobs"
        ))),
    }
}
