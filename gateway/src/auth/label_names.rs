//! The names of labels, as far as this gateway may know them.

use messages::AccountService;
use messages::metadata::MetadataError;
use types::label_catalogue::LabelEntry;

/// Reads all names. Metadata servers of an earlier build know none.
pub(crate) async fn read(accounts: &dyn AccountService) -> Result<Vec<LabelEntry>, MetadataError> {
    match accounts.label_names().await {
        Err(MetadataError::NoSuchCall) => Ok(Vec::new()),
        read => read,
    }
}
