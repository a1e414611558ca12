//! The open files, and their pages in the kernel.
//!
//! The kernel asks at every open, so a file that is not open needs no care. An open or mapped file is read from the
//! kernel's pages without a question. So its lease is renewed, and its pages are dropped if the lease ends.
//!
//! To drop a page, the kernel locks it. A page that a read waits for is locked until the mount answers, which may take
//! minutes in an outage. The pages behind it would stay readable meanwhile. So pages are dropped around waiting reads.

use crate::content::Content;
use crate::failure::Failure;
use crate::ids::{File, Inode};
use crate::lease::Moment;
use crate::notices::notice;
use fuser::{INodeNo, Notifier};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::RwLock;
use tokio::time::timeout;
use types::background::essential;

/// Pages are dropped in pieces of this length, each of which takes milliseconds.
const PIECE_BYTES: u64 = 64 << 20;
/// Of one file. A host may have hundreds of gigabytes of it.
const PIECES_AT_ONCE: usize = 16;
/// If a piece takes longer, a new read has locked one of its pages.
const STUCK: Duration = Duration::from_millis(300);
/// The kernel repeats a failed read at once. That attempt must not wait all over again.
const REPEATED_WITHIN: Duration = Duration::from_secs(1);

pub(super) struct OpenFiles {
    pub(super) content: Arc<Content>,
    /// Set before the first request.
    pub(super) notifier: OnceLock<Notifier>,
    /// Locked before the state of `content`, if both are.
    files: Mutex<HashMap<Inode, OpenFile>>,
    /// The mount ends. From now on, no file has a lease.
    is_ending: AtomicBool,
    /// Shared while a piece is dropped. The process must not exit meanwhile: that thread may wait for its answer.
    dropping: RwLock<()>,
}

struct OpenFile {
    file: Arc<File>,
    opens: usize,
    /// Whether the kernel may have pages that nobody is dropping.
    has_pages: bool,
    was_opened_before: bool,
    was_read: bool,
    /// Reads that hold pages locked.
    waiting: Vec<Arc<WaitingRead>>,
    impatient_until: Moment,
}

pub(super) struct WaitingRead {
    pages: Range<u64>,
    /// It must fail, so that pages can be dropped.
    pub(super) is_in_the_way: AtomicBool,
}

/// A read, from its arrival until it is dropped just before its reply.
pub(super) struct Read {
    files: Arc<OpenFiles>,
    pub(super) file: Arc<File>,
    pub(super) waiting: Arc<WaitingRead>,
    /// A read of this file has just waited in vain.
    pub(super) is_repeated: bool,
}

impl OpenFiles {
    pub(super) fn new(content: Arc<Content>) -> Arc<Self> {
        Arc::new(Self {
            content,
            notifier: OnceLock::new(),
            files: Mutex::default(),
            is_ending: AtomicBool::new(false),
            dropping: RwLock::default(),
        })
    }

