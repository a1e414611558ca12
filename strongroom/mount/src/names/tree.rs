//! The files and folders that listings have shown. This module does no I/O.
//!
//! Nothing is ever removed or renamed, because a version does not change. So the kernel may keep every name.
//!
//! The key `a` comes before `a-1` and `a.txt`, and those come before `a/b`. So whether a folder takes the name of the
//! file `a` may show only many pages later. Such a file is *held back* until the listing has passed `a/`.

use super::odd;
use crate::ids::{File, Inode};
use hashbrown::HashTable;
use messages::metadata::WallTime;
use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

/// An entry of a listing.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    /// The rest of the key after the folder's prefix. A folder ends with a slash.
    pub(super) rest: String,
    pub(super) size: u64,
    pub(super) etag: String,
    pub(super) modified: WallTime,
}

/// A million of these take 48 MB, and their texts about 64 MB.
pub(crate) struct Node {
    /// The part of the key, followed by the ETag.
    text: Box<str>,
    part_length: u16,
    is_odd: bool,
    pub(crate) is_folder: bool,
    pub(crate) parent: Inode,
    /// Its place in the parent's listing, once that has reached it.
    pub(crate) position: Option<u32>,
    pub(crate) size: u64,
    pub(crate) modified: WallTime,
}

/// How far a folder was listed.
#[derive(Default)]
pub(crate) struct FolderListing {
    pub(crate) children: Vec<Inode>,
    /// Continues the listing.
    pub(super) token: Option<String>,
    held_back: Vec<Listed>,
}

pub(crate) struct Tree {
    /// What the keys of all files begin with.
    prefix: String,
    /// Inode 1 is the first.
    nodes: Vec<Node>,
    by_name: HashTable<Inode>,
    hasher: RandomState,
    listings: HashMap<Inode, FolderListing>,
    pub(super) has_odd_names: bool,
    pub(super) bytes: u64,
}

impl Node {
    pub(crate) fn name(&self) -> Cow<'_, str> {
        match self.is_odd {
            true => odd::substitute(self.part(), self.is_folder).into(),
            false => self.part().into(),
        }
    }

    fn part(&self) -> &str {
        &self.text[..self.part_length.into()]
    }
}

impl FolderListing {
    pub(crate) fn is_complete(&self) -> bool {
        self.token.is_none()
    }
}

