//! Replication to other sites: a service for each table `[replication.SITE]` of the file.
//!
//! ```text
//! named_files.rs   checks the access keys and certificates that a table names
//! machine.rs       asks the machines what they have, and restarts a service for an upgrade
//! plan.rs          the steps from there to the file
//! ```
//!
//! The service is a client, and no server: the cluster does not know it. Its machine has a folder, with the options in
//! `environment` and the keys in `credentials`. In the file's commands its role is `replication@SITE`, which also names
//! the instance of its systemd unit.
//!
//! A secret travels only on standard input, into a file that nobody else may read.

pub(crate) mod machine;
mod named_files;
pub(super) mod plan;
#[cfg(test)]
mod tests;

use crate::access_keys;
use crate::description::replication::{Replication, Trust};

/// The files in the folder of a service.
const ENVIRONMENT: &str = "environment";
const CREDENTIALS: &str = "credentials";
const CA: &str = "ca.pem";
const TARGET_CA: &str = "target-ca.pem";
const FILES: [&str; 4] = [ENVIRONMENT, CREDENTIALS, CA, TARGET_CA];

impl Replication {
    /// What `{role}` stands for.
    fn role(&self) -> String {
        format!("replication@{}", self.site)
    }

    /// Its file `environment`, which systemd and a shell read alike. Paths begin at its folder.
    fn environment(&self) -> Vec<String> {
        let mut options: Vec<String> = self.buckets.iter().map(|it| format!("s3://{it}")).collect();
        if options.is_empty() {
            options.push("--all".to_owned());
        }
        options.push(format!("--target-endpoint {}", self.target_endpoint));
        options.push(format!("--target-profile {}", access_keys::TARGET_PROFILE));
        options.extend(
            self.target_ca
                .as_ref()
                .map(|_| format!("--target-ca {TARGET_CA}")),
        );
        options.extend(self.bandwidth.map(|rate| format!("--bandwidth {rate}")));
        options.extend(self.interval_seconds.map(|it| format!("--interval {it}")));
        let mut lines = vec![
            format!("AWS_ENDPOINT_URL={}", self.endpoint),
            format!("AWS_SHARED_CREDENTIALS_FILE={CREDENTIALS}"),
            format!("AWS_PROFILE={}", access_keys::SOURCE_PROFILE),
        ];
        if self.ca != Trust::System {
            lines.push(format!("AWS_CA_BUNDLE={CA}"));
        }
        lines.push(format!("REPLICATION_OPTIONS=\"{}\"", options.join(" ")));
        lines
    }
}
