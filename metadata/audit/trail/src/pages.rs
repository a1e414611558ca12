//! Reads a page of the trail: all frames, or those that a query needs.
//!
//! What always holds: every frame is in a page, or in a span that the page has in its place, or where it names damage.
//! Only a segment of a compact file becomes a span. Where the index cannot be read, the frames are sent.

use super::chain::records_before;
use super::compact::{CompactFile, SegmentSummary};
use super::files::{TrailFile, file_name, intact, split};
use super::search::Search;
use super::store::{ListedFile, Listing};
use super::{AuditTrail, StoredTrail};
use futures::future::join_all;
use messages::trail::{TrailPage, TrailPiece, TrailPosition, TrailQuery, TrailSpan, WantedRecords};
use metadata_raft::frame_file::{FrameError, FrameFile, FrameFileKind};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::NodeId;

/// After this many bytes, a page ends.
const PAGE_BYTES: usize = 16 << 20;
/// What a landmark takes in a page, about.
const LANDMARK_BYTES: usize = 256;
/// After so long, the page of a search ends, however many files it has left to skip.
const SEARCH_TIME: Duration = Duration::from_secs(1);
/// Files whose indexes are read at once.
const SEARCHED_FILES: usize = 16;
/// Most stored files that one page lists. They fit into one answer of S3.
pub(super) const LISTED_FILES: usize = if cfg!(test) { 1 } else { 900 };

/// A file that was listed may move or expire before it is read. The page is then read again, so many times in all.
const ATTEMPTS: usize = 3;

/// Where the files of a trail are.
pub(super) struct TrailSource<'a> {
    /// The trail of this server, if it is that one.
    own: Option<&'a AuditTrail>,
    stored: Option<StoredTrail>,
}

/// A file, as far as it is read before its frames.
enum OpenedFile {
    /// There are only pieces of it.
    Absent,
    Damaged(String),
    /// It is read frame by frame. If it is compact, its summary is damaged.
    Plain(TrailFile),
    /// With the segments that the index names. `None`: it was not asked, or is damaged.
    Compact(CompactFile, Option<Vec<bool>>),
}

/// A page while it is read.
struct PageReader<'a> {
    source: &'a TrailSource<'a>,
    page: TrailPage,
    from: TrailPosition,
    bytes: usize,
    search: Option<Search>,
    /// Whether the page has frames without a summary. Only the reader knows which outcomes they lack.
    has_plain_frames: bool,
}

impl AuditTrail {
    /// Reads pieces from a position on, or from the beginning.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn read(&self, from: Option<TrailPosition>) -> io::Result<TrailPage> {
        self.read_page(from, None).await
    }

    /// The same, with spans in place of frames that a query does not need. `own` is the server of this trail.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn search(
        &self,
        own: NodeId,
        from: Option<TrailPosition>,
        query: TrailQuery,
    ) -> io::Result<TrailPage> {
        self.read_page(from, Some(Search { own, query })).await
    }

    async fn read_page(
        &self,
        from: Option<TrailPosition>,
        mut search: Option<Search>,
    ) -> io::Result<TrailPage> {
        let (head, open_file) = {
            let state = self.state.lock();
            (state.head, state.open_file)
        };
        if let Some(search) = &mut search {
            search.query.ends.push((search.own, head.records));
        }
        let page = self.source().read(from, search, open_file).await?;
        Ok(TrailPage { head, ..page })
    }

    pub(super) fn source(&self) -> TrailSource<'_> {
        TrailSource {
            own: Some(self),
            stored: self.stored(),
        }
    }
}

impl StoredTrail {
    /// As [`AuditTrail::search`], among the stored files. The page has no head.
    ///
    /// # Errors
    /// When a place fails.
    pub async fn search(
        &self,
        from: Option<TrailPosition>,
        query: TrailQuery,
    ) -> io::Result<TrailPage> {
        let (own, stored) = (self.server, Some(self.clone()));
        let source = TrailSource { own: None, stored };
        source.read(from, Some(Search { own, query }), None).await
    }
}

impl TrailSource<'_> {
    /// Opens a file, here if it is here. `None`: there are only pieces of it.
    pub(super) async fn open(
        &self,
        number: u32,
        listed: &ListedFile,
    ) -> Result<Option<TrailFile>, FrameError> {
        if let Some(trail) = self.own.filter(|_| listed.is_local) {
            let opened = TrailFile::open(trail.disk.as_ref(), number, &trail.sealing).await;
            return opened.map(Some);
        }
        let Some((stored, file)) = self.stored.as_ref().zip(listed.stored.as_ref()) else {
            return Ok(None);
        };
        Ok(Some(TrailFile {
            file: Arc::new(stored.open(number, file).await?),
            kind: FrameFileKind::CompactTrail,
        }))
    }

    async fn read(
        &self,
        from: Option<TrailPosition>,
        search: Option<Search>,
        open_file: Option<u32>,
    ) -> io::Result<TrailPage> {
        let (from, mut attempts) = (from.unwrap_or_default(), 1..ATTEMPTS);
        loop {
            let listing = self.list(from.file).await?;
            let reader = PageReader::new(self, from, search.clone());
            match reader.read(listing, open_file).await {
                Err(error) if error.kind() == ErrorKind::NotFound && attempts.next().is_some() => {}
                read => return read,
            }
        }
    }

    async fn list(&self, first: u32) -> io::Result<Listing> {
        let mut listing = Listing::default();
        match (self.own, &self.stored) {
            (Some(trail), _) => return trail.list(first, LISTED_FILES).await,
            (None, Some(stored)) => {
                stored.list_disks(&mut listing, first, LISTED_FILES).await?;
                let is_enough = !listing.files.is_empty() && !listing.has_hole(first);
                let listed = stored.list_store(&mut listing, first, LISTED_FILES).await;
                if !is_enough {
                    listed?;
                }
            }
            (None, None) => {}
        }
        Ok(listing)
    }
}

