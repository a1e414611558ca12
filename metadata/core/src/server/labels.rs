//! The names of labels.

use super::Core;
use crate::errors::unexpected_reply;
use messages::labels::{GuardedChange, LabelLoad};
use messages::metadata::MetadataError;
use metadata_state::command::{ClusterCommand, Command, LabelWord};
use metadata_state::queries::label_names::label_change;
use metadata_state::reply::Reply;
use metadata_state::tables::LABEL_NAMES;
use types::label_catalogue::LabelEntry;
use types::{Label, LabelCatalogue};

impl Core {
    /// The names of all labels.
    pub async fn label_names(&self) -> Result<Vec<LabelEntry>, MetadataError> {
        let row = self.read(|store| LABEL_NAMES.get(store, &()));
        Ok(row.await?.unwrap_or_default().entries)
    }

    /// A label in names, for a message.
    pub async fn label_text(&self, label: &Label) -> Result<String, MetadataError> {
        let names = LabelCatalogue::of_checked(self.label_names().await?);
        Ok(names.text(label))
    }

    /// What would need two operators if these entries replaced the present ones.
    ///
    /// # Errors
    /// When an entry is not allowed, or the service does not answer.
    pub async fn review_labels(
        &self,
        entries: Vec<LabelEntry>,
    ) -> Result<Vec<GuardedChange>, MetadataError> {
        let words = checked_words(&entries)?;
        let change = self.read(move |store| label_change(store, &entries, &words));
        Ok(change.await?.guarded)
    }

    /// Replaces all entries for an operator, or asks for that as one of two.
    ///
    /// # Errors
    /// When an entry is not allowed, or the service does not answer.
    pub async fn load_labels(
        &self,
        by: u64,
        entries: Vec<LabelEntry>,
    ) -> Result<LabelLoad, MetadataError> {
        let words = checked_words(&entries)?;
        let load = ClusterCommand::NameLabels { by, entries, words };
        match self.propose(Command::Cluster(load)).await? {
            Reply::Done => {
                tracing::warn!(operator = by, "the names of labels were changed");
                Ok(LabelLoad::Loaded)
            }
            Reply::Ids { first: request, .. } => {
                tracing::warn!(
                    operator = by,
                    request,
                    "an operator asks to change names of labels that are in use"
                );
                Ok(LabelLoad::Waiting { request })
            }
            _ => Err(unexpected_reply()),
        }
    }
}

/// What the names of these entries mean, if no text could mean two labels.
fn checked_words(entries: &[LabelEntry]) -> Result<Vec<LabelWord>, MetadataError> {
    if let Err(bad) = LabelCatalogue::new(entries.to_vec()) {
        let entry = &entries[bad.position];
        let text = format!("{} {}: {bad}", entry.kind, entry.number);
        return Err(MetadataError::Malformed(text));
    }
    Ok(entries.iter().flat_map(LabelWord::of_entry).collect())
}
