//! The label of a bucket, which its owner can raise: `PUT /corpus?label=SECRET`.
//!
//! S3 has no such request. Nobody gains access by it, since the new label covers the old one. Any other label takes two
//! operators.
//!
//! The user needs an access key that covers the new label. Otherwise the bucket would be lost to its owner, and the answer
//! could tell whether a name is known or taken up there. All such labels are answered alike.

use crate::auth::action::PUT_BUCKET_POLICY;
use crate::error_details::invalid_argument;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::response::{Response, no_content};
use s3s::S3Result;

const PARAMETER: &str = "label";

pub(crate) async fn raise(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(PUT_BUCKET_POLICY.for_owner(), Whole))
        .await?;
    let (names, own) = permit.own_labels().await?;
    let present = &permit.bucket().label;
    let label = names
        .parse(call.request.parameter(PARAMETER)?.unwrap_or_default())
        .ok();
    let label = label
        .filter(|label| label.dominates(present) && own.iter().any(|key| key.dominates(label)));
    let label = label.ok_or_else(|| {
        let present = names.text(present);
        let message = format!(
            "Name a label that covers the present one, {present}, and that one of your access keys or logins covers. Operators \
             can give the bucket any other."
        );
        invalid_argument(PARAMETER, message)
    })?;
    permit.raise_label(label).await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}