impl<'a> PageReader<'a> {
    fn new(source: &'a TrailSource<'a>, from: TrailPosition, search: Option<Search>) -> Self {
        Self {
            source,
            page: TrailPage {
                on: true,
                ..TrailPage::default()
            },
            from,
            bytes: 0,
            search,
            has_plain_frames: false,
        }
    }

    async fn read(mut self, listing: Listing, open_file: Option<u32>) -> io::Result<TrailPage> {
        let (began, files) = (Instant::now(), Vec::from_iter(listing.files));
        let at_once = self.search.as_ref().map_or(1, |_| SEARCHED_FILES);
        for (turn, files) in files.chunks(at_once).enumerate() {
            if turn > 0 && self.search.is_some() && began.elapsed() > SEARCH_TIME {
                self.end_before(files[0].0, 0);
                return Ok(self.page);
            }
            let mut opening = Vec::new();
            for (number, listed) in files {
                opening.push(self.open(*number, listed));
            }
            let opened = join_all(opening).await;
            for (&(number, ref listed), file) in files.iter().zip(opened) {
                let mut end = 0;
                match file? {
                    OpenedFile::Absent => {}
                    OpenedFile::Damaged(what) => self.page.add_damage(&file_name(number), &what),
                    OpenedFile::Plain(file) => {
                        let is_open = open_file.is_some_and(|open| number >= open);
                        self.read_plain(number, &file, is_open).await?;
                        end = u64::MAX;
                    }
                    OpenedFile::Compact(file, found) => {
                        self.read_compact(number, &file, found).await?;
                        end = file.segments().last().map_or(0, |it| it.span.after.records);
                    }
                }
                if self.page.next.is_none() && !listed.is_local {
                    self.read_pieces(number, listed, end).await?;
                }
                if self.page.next.is_some() {
                    return Ok(self.page);
                }
            }
        }
        if let Some(later) = listing.later {
            self.end_before(later, 0);
        }
        Ok(self.page)
    }

    async fn open(&self, number: u32, listed: &ListedFile) -> io::Result<OpenedFile> {
        let file = match intact(self.source.open(number, listed).await)? {
            Ok(Some(file)) => file,
            Ok(None) => return Ok(OpenedFile::Absent),
            Err(what) => return Ok(OpenedFile::Damaged(what)),
        };
        let Some(compact) = file.compact().await? else {
            return Ok(OpenedFile::Plain(file));
        };
        let found = match self.wanted() {
            Some(WantedRecords::Matching { filter, label }) => {
                intact(compact.find(filter, label.as_ref()).await)?.ok()
            }
            _ => None,
        };
        Ok(OpenedFile::Compact(compact, found))
    }

    /// Adds the frames of a file's pieces that follow so many records.
    async fn read_pieces(&mut self, number: u32, listed: &ListedFile, end: u64) -> io::Result<()> {
        let mut read = match number == self.from.file {
            true => end.max(self.from.records),
            false => end,
        };
        for (at, (name, piece)) in listed.pieces.iter().enumerate() {
            let next = listed.pieces.get(at + 1);
            if name.end <= read || next.is_some_and(|(next, _)| next.first == name.first) {
                continue;
            }
            if self.bytes >= PAGE_BYTES {
                self.end_before(number, read);
                break;
            }
            for plain in split(&piece.content().await?) {
                if records_before(&plain) >= Some(read) {
                    self.has_plain_frames = true;
                    self.add_frame(plain);
                }
            }
            read = name.end;
        }
        Ok(())
    }

