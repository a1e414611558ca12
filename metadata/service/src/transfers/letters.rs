//! Writes and reads the letters in which sites ask each other to erase, and answer (`messages::letters`).

use super::incoming_requests::IncomingRequest;
use super::outgoing_requests::{OutgoingRequest, counterparts};
use super::{Transfers, refused};
use crate::side_by_side::side_by_side;
use messages::letters::{ErasureMail, MailStretch, SiteLetter};
use messages::metadata::{MetadataError, SignedLine};
use messages::sites::{MAX_SITES, Site};
use metadata_core::random;
use metadata_state::queries::transfers::{exports_of, site_of};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{MIRRORS, RECEIVED, SiteSecret, TableKey};
use types::id::{BucketId, ErasureRequestId, TransferId};
use types::secret::OutsideKey;
use types::{ClusterId, codec};

/// Room for requests in one letter. In hex, it leaves most of a header to the card of the version.
const MAX_REQUEST_BYTES: usize = 64 << 10;

impl Transfers {
    pub(crate) async fn exchange_letters(
        &self,
        bucket: BucketId,
        letters: Vec<String>,
    ) -> Result<Vec<String>, MetadataError> {
        if letters.len() > MAX_SITES {
            return Err(refused(format!("there are more than {MAX_SITES} letters")));
        }
        let (own, mut first, mut answered_by) =
            (self.core.cluster_id()?.to_string(), None, Vec::new());
        for letter in &letters {
            // It only names a position, so its signature does not matter.
            let SiteLetter { from, next, .. } =
                SignedLine::parse("letter", letter).map_err(refused)?.value;
            first = first.or(next
                .filter(|_| from == own)
                .and_then(|it| ErasureRequestId::parse(&it)));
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
                    self.write_letter(bucket, &site, first, answered_by.contains(&cluster))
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
        first: Option<ErasureRequestId>,
        is_wanted: bool,
    ) -> Result<Option<String>, MetadataError> {
        let mail = self.mail_for(bucket, site, first).await?;
        let has_news = mail.stretch.is_some()
            || !mail.requests.is_empty()
            || !mail.requests_by_date.is_empty()
            || !mail.answers.is_empty();
        if !is_wanted && !has_news {
            return Ok(None);
        }
        let (id, key) = (TransferId::new(random()), OutsideKey::new(random()));
        let (key, contents) = self.seal_for_site(site, id, &key, &mail)?;
        let letter = SiteLetter {
            letter: id.to_string(),
            from: self.core.cluster_id()?.to_string(),
            to: site.identity.cluster.to_string(),
            key,
            contents,
            signed: self.core.log.wall_now().0 / 1000,
            next: mail.stretch.and_then(|it| it.end).map(|it| it.to_string()),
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

    /// For a header. Media carry no further letters, so each stretch has to get its turn.
    pub(super) async fn some_mail_for(
        &self,
        bucket: BucketId,
        site: &Site,
    ) -> Result<ErasureMail, MetadataError> {
        match (self.mail_for(bucket, site, None).await?, random::<16>()) {
            (first, id @ [.., 64..=255]) if first.stretch.is_some() => {
                self.mail_for(bucket, site, Some(ErasureRequestId::new(id)))
                    .await
            }
            (first, _) => Ok(first),
        }
    }

    /// What a site should know about a bucket's erasures, from an id on.
    async fn mail_for(
        &self,
        bucket: BucketId,
        site: &Site,
        first: Option<ErasureRequestId>,
    ) -> Result<ErasureMail, MetadataError> {
        let to = site.identity.cluster;
        // First, because it passes requests on.
        let (incoming, next_answer) = self.answer_requests(bucket, first, false).await?;
        let (outgoing, next_request) = self
            .requests_from::<OutgoingRequest>(SiteSecret::OUTGOING, bucket, first)
            .await?;
        // The letters for all sites end at the same id.
        let mut bytes = 0;
        let too_many = outgoing
            .iter()
            .map(|it| &it.2.request)
            .skip(1)
            .find(|it| {
                bytes += codec::encode(it).len();
                bytes > MAX_REQUEST_BYTES
            })
            .map(|it| it.id);
        let end = [next_answer, next_request, too_many]
            .into_iter()
            .flatten()
            .min();
        let fits = |site, id| site == to && end.is_none_or(|end| id < end);
        let mut requests = Vec::from_iter(
            outgoing
                .into_iter()
                .filter_map(|(.., it)| fits(it.to, it.request.id).then_some(it.request)),
        );
        let answers = incoming
            .iter()
            .filter_map(|it| fits(it.from, it.id).then_some((it.id, it.answer?)))
            .collect();
        let open = requests.iter().map(|it| it.id).collect();
        let (open, stretch) = match first.or(end) {
            None => (Some(open), None),
            Some(_) => (None, Some(MailStretch { first, end, open })),
        };
        // Names go only where their label may.
        if site
            .label_there(&self.core.bucket_row(bucket).await?.bucket.label)
            .is_none()
        {
            requests.clear();
        }
        let (requests, requests_by_date) = requests.into_iter().partition(|it| it.before.is_none());
        Ok(ErasureMail {
            bucket,
            sources: self
                .core
                .read(move |store| sources(store, bucket, to))
                .await?,
            requests,
            requests_by_date,
            open,
            answers,
            stretch,
        })
    }

    /// The caller has verified that the mail is from this cluster's counterpart of the bucket.
    pub(super) async fn take_mail(
        &self,
        bucket: BucketId,
        (from, signed): (ClusterId, u64),
        mail: ErasureMail,
    ) -> Result<(), MetadataError> {
        let requests = [mail.requests, mail.requests_by_date].concat();
        if side_by_side(&requests, |it| {
            self.note_request(bucket, from, signed, it.clone())
        })
        .await?
        .contains(&true)
        {
            self.askers.lock().clear();
            tracing::warn!(%from, "another site asks the operators to erase a record: `strongroom site ls`");
        }
        side_by_side(&mail.answers, |&(id, answer)| async move {
            match self
                .site_secrets::<OutgoingRequest>(SiteSecret::request(
                    SiteSecret::OUTGOING,
                    bucket.get(),
                    id,
                ))
                .await?
                .pop()
            {
                Some((.., outgoing)) if outgoing.to == from => {
                    self.end_request(outgoing, Some(answer)).await
                }
                _ => Ok(()),
            }
        })
        .await?;
        let whole = mail.open.map(|open| MailStretch {
            open,
            ..MailStretch::default()
        });
        let Some(MailStretch { first, end, open }) = mail.stretch.or(whole) else {
            return Ok(());
        };
        let (mut arrived, _) = self
            .requests_from::<IncomingRequest>(SiteSecret::INCOMING, bucket, first)
            .await?;
        // An earlier letter lacks the request for another reason.
        arrived.retain(|(.., it)| {
            it.from == from
                && it.answer.is_some()
                && signed > it.signed
                && end.is_none_or(|end| it.id < end)
                && !open.contains(&it.id)
        });
        side_by_side(&arrived, |(.., it)| self.forget_request(bucket, it.id))
            .await
            .map(drop)
    }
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
        if received.mirror == bucket && !all.contains(&theirs) {
            all.push(theirs);
        }
    }
    Ok(all)
}
