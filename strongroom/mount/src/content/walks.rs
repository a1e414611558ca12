//! Reads ahead for readers that open the files of a folder in order.

use super::batches::BATCH_ITEMS;
use super::fetcher::{Lane, Order};
use super::trails::Window;
use super::{Content, beginning};
use crate::ids::{File, Inode};
use crate::lease::Moment;
use crate::names::Tree;
use std::ops::Range;
use std::sync::Arc;
use types::background::essential;

/// For all walks.
const WALK_BYTES: u64 = 96 << 20;
/// For one walk.
const WALK_FILES: u64 = 1024;
/// A walk reads ahead only files that end like one of so many last ones.
const KEPT_ENDINGS: usize = 32;

impl Content {
    /// Reads ahead if this file continues a walk.
    pub(super) fn follow_walk(self: &Arc<Self>, file: &File) {
        let mut endings = self.endings.lock();
        endings.push_front(ending(file).to_owned());
        endings.truncate(KEPT_ENDINGS);
        drop(endings);
        let bytes = file.bytes_of(&beginning(file)).end.max(1);
        let (paced, credit) = {
            // A file may need only its bytes from the cache, or only a lease.
            let (mut state, now) = (self.fetcher.state.lock(), Moment::now());
            let by_blocks = state.block_pace.ahead(now) / beginning(file).end.max(1);
            (
                by_blocks.max(state.lease_pace.ahead(now)),
                state.blocks.spare_credit() / bytes,
            )
        };
        let tree = self.names.tree();
        let node = tree.node(file.inode);
        let (folder, Some(position)) = (node.parent, node.position) else {
            return;
        };
        let listing = tree.listing(folder).expect("the file has a position");
        let all = paced.min(WALK_BYTES / bytes);
        let window = Window {
            each: WALK_FILES.min(all / 2),
            all,
            together: BATCH_ITEMS as u64,
            credit,
        };
        let (at, length) = (u64::from(position), listing.children.len() as u64);
        let ahead = self
            .walks
            .lock()
            .step(folder, (at, length), window, Moment::now());
        if ahead.is_empty() {
            return;
        }
        let next_folder = tree
            .next_folder(folder)
            .filter(|_| listing.is_complete() && ahead.end == length);
        // The walk may end with this folder, so the next one gets only half as much.
        let beyond = (ahead.end - at).min(window.together).div_ceil(2);
        let files = files_at(&tree, folder, ahead);
        drop(tree);
        self.fetch_ahead(&files);
        self.names.list_ahead(folder, position as usize);
        if let Some(next) = next_folder {
            tokio::spawn(essential(
                "read-ahead",
                Arc::clone(self).begin_folder(next, beyond),
            ));
        }
    }

    /// Without this, a walk would wait for a listing and a batch in each folder.
    async fn begin_folder(self: Arc<Self>, folder: Inode, count: u64) {
        if self.names.try_first_page(folder).await.is_ok() {
            let files = files_at(&self.names.tree(), folder, 0..count);
            self.fetch_ahead(&files);
        }
    }

    fn fetch_ahead(&self, files: &[Arc<File>]) {
        let (mut state, mut order) = (self.fetcher.state.lock(), Order::default());
        let endings = self.endings.lock().clone();
        for file in files
            .iter()
            .filter(|file| endings.iter().any(|it| it == ending(file)))
        {
            self.claim_beginning((&mut state, &mut order), file);
        }
        drop(state);
        self.fetcher.send(order, Lane::Own);
    }
}

/// Empty unless it looks like a type of file, rather than a number or a digest.
fn ending(file: &File) -> &str {
    let ending = file.key.rsplit_once('.').map_or("", |(_, it)| it);
    let is_type = ending.len() <= 12
        && ending.starts_with(char::is_alphabetic)
        && !ending.contains(['/', '-']);
    if is_type { ending } else { "" }
}

fn files_at(tree: &Tree, folder: Inode, positions: Range<u64>) -> Vec<Arc<File>> {
    let children = tree.listing(folder).map_or(&[][..], |it| &it.children);
    let children = positions.map_while(|position| children.get(usize::try_from(position).ok()?));
    let files = children.filter(|inode| !tree.node(**inode).is_folder);
    files.map(|inode| Arc::new(tree.file(*inode))).collect()
}
