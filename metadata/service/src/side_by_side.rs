//! Works on many items at once, so that their commands and reads share rounds of the log.

use futures::future::try_join_all;
use messages::metadata::MetadataError;

const AT_ONCE: usize = 64;

/// The results are in the order of the items. The first error ends the work.
pub(crate) async fn side_by_side<'i, I, T, F>(
    items: &'i [I],
    work: impl Fn(&'i I) -> F,
) -> Result<Vec<T>, MetadataError>
where
    F: Future<Output = Result<T, MetadataError>>,
{
    let mut done = Vec::with_capacity(items.len());
    for some in items.chunks(AT_ONCE) {
        let begun = Vec::from_iter(some.iter().map(&work));
        done.extend(try_join_all(begun).await?);
    }
    Ok(done)
}
