//! Fair shares: whose work a request is, what it costs, and whether a ceiling allows it.
//!
//! ```text
//! meter      one request. Its work runs in the scope of its user's share, which the data path serves by weight
//! body       bodies that are counted, and paused at a ceiling
//! job        the name of a request's job
//! users      those who have sent requests lately
//! people     the people in a role, who divide its share and its ceilings
//! tally      what a user has done, by bucket and job
//! ceilings   this gateway's part of the ceilings of a user or tenant
//! allowance  what the ceilings of a user and of its tenant allow it together
//! reporter   tells the metadata leader each second, and applies its answer
//! ```
//!
//! No request waits for the leader, and none takes a lock that all users share. A ceiling refuses a request before any
//! object is looked up, so a storm of refusals costs the metadata servers and the audit nothing.

mod allowance;
mod body;
mod ceilings;
mod job;
mod meter;
mod people;
mod reporter;
mod tally;
mod users;

pub(crate) use body::UploadMeter;
pub(crate) use job::job_name;
pub(crate) use meter::Meter;
pub(crate) use reporter::Reporter;
pub(crate) use users::ActiveUsers;
