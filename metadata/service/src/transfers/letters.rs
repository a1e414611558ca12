//! Writes and reads the letters in which sites ask each other to erase, and answer (`messages::letters`).

use super::outgoing_requests::counterparts;
use super::{Transfers, refused};
use messages::letters::{ErasureMail, SiteLetter};
use messages::metadata::{MetadataError, SignedLine};
use messages::sites::{MAX_SITES, Site};
use metadata_core::random;
use metadata_state::feature_level;
use metadata_state::queries::transfers::{exports_of, site_of};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{MIRRORS, RECEIVED, TableKey};
use types::id::{BucketId, TransferId};
use types::secret::OutsideKey;
use types::{ClusterId, codec};

/// Room for requests in one letter. In hex, it leaves most of a header to the card of the version.
const MAX_REQUEST_BYTES: usize = 64 << 10;
/// Most open requests, and most answers, that one letter lists.
const MAX_LISTED: usize = 1000;

impl Transfers {
    pub(crate) async fn exchange_letters(
        &self,
        bucket: BucketId,
        letters: Vec<String>,
    ) -> Result<Vec<String>, MetadataError> {
        self.core
            .require_level(feature_level::EXACT_ERASURES)
            .await?;
        if letters.len() > MAX_SITES {
            return Err(refused(format!("there are more than {MAX_SITES} letters")));
        }
        let mut answered_by = Vec::new();
        for letter in &letters {
            answered_by.extend(self.read_letter(bucket, letter).await?);
        }
        let mut written = Vec::new();
        for cluster in self
            .core
            .read(move |store| counterparts(store, bucket, None))
            .await?
            .into_keys()
        {
            if let Some(site) = self.core.read(move |store| site_of(store, cluster)).await? {
                // A site forgets its answers when it hears that they have arrived.
                written.extend(
                    self.write_letter(bucket, &site, answered_by.contains(&cluster))
                        .await?,
                );
            }
        }
        Ok(written)
    }

    /// `None`: there is nothing to say, and `is_wanted` is false.
    pub(super) async fn write_letter(
        &self,
        bucket: BucketId,
        site: &Site,
        is_wanted: bool,
    ) -> Result<Option<String>, MetadataError> {
        let mail = self.mail_for(bucket, site).await?;
        let Some(mail) = mail.filter(|it| {
            is_wanted
                || !it.requests.is_empty()
                || !it.requests_by_date.is_empty()
                || !it.answers.is_empty()
        }) else {
            return Ok(None);
        };
        let (id, key) = (TransferId::new(random()), OutsideKey::new(random()));
        let (key, contents) = self.seal_for_site(site, id, &key, &mail)?;
        let letter = SiteLetter {
            letter: id.to_string(),
            from: self.core.cluster_id()?.to_string(),
            to: site.identity.cluster.to_string(),
            key,
            contents,
            signed: self.core.log.wall_now().0 / 1000,
        };
        self.signed_line(&letter).map(Some)
    }

    /// Leaves a letter alone that is for another cluster or bucket. Returns its writer if it has answers.
    pub(super) async fn read_letter(
        &self,
        bucket: BucketId,
        text: &str,
    ) -> Result<Option<ClusterId>, MetadataError> {
        let line = SignedLine::<SiteLetter>::parse("letter", text).map_err(refused)?;
        let letter = &line.value;
        if letter.to != self.core.cluster_id()?.to_string() {
            return Ok(None);
        }
        let from = self
            .signing_site(&line, &letter.from, letter.signed)
            .await?
            .identity
            .cluster;
        let (mail, _): (ErasureMail, _) = self
            .open_from_site(from, &letter.letter, &letter.key, &letter.contents)
            .await?;
        let (theirs, has_received) = (mail.bucket, mail.sources.contains(&bucket));
        let is_counterpart = move |store: &Store| {
            let has_sent = exports_of(store, bucket)?.iter().any(|row| row.to == from);
            Ok(has_received && has_sent || sources(store, bucket, from)?.contains(&theirs))
        };
        if !self.core.read(is_counterpart).await? {
            return Ok(None);
        }
        let has_answers = !mail.answers.is_empty();
        self.take_mail(bucket, (from, letter.signed), mail).await?;
        Ok(has_answers.then_some(from))
    }

