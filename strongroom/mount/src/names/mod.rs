//! Names and sizes. A folder is listed only when somebody looks into it, page by page.
//!
//! A name that no page has shown yet costs a small listing of its own, so a file in a folder of millions opens at once.
//! A folder in which that happens often is listed after all.

mod odd;
mod tree;

pub(crate) use tree::{Node, Tree};

use crate::failure::{Failure, persist};
use crate::ids::Inode;
use crate::lease::{LeaseTerms, Moment};
use crate::notices::notice;
use crate::version::Version;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use messages::metadata::WallTime;
use messages::trail::parse_time;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use s3_endpoint::Listing;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use tree::{FolderListing, Listed};
use types::background::essential;

/// The most that a gateway returns.
const PAGE_ENTRIES: u32 = 1000;
/// After so many single lookups, a folder's next page is fetched.
const LOOKUPS_FOR_A_PAGE: u32 = 4;
const MAX_KEY_BYTES: usize = 1024;
/// They take about 15 GB.
const MAX_NAMES: usize = 100_000_000;
/// `df` asks all file systems of a host, and must not hang.
const SIZE_TIMEOUT: Duration = Duration::from_secs(2);

type NextPage = Shared<BoxFuture<'static, Result<(), Failure>>>;

pub(crate) struct Names {
    version: Arc<Version>,
    terms: LeaseTerms,
    tree: RwLock<Tree>,
    size: OnceCell<Option<(u64, u64)>>,
    folders: Mutex<HashMap<Inode, FolderState>>,
}

#[derive(Default)]
struct FolderState {
    /// The page that is being fetched.
    next_page: Option<NextPage>,
    /// Until then, the folder may be opened without asking.
    leased_until: Moment,
    single_lookups: u32,
}

impl Names {
    pub(crate) fn new(version: Arc<Version>, prefix: String, terms: LeaseTerms) -> Arc<Self> {
        Arc::new(Self {
            version,
            terms,
            tree: RwLock::new(Tree::new(prefix)),
            size: OnceCell::new(),
            folders: Mutex::default(),
        })
    }

    pub(crate) fn identity(&self) -> &str {
        self.version.identity()
    }

