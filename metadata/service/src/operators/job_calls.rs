//! Answers operators and monitors who list the background jobs.

use super::CallingOperator;
use ca::Role;
use messages::jobs::ServerJobs;
use messages::metadata::MetadataError;

messages::job_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn jobs(&self) -> Result<Vec<ServerJobs>, MetadataError> {
        let mut servers = self.server().health.jobs_of_cluster().await?;
        if self.role != Role::Operator {
            let jobs = servers
                .iter_mut()
                .flat_map(|server| server.jobs.iter_mut().flatten());
            for error in jobs.filter_map(|job| job.last_error.as_mut()) {
                error.text.clear();
            }
        }
        Ok(servers)
    }
}