    /// All that a site should know about a bucket's erasures. `None`: the feature level is too low.
    pub(super) async fn mail_for(
        &self,
        bucket: BucketId,
        site: &Site,
    ) -> Result<Option<ErasureMail>, MetadataError> {
        if !self.has_exact_erasures().await? {
            return Ok(None);
        }
        let to = site.identity.cluster;
        // First, because it passes requests on.
        let incoming = self.answer_requests(bucket, false).await?.into_iter();
        let outgoing = self.outgoing_requests(Some(bucket)).await?.into_iter();
        let mut requests: Vec<_> = outgoing
            .filter(|it| it.to == to)
            .map(|it| it.request)
            .collect();
        let open =
            (requests.len() <= MAX_LISTED).then(|| requests.iter().map(|it| it.id).collect());
        let label = self.core.bucket_row(bucket).await?.bucket.label.clone();
        // Names go only where their label may.
        let mut room = site.label_there(&label).map_or(0, |_| MAX_REQUEST_BYTES);
        shuffle_start(&mut requests);
        requests.retain(|it| {
            let left = room.checked_sub(codec::encode(it).len());
            room = left.unwrap_or(0);
            left.is_some()
        });
        let answers = incoming.filter_map(|it| (it.from == to).then_some((it.id, it.answer?)));
        let mut answers: Vec<_> = answers.collect();
        shuffle_start(&mut answers);
        answers.truncate(MAX_LISTED);
        let (requests, requests_by_date) = requests.into_iter().partition(|it| it.before.is_none());
        Ok(Some(ErasureMail {
            bucket,
            sources: self
                .core
                .read(move |store| sources(store, bucket, to))
                .await?,
            requests,
            requests_by_date,
            open,
            answers,
        }))
    }

    /// The caller has verified that the mail is from this cluster's counterpart of the bucket.
    pub(super) async fn take_mail(
        &self,
        bucket: BucketId,
        (from, signed): (ClusterId, u64),
        mail: ErasureMail,
    ) -> Result<(), MetadataError> {
        // Below that level, a server of this cluster may not know them either.
        let reads_dates =
            self.core.read_few(feature_level::of_namespace).await? >= feature_level::WIDE_ERASURES;
        let by_date = if reads_dates {
            mail.requests_by_date
        } else {
            Vec::new()
        };
        for request in [mail.requests, by_date].concat() {
            self.note_request(bucket, from, signed, request).await?;
        }
        for outgoing in self.outgoing_requests(Some(bucket)).await? {
            let answer = mail
                .answers
                .iter()
                .find(|(id, _)| *id == outgoing.request.id);
            if let Some((_, answer)) = answer.filter(|_| outgoing.to == from) {
                self.end_request(outgoing, Some(*answer)).await?;
            }
        }
        for (name, was, incoming) in self.incoming_requests(bucket).await? {
            // An earlier letter lacks the request for another reason.
            let has_arrived = signed > incoming.signed
                && mail
                    .open
                    .as_ref()
                    .is_some_and(|open| !open.contains(&incoming.id));
            if incoming.from == from && incoming.answer.is_some() && has_arrived {
                self.set_site_secret(&name, Some(was), None).await?;
            }
        }
        Ok(())
    }
}

/// What does not fit into one letter comes first in another.
fn shuffle_start<T>(all: &mut [T]) {
    let start = usize::from_le_bytes(random()).checked_rem(all.len());
    all.rotate_left(start.unwrap_or(0));
}

/// The buckets of another cluster from which a bucket has received transfers.
pub(super) fn sources(
    store: &Store,
    bucket: BucketId,
    from: ClusterId,
) -> Result<Vec<BucketId>, StoreError> {
    let source = MIRRORS
        .get(store, &bucket)?
        .and_then(|mirror| mirror.source);
    let mut all = Vec::from_iter(source.filter(|it| it.0 == from).map(|it| it.1));
    for row in RECEIVED.entries(store, &from.to_string().bytes()) {
        let ((_, theirs), received) = row?;
        all.extend((received.mirror == bucket && !all.contains(&theirs)).then_some(theirs));
    }
    Ok(all)
}
