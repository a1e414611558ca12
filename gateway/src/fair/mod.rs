//! Fair shares: whose work a request is. The data path serves the users' [`Share`](client::Share)s by their weights.
//!
//! ```text
//! users   those who have sent requests lately
//! meter   one request, whose work runs in the scope of its user's share
//! body    a response that is read in that scope
//! ```

mod body;
mod meter;
mod users;

pub(crate) use meter::Meter;
pub(crate) use users::ActiveUsers;
