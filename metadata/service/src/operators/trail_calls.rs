//! Answers operators and auditors who read the audit trail.

use super::CallingOperator;
use messages::metadata::MetadataError;
use messages::trail::{TrailAnchor, TrailCheckpoint, TrailPage, TrailPosition, TrailQuery};

messages::trail_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn trail(&self, from: Option<TrailPosition>) -> Result<TrailPage, MetadataError> {
        self.signed_page(from, None).await
    }

    async fn search_trail(
        &self,
        from: Option<TrailPosition>,
        query: TrailQuery,
    ) -> Result<TrailPage, MetadataError> {
        match query.former {
            Some(former) => {
                self.server()
                    .audit
                    .stored_trail_page(former, from, query)
                    .await
            }
            None => self.signed_page(from, Some(query)).await,
        }
    }

    /// The first page has a checkpoint.
    async fn signed_page(
        &self,
        from: Option<TrailPosition>,
        query: Option<TrailQuery>,
    ) -> Result<TrailPage, MetadataError> {
        let mut page = self.server().audit.own_trail_page(from, query).await?;
        if from.is_none() && (page.on || page.head.records > 0) {
            let checkpoint = TrailCheckpoint {
                audit_records: page.head.records,
                hash: hex::encode(page.head.hash),
                signed: self.server().core.log.wall_now().0 / 1000,
            };
            let text = checkpoint.to_text();
            let signature = self.server().core.sign(&text)?.to_text();
            page.checkpoint = Some(text + &signature);
        }
        Ok(page)
    }

    async fn trail_anchors(&self) -> Result<Vec<TrailAnchor>, MetadataError> {
        self.server().audit.anchors().await
    }
}