    pub(crate) fn tree(&self) -> RwLockReadGuard<'_, Tree> {
        self.tree.read()
    }

    /// Bytes and files: of the version, or else of what was listed so far.
    pub(crate) async fn size(&self) -> (u64, u64) {
        let ask = async || {
            timeout(SIZE_TIMEOUT, self.version.size())
                .await
                .ok()
                .flatten()
        };
        self.size.get_or_init(ask).await.unwrap_or_else(|| {
            let tree = self.tree();
            (tree.bytes, tree.len() as u64)
        })
    }

    /// `None`: the folder has no such name.
    pub(crate) async fn look_up(
        self: &Arc<Self>,
        folder: Inode,
        name: &str,
    ) -> Result<Option<Inode>, Failure> {
        // A substitute does not tell its key.
        let mut asks_for_name = !odd::is_substitute(name);
        loop {
            {
                let tree = self.tree();
                let found = tree.find(folder, name);
                if found.is_some() || tree.listing(folder).is_some_and(FolderListing::is_complete) {
                    return Ok(found);
                }
            }
            if std::mem::take(&mut asks_for_name) {
                match self.look_up_singly(folder, name).await {
                    // A policy may allow listings only with the prefixes of folders.
                    Err(Failure::Refused(_)) => {}
                    found => return found,
                }
            }
            persist(|_| self.next_page(folder)).await?;
        }
    }

    /// Succeeds if the cluster has lately allowed a listing of this folder.
    pub(crate) async fn permit(self: &Arc<Self>, folder: Inode) -> Result<(), Failure> {
        let leased_until = self.folders.lock().entry(folder).or_default().leased_until;
        if Moment::now() < leased_until {
            Ok(())
        } else if self.tree().listing(folder).is_none() {
            persist(|_| self.next_page(folder)).await
        } else {
            persist(|_| self.list_folder(folder, 1, None))
                .await
                .map(drop)
        }
    }

    /// Waits until the folder's listing has an entry at this position, or is complete.
    pub(crate) async fn list_to(
        self: &Arc<Self>,
        folder: Inode,
        position: usize,
    ) -> Result<(), Failure> {
        while !self.is_listed_to(folder, position) {
            persist(|_| self.next_page(folder)).await?;
        }
        self.list_ahead(folder, position);
        Ok(())
    }

    /// Begins the next page if a reader at this position needs it soon.
    pub(crate) fn list_ahead(self: &Arc<Self>, folder: Inode, position: usize) {
        if !self.is_listed_to(folder, position + PAGE_ENTRIES as usize) {
            drop(self.next_page(folder));
        }
    }

    /// One attempt to get a folder's first page, unless it is there.
    pub(crate) async fn try_first_page(self: &Arc<Self>, folder: Inode) -> Result<(), Failure> {
        match self.is_listed_to(folder, 0) {
            true => Ok(()),
            false => self.next_page(folder).await,
        }
    }

    fn is_listed_to(&self, folder: Inode, position: usize) -> bool {
        let tree = self.tree();
        let listing = tree.listing(folder);
        listing.is_some_and(|it| it.is_complete() || position < it.children.len())
    }

    async fn look_up_singly(
        self: &Arc<Self>,
        folder: Inode,
        name: &str,
    ) -> Result<Option<Inode>, Failure> {
        let prefix = self.tree().key(folder);
        let key = [&prefix, name].concat();
        if key.len() > MAX_KEY_BYTES || odd::is_odd(name) {
            return Ok(None);
        }
        self.count_single_lookup(folder);
        let as_folder = format!("{name}/");
        let (page, _) = persist(|_| self.version.list(&key, 8, None)).await?;
        let is_truncated = page.is_truncated;
        let mut entries = entries_of(page, &prefix);
        let has_passed_folder = !is_truncated || entries.iter().any(|it| it.rest >= as_folder);
        if !has_passed_folder {
            let inside = format!("{key}/");
            let (page, _) = persist(|_| self.version.list(&inside, 1, None)).await?;
            if !entries_of(page, &inside).is_empty() {
                entries.push(subfolder(as_folder.clone()));
            }
        }
        let named = |rest: &str| entries.iter().find(|it| it.rest == rest);
        let found = named(&as_folder).or_else(|| named(name));
        self.check_room()?;
        Ok(found.map(|entry| self.tree.write().add(folder, entry)))
    }

    fn count_single_lookup(self: &Arc<Self>, folder: Inode) {
        let mut folders = self.folders.lock();
        let state = folders.entry(folder).or_default();
        state.single_lookups = (state.single_lookups + 1) % LOOKUPS_FOR_A_PAGE;
        if state.single_lookups == 0 {
            drop(folders);
            drop(self.next_page(folder));
        }
    }

    /// Begins to fetch the next page, unless that is under way. It goes on if nobody waits for it.
    fn next_page(self: &Arc<Self>, folder: Inode) -> NextPage {
        let mut folders = self.folders.lock();
        let begin = || {
            let names = Arc::clone(self);
            let fetch = async move {
                let fetched = names.fetch_page(folder).await;
                names.folders.lock().entry(folder).or_default().next_page = None;
                fetched
            };
            let page = fetch.boxed().shared();
            tokio::spawn(essential("listing", page.clone()));
            page
        };
        let state = folders.entry(folder).or_default();
        state.next_page.get_or_insert_with(begin).clone()
    }

    async fn fetch_page(&self, folder: Inode) -> Result<(), Failure> {
        let token = match self.tree().listing(folder) {
            Some(listing) if listing.is_complete() => return Ok(()),
            listing => listing.and_then(|it| it.token.clone()),
        };
        self.check_room()?;
        let mut page = self.list_folder(folder, PAGE_ENTRIES, token).await?;
        let token = page.next_continuation_token.take();
        let entries = entries_of(page, &self.tree().key(folder));
        let mut tree = self.tree.write();
        let had_odd_names = tree.has_odd_names;
        tree.add_page(folder, entries, token);
        if tree.has_odd_names && !had_odd_names {
            drop(tree);
            notice(
                "some keys are no valid paths, and have substitute names; \
                 `find FOLDER -name '*%%*'` lists them",
            );
        }
        Ok(())
    }

    async fn list_folder(
        &self,
        folder: Inode,
        limit: u32,
        token: Option<String>,
    ) -> Result<Listing, Failure> {
        let prefix = self.tree().key(folder);
        let (page, sent) = self.version.list(&prefix, limit, token.as_deref()).await?;
        self.folders.lock().entry(folder).or_default().leased_until = sent + self.terms.length;
        Ok(page)
    }

    fn check_room(&self) -> Result<(), Failure> {
        if self.tree().len() < MAX_NAMES {
            return Ok(());
        }
        let text = format!(
            "a mount keeps at most {MAX_NAMES} names; mount a smaller folder of the version"
        );
        Err(Failure::Refused(text.into()))
    }
}

/// All keys of the page begin with `prefix`.
fn entries_of(page: Listing, prefix: &str) -> Vec<Listed> {
    let files = page.contents.into_iter().map(|object| Listed {
        rest: object.key[prefix.len()..].to_owned(),
        size: object.size,
        etag: object.e_tag.trim_matches('"').to_owned(),
        modified: parse_time(&object.last_modified).unwrap_or(WallTime(0)),
    });
    let folders = page.common_prefixes.into_iter();
    let folders = folders.map(|it| subfolder(it.prefix[prefix.len()..].to_owned()));
    files.chain(folders).collect()
}

fn subfolder(rest: String) -> Listed {
    Listed {
        rest,
        size: 0,
        etag: String::new(),
        modified: WallTime(0),
    }
}