    /// The frames of a segment, from the store if the disk lacks them. `copy` keeps the file in the store open.
    async fn frames(
        &self,
        number: u32,
        (file, segment): (&CompactFile, usize),
        copy: &mut Option<FrameFile>,
    ) -> io::Result<Result<Vec<Vec<u8>>, String>> {
        let here = intact(file.frames(segment).await)?;
        let Err(what) = &here else {
            return Ok(here);
        };
        let stored = self.source.stored.as_ref();
        let Some((stored, store)) = stored.and_then(|it| Some((it, it.places.store.clone()?)))
        else {
            return Ok(Err(format!("{what}, or was moved and audit_s3 is not set")));
        };
        let read = async {
            if copy.is_none()
                && let Some(file) = stored.find(store, number).await?
            {
                *copy = Some(stored.open(number, &file).await?);
            }
            match copy {
                Some(copy) => file.frames_from(copy, segment).await.map(Some),
                None => Ok::<_, FrameError>(None),
            }
        };
        Ok(match intact(read.await)? {
            Ok(frames) => {
                frames.ok_or_else(|| format!("{what}, or was moved and is not at audit_s3"))
            }
            Err(what) => Err(format!("at audit_s3, {what}")),
        })
    }

    fn wanted(&self) -> Option<&WantedRecords> {
        self.search.as_ref().map(|search| &search.query.wanted)
    }

    fn verifies(&self) -> bool {
        matches!(self.wanted(), Some(WantedRecords::After(_)))
    }

    async fn read_plain(&mut self, number: u32, file: &TrailFile, is_open: bool) -> io::Result<()> {
        let name = file_name(number);
        // The file may have been packed since the page before, so positions in it do not help.
        let mut skips = number == self.from.file;
        let mut frames = file.file.frames().await?;
        loop {
            let damage = match intact(frames.next().await)? {
                Ok(Some(frame)) => {
                    let Some(unpacked) = file.unpack(frame.plain).await? else {
                        break;
                    };
                    for plain in unpacked {
                        let before = records_before(&plain);
                        skips &= before.is_some_and(|before| before < self.from.records);
                        if skips {
                            continue;
                        }
                        if self.bytes >= PAGE_BYTES {
                            self.end_before(number, before.unwrap_or_default());
                            return Ok(());
                        }
                        self.has_plain_frames = true;
                        self.add_frame(plain);
                    }
                    continue;
                }
                // The writer may add frames at this very moment. The head says whether one is missing.
                Ok(None) if is_open => break,
                Ok(None) => match frames.has_later_frame().await? {
                    true => format!("frame {} is damaged", frames.count()),
                    false => break,
                },
                Err(what) => what,
            };
            if !skips {
                self.page.add_damage(&name, &damage);
            }
            if !frames.skip_damage().await? {
                break;
            }
        }
        if file.kind == FrameFileKind::CompactTrail && self.verifies() {
            self.page.add_damage(&name, "its index is damaged");
        }
        Ok(())
    }

    async fn read_compact(
        &mut self,
        number: u32,
        file: &CompactFile,
        found: Option<Vec<bool>>,
    ) -> io::Result<()> {
        let name = file_name(number);
        let from = match number == self.from.file {
            true => self.from.records,
            false => 0,
        };
        let (mut skips, mut entries, mut copy) = (from > 0, None, None);
        let segments: Vec<&SegmentSummary> = file.segments().collect();
        for (at, segment) in segments.into_iter().enumerate() {
            let TrailSpan { before, after, .. } = segment.span;
            if skips && after.records <= from {
                continue;
            }
            // The page before was read from this file before it became compact.
            let is_begun = std::mem::take(&mut skips) && before.records < from;
            if self.bytes >= PAGE_BYTES || (self.has_plain_frames && self.search.is_some()) {
                self.end_before(number, before.records);
                return Ok(());
            }
            let is_found = found.as_ref().is_none_or(|found| found[at]);
            let search = self.search.as_mut();
            if !search.is_none_or(|search| search.needs(segment, is_found)) && !is_begun {
                self.add_span(&segment.span);
                continue;
            }
            let mut frames = match self.frames(number, (file, at), &mut copy).await? {
                Ok(frames) => frames,
                Err(what) => {
                    self.page.add_damage(&name, &what);
                    continue;
                }
            };
            if self.verifies() {
                if entries.is_none() {
                    entries = Some(intact(file.entries().await)?.ok());
                }
                let mut is_right = false;
                if let Some(Some(entries)) = &entries {
                    (is_right, frames) = file.describes(at, frames, entries).await?;
                }
                if !is_right {
                    self.page.add_damage(&name, "its index is damaged");
                }
            }
            for plain in frames {
                if !is_begun || records_before(&plain) >= Some(from) {
                    self.add_frame(plain);
                }
            }
        }
        Ok(())
    }

    fn add_frame(&mut self, plain: Vec<u8>) {
        self.bytes += plain.len();
        self.page.pieces.push(TrailPiece::Frame(plain));
    }

    fn add_span(&mut self, span: &TrailSpan) {
        self.bytes += span.outline.len() * LANDMARK_BYTES;
        match self.page.pieces.last_mut() {
            Some(TrailPiece::Skipped(last)) if last.after == span.before => {
                last.after = span.after;
                span.outline.iter().for_each(|it| last.mark(it.clone()));
            }
            _ => self.page.pieces.push(TrailPiece::Skipped(span.clone())),
        }
    }

    fn end_before(&mut self, file: u32, records: u64) {
        self.page.next = Some(TrailPosition { file, records });
    }
}