impl Tree {
    pub(super) fn new(prefix: String) -> Self {
        let root = Node {
            text: Box::default(),
            part_length: 0,
            is_odd: false,
            is_folder: true,
            parent: Inode::ROOT,
            position: None,
            size: 0,
            modified: WallTime(0),
        };
        Self {
            prefix,
            nodes: vec![root],
            by_name: HashTable::new(),
            hasher: RandomState::new(),
            listings: HashMap::new(),
            has_odd_names: false,
            bytes: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn node(&self, inode: Inode) -> &Node {
        &self.nodes[index(inode)]
    }

    /// `None`: no page of it was listed.
    pub(crate) fn listing(&self, folder: Inode) -> Option<&FolderListing> {
        self.listings.get(&folder)
    }

    /// The folder that follows this one in its parent's listing, if that is known.
    pub(crate) fn next_folder(&self, folder: Inode) -> Option<Inode> {
        let node = self.node(folder);
        let siblings = &self.listing(node.parent)?.children;
        let next = *siblings.get(node.position? as usize + 1)?;
        self.node(next).is_folder.then_some(next)
    }

    pub(super) fn find(&self, folder: Inode, name: &str) -> Option<Inode> {
        let is_it = |inode: &Inode| {
            let node = self.node(*inode);
            node.parent == folder && node.name() == name
        };
        let hash = self.hasher.hash_one((folder, name));
        self.by_name.find(hash, is_it).copied()
    }

    /// The key of a file, or the prefix of a folder.
    pub(crate) fn key(&self, inode: Inode) -> String {
        let upwards = std::iter::successors(Some(inode), |inode| Some(self.node(*inode).parent));
        let path: Vec<Inode> = upwards.take_while(|it| *it != Inode::ROOT).collect();
        let mut key = self.prefix.clone();
        for node in path.iter().rev().map(|inode| self.node(*inode)) {
            key.push_str(node.part());
            if node.is_folder {
                key.push('/');
            }
        }
        key
    }

    pub(crate) fn file(&self, inode: Inode) -> File {
        let node = self.node(inode);
        File {
            inode,
            key: self.key(inode),
            etag: node.text[node.part_length.into()..].to_owned(),
            size: node.size,
        }
    }

    /// Adds the next page of a folder. `token` continues it; `None`: it is the last page.
    pub(super) fn add_page(&mut self, folder: Inode, page: Vec<Listed>, token: Option<String>) {
        let mut listing = self.listings.remove(&folder).unwrap_or_default();
        let mut entries = std::mem::take(&mut listing.held_back);
        entries.extend(page);
        entries.sort_by(|a, b| a.rest.cmp(&b.rest));
        for subfolder in entries.iter().filter(|it| it.rest.ends_with('/')) {
            self.add(folder, subfolder);
        }
        let last = entries.last().map(|it| it.rest.clone()).unwrap_or_default();
        for entry in entries {
            // An empty object whose key ends with a slash only says that the folder exists.
            if entry.rest.is_empty() && entry.size == 0 {
                continue;
            }
            let after = last.strip_prefix(&entry.rest);
            let may_become_odd = !entry.rest.ends_with('/') && after.is_some_and(|it| it < "/");
            if may_become_odd && token.is_some() {
                listing.held_back.push(entry);
                continue;
            }
            let inode = self.add(folder, &entry);
            // `load_dataset` would take the loader's `_train.jsonl.srindex` for data.
            if entry.rest.starts_with('_') && entry.rest.ends_with(".srindex") {
                continue;
            }
            self.nodes[index(inode)].position = u32::try_from(listing.children.len()).ok();
            listing.children.push(inode);
        }
        listing.token = token;
        self.listings.insert(folder, listing);
    }

    /// Adds an entry, unless it is there. If a folder has the name of a file, the folder must be added first.
    pub(super) fn add(&mut self, parent: Inode, entry: &Listed) -> Inode {
        let subfolder = entry.rest.strip_suffix('/');
        let (part, is_folder) = (subfolder.unwrap_or(&entry.rest), subfolder.is_some());
        let is_taken = |by: Inode| self.node(by).is_folder != is_folder;
        let is_odd = odd::is_odd(part) || self.find(parent, part).is_some_and(is_taken);
        let node = Node {
            text: [part, &entry.etag].concat().into(),
            part_length: u16::try_from(part.len()).expect("a key has at most 1024 bytes"),
            is_odd,
            is_folder,
            parent,
            position: None,
            size: entry.size,
            modified: entry.modified,
        };
        if let Some(known) = self.find(parent, &node.name()) {
            return known;
        }
        self.has_odd_names |= is_odd;
        self.bytes += node.size;
        self.nodes.push(node);
        let inode = Inode(u32::try_from(self.nodes.len()).expect("names have a limit"));
        let hash = |inode: &Inode| {
            let node = &self.nodes[index(*inode)];
            self.hasher.hash_one((node.parent, &*node.name()))
        };
        self.by_name.insert_unique(hash(&inode), inode, hash);
        inode
    }
}

fn index(inode: Inode) -> usize {
    inode.0 as usize - 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use std::collections::{BTreeMap, BTreeSet};

    /// Lists a folder and all below it, and returns the key for each path.
    fn walk(
        tree: &mut Tree,
        folder: Inode,
        keys: &BTreeSet<String>,
        page: usize,
    ) -> BTreeMap<String, String> {
        let prefix = tree.key(folder);
        let rests = keys.iter().filter_map(|key| key.strip_prefix(&prefix));
        let rests = rests.map(|rest| rest.split_inclusive('/').next().unwrap_or_default());
        let listed = |rest: &str| Listed {
            rest: rest.to_owned(),
            size: 1,
            etag: "e".to_owned(),
            modified: WallTime(0),
        };
        let entries = Vec::from_iter(BTreeSet::from_iter(rests).into_iter().map(listed));
        let mut pages = entries.chunks(page).peekable();
        while let Some(entries) = pages.next() {
            tree.add_page(
                folder,
                entries.to_vec(),
                pages.peek().map(|_| String::new()),
            );
        }
        let mut found = BTreeMap::new();
        for child in tree.listing(folder).unwrap().children.clone() {
            let name = tree.node(child).name().into_owned();
            assert!(!["", ".", ".."].contains(&&*name) && name.len() <= 255);
            assert!(!name.contains(['/', '\0']));
            assert_eq!(tree.find(folder, &name), Some(child));
            let below = match tree.node(child).is_folder {
                true => walk(tree, child, keys, page),
                false => [(String::new(), tree.key(child))].into(),
            };
            for (path, key) in below {
                assert_eq!(found.insert(format!("/{name}{path}"), key), None);
            }
        }
        found
    }

    fn keys() -> impl Strategy<Value = BTreeSet<String>> {
        let parts = ["a", "a", "a-", "a.b", "a0", "b", "", ".", "..", "a\0"].map(str::to_owned);
        let parts = [&parts[..], &["x".repeat(256), odd::substitute("a", false)]].concat();
        let key = prop::collection::vec(prop::sample::select(parts), 1..4);
        prop::collection::btree_set(key.prop_map(|parts| parts.join("/")), 1..20)
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Every key has exactly one path, and it does not depend on where pages end.
        #[test]
        fn every_key_has_one_path(keys in keys(), page in 1..4usize) {
            let paths = |page| walk(&mut Tree::new(String::new()), Inode::ROOT, &keys, page);
            let mut shown = Vec::from_iter(paths(page).into_values());
            shown.sort();
            prop_assert_eq!(shown, Vec::from_iter(keys.clone()));
            prop_assert_eq!(paths(page), paths(1000));
        }
    }
}