    pub(super) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::SeqCst)
    }

    /// Waits for a lease, and counts the file as open.
    pub(super) async fn open(
        &self,
        file: Arc<File>,
        was_opened_before: bool,
    ) -> Result<(), Failure> {
        self.with_lease(&file, |files| {
            let open = files.entry(file.inode).or_insert_with(|| OpenFile {
                file: Arc::clone(&file),
                opens: 0,
                has_pages: true,
                was_opened_before,
                was_read: false,
                waiting: Vec::new(),
                impatient_until: Moment::default(),
            });
            open.opens += 1;
            open.has_pages = true;
        })
        .await
    }

    pub(super) fn release(&self, inode: Inode) {
        let mut files = self.files.lock();
        let Some(open) = files.get_mut(&inode) else {
            return;
        };
        open.opens -= 1;
        if open.opens == 0 {
            if open.was_opened_before {
                self.content.note_reuse(open.was_read);
            }
            files.remove(&inode);
        }
    }

    /// `locks_pages`: the read fills the kernel's pages, unlike one with `O_DIRECT`. `None`: the file is not open.
    pub(super) fn begin_read(
        self: &Arc<Self>,
        inode: Inode,
        range: &Range<u64>,
        locks_pages: bool,
    ) -> Option<Read> {
        let page = rustix::param::page_size() as u64;
        let waiting = Arc::new(WaitingRead {
            pages: range.start / page * page..range.end.next_multiple_of(page),
            is_in_the_way: AtomicBool::new(false),
        });
        let mut files = self.files.lock();
        let open = files.get_mut(&inode)?;
        open.was_read = true;
        open.waiting
            .extend(locks_pages.then(|| Arc::clone(&waiting)));
        Some(Read {
            files: Arc::clone(self),
            file: Arc::clone(&open.file),
            waiting,
            is_repeated: Moment::now() < open.impatient_until,
        })
    }

    /// Renews the leases of open files, and drops the pages of those that have none.
    pub(super) async fn watch(self: Arc<Self>, tick: Duration) {
        loop {
            tokio::time::sleep(tick).await;
            for file in self.take_unleased() {
                tokio::spawn(essential(
                    "dropping pages",
                    Arc::clone(&self).drop_pages(file),
                ));
            }
            let open = Vec::from_iter(self.files.lock().values().map(|it| Arc::clone(&it.file)));
            self.content.renew(&open);
        }
    }

    /// Ends all leases, and drops the pages of all open files. Nobody could do that after the mount has ended.
    pub(super) async fn close_all(self: &Arc<Self>) {
        self.is_ending.store(true, Ordering::SeqCst);
        let open = Vec::from_iter(self.files.lock().values().map(|it| Arc::clone(&it.file)));
        let dropping = open
            .into_iter()
            .map(|file| Arc::clone(self).drop_pages(file));
        futures::future::join_all(dropping).await;
        std::mem::forget(self.dropping.write().await);
    }

    /// Runs `then` at a moment at which the file has a lease. The watcher looks either before or afterwards.
    async fn with_lease(
        &self,
        file: &Arc<File>,
        then: impl FnOnce(&mut HashMap<Inode, OpenFile>),
    ) -> Result<(), Failure> {
        loop {
            {
                let mut files = self.files.lock();
                if self.is_ending() {
                    return Err(Failure::Refused("the mount has ended".into()));
                }
                if self.content.is_leased(file.inode) {
                    then(&mut files);
                    return Ok(());
                }
            }
            self.content.permit(file).await?;
        }
    }

    fn take_unleased(&self) -> Vec<Arc<File>> {
        let mut unleased = Vec::new();
        for (inode, open) in self.files.lock().iter_mut() {
            if open.has_pages && !self.content.is_leased(*inode) {
                open.has_pages = false;
                unleased.push(Arc::clone(&open.file));
            }
        }
        unleased
    }

    async fn drop_pages(self: Arc<Self>, file: Arc<File>) {
        let pieces = stream::iter(0..file.size.div_ceil(PIECE_BYTES));
        let drop_piece =
            |number| self.drop_piece(file.inode, number * PIECE_BYTES..(number + 1) * PIECE_BYTES);
        let mut pieces = pieces.map(drop_piece).buffer_unordered(PIECES_AT_ONCE);
        while let Some(dropped) = pieces.next().await {
            if let Err(error) = dropped {
                notice(format!(
                    "the kernel has not dropped the pages of a file: {error}"
                ));
                self.change(file.inode, |open| open.has_pages = true);
            }
        }
    }

    async fn drop_piece(&self, inode: Inode, piece: Range<u64>) -> io::Result<()> {
        let _dropping = self.dropping.read().await;
        let known = self.waiting_in(inode, &piece);
        let ranges = around(
            piece.clone(),
            known.iter().map(|it| it.pages.clone()).collect(),
        );
        let notifier = self.notifier.get().expect("the folder is mounted").clone();
        let mut dropping = tokio::task::spawn_blocking(move || {
            ranges.into_iter().try_for_each(|range| {
                let (offset, length) = (
                    range.start.cast_signed(),
                    (range.end - range.start).cast_signed(),
                );
                notifier.inval_inode(INodeNo(inode.0.into()), offset, length)
            })
        });
        loop {
            if let Ok(dropped) = timeout(STUCK, &mut dropping).await {
                return dropped?;
            }
            for read in self.waiting_in(inode, &piece) {
                if !known.iter().any(|it| Arc::ptr_eq(it, &read)) {
                    read.is_in_the_way.store(true, Ordering::Relaxed);
                }
            }
        }
    }

    fn waiting_in(&self, inode: Inode, piece: &Range<u64>) -> Vec<Arc<WaitingRead>> {
        let files = self.files.lock();
        let waiting = files.get(&inode).into_iter().flat_map(|it| &it.waiting);
        let overlaps =
            |it: &&Arc<WaitingRead>| it.pages.start < piece.end && piece.start < it.pages.end;
        waiting.filter(overlaps).cloned().collect()
    }

    fn change(&self, inode: Inode, change: impl FnOnce(&mut OpenFile)) {
        self.files.lock().get_mut(&inode).map(change);
    }
}

impl Read {
    /// Waits for a lease. The kernel may then get the bytes: if the lease ends meanwhile, they are dropped again.
    pub(super) async fn admit(&self) -> Result<(), Failure> {
        let admit = |files: &mut HashMap<Inode, OpenFile>| {
            if let Some(open) = files.get_mut(&self.file.inode) {
                open.has_pages = true;
                self.leave(open);
            }
        };
        self.files.with_lease(&self.file, admit).await
    }

    pub(super) fn note_timeout(&self) {
        let until = Moment::now() + REPEATED_WITHIN;
        self.files
            .change(self.file.inode, |open| open.impatient_until = until);
    }

    fn leave(&self, open: &mut OpenFile) {
        open.waiting.retain(|it| !Arc::ptr_eq(it, &self.waiting));
    }
}

impl Drop for Read {
    fn drop(&mut self) {
        self.files.change(self.file.inode, |open| self.leave(open));
    }
}

/// What is left of `whole` without the `holes`.
fn around(whole: Range<u64>, mut holes: Vec<Range<u64>>) -> Vec<Range<u64>> {
    holes.sort_by_key(|hole| hole.start);
    let (mut left, mut start) = (Vec::new(), whole.start);
    for hole in holes {
        left.push(start..hole.start.min(whole.end));
        start = start.max(hole.end);
    }
    left.push(start..whole.end);
    // To the kernel, a length of 0 means everything up to the end of the file.
    left.retain(|range| !range.is_empty());
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_go_around_holes() {
        let holes = vec![60..70, 0..20, 40..50, 42..45, 50..55, 95..120];
        assert_eq!(around(10..100, holes), [20..40, 55..60, 70..95]);
        assert_eq!(around(10..100, vec![0..50, 50..100]), []);
    }
}
