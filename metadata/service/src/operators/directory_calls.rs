//! Answers operators who manage directories.

use super::CallingOperator;
use messages::directories::{
    ApprovedDirectory, Directory, DirectoryChange, DirectoryCheck, DirectorySecrets,
};
use messages::metadata::MetadataError;

messages::directory_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn approved_directories(&self) -> Result<Vec<ApprovedDirectory>, MetadataError> {
        self.server().accounts.approved_directories().await
    }

    async fn set_directory(
        &self,
        directory: Directory,
        secrets: DirectorySecrets,
    ) -> Result<DirectoryChange, MetadataError> {
        let accounts = &self.server().accounts;
        accounts
            .set_directory(self.number, directory, secrets)
            .await
    }

    async fn remove_directory(&self, name: String) -> Result<(), MetadataError> {
        let accounts = &self.server().accounts;
        accounts.remove_directory(self.number, name).await
    }

    async fn sign_out(
        &self,
        directory: String,
        person: Option<String>,
    ) -> Result<(), MetadataError> {
        let accounts = &self.server().accounts;
        accounts.sign_out(self.number, directory, person).await
    }

    async fn check_directory(
        &self,
        name: String,
        person: Option<String>,
    ) -> Result<DirectoryCheck, MetadataError> {
        self.server().accounts.check_directory(name, person).await
    }
}
