//! Finds what has to go when a member is erased, with the scanner that finds members for readers.
//!
//! What always holds: a member counts as absent only if all of the shard was understood; and bytes that another name
//! leads to as well are neither erased nor called erased, unless the operators have named that one, too.

use super::scanner::Scanner;
use super::tree::{MemberError, Node, Tree, Unreadable, plain_name};
use messages::metadata::{Erasure, ErasureObstacle};
use std::collections::BTreeSet;

/// The entries of some names, while a shard is scanned.
#[derive(Default)]
pub(super) struct Search {
    /// The member first, then the others that are erased with it.
    names: Vec<Vec<u8>>,
    entries: Vec<Entry>,
    /// Where the headers of the next member begin.
    first: Option<u64>,
    /// Whether the end of the last entry is not known yet.
    is_open: bool,
}

/// A member, from its first extended header to its last block.
struct Entry {
    /// Its place in [`Search::names`].
    name: usize,
    /// As the shard has it.
    spelled: Vec<u8>,
    range: (u64, u64),
    node: Option<Node>,
    is_link: bool,
}

/// Why a member stays.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unerasable {
    pub(crate) obstacle: ErasureObstacle,
    /// A name that shares its bytes.
    pub(crate) other_name: Option<String>,
}

impl From<ErasureObstacle> for Unerasable {
    fn from(obstacle: ErasureObstacle) -> Self {
        Self {
            obstacle,
            other_name: None,
        }
    }
}

impl Search {
    pub(super) fn scanner(member: &str, others: &[String]) -> Scanner {
        let names = [member]
            .into_iter()
            .chain(others.iter().map(String::as_str));
        Scanner::searching(Self {
            names: names
                .map(|name| composed(&plain_name(name.as_bytes())))
                .collect(),
            ..Self::default()
        })
    }

    pub(super) fn see_header(&mut self, at: u64) {
        self.first.get_or_insert(at);
    }

    pub(super) fn see_member(&mut self, name: &[u8], node: Option<&Node>, is_link: bool) {
        let (first, spelled) = (self.first.take().unwrap_or(0), plain_name(name));
        let name = composed(&spelled);
        let Some(name) = self.names.iter().position(|known| *known == name) else {
            return;
        };
        // A folder has no bytes, and its files have their own names. One entry too many suffices for the refusal.
        if node.is_some() && self.entries.len() <= Erasure::MAX_RANGES {
            self.is_open = true;
            self.entries.push(Entry {
                name,
                spelled,
                range: (first, first),
                node: node.cloned(),
                is_link,
            });
        }
    }

    pub(super) fn end_entry(&mut self, at: u64) {
        if let Some(entry) = self.entries.last_mut().filter(|_| self.is_open) {
            (entry.range.1, self.is_open) = (at, false);
        }
    }

    /// Every entry of the member, since a later one may hide an earlier one. Empty: the shard does not have it.
    pub(super) fn ranges(scanner: Scanner, length: u64) -> Result<Vec<(u64, u64)>, Unerasable> {
        let (search, tree, is_read) = scanner.finish_search(length);
        if search.entries.len() > Erasure::MAX_RANGES {
            return Err(ErasureObstacle::TooLarge.into());
        }
        let own = search.entries.iter().filter(|entry| entry.name == 0);
        let ranges: Vec<_> = own.map(|entry| entry.range).collect();
        match (ranges.is_empty(), is_read) {
            (true, true) => Ok(ranges),
            (true, false) => Err(ErasureObstacle::NoTar.into()),
            (false, _) => search.check_links(&tree).map(|()| ranges),
        }
    }

    fn check_links(&self, tree: &Tree) -> Result<(), Unerasable> {
        let linked = |name: Option<&[u8]>| Unerasable {
            obstacle: ErasureObstacle::Linked,
            other_name: name.map(|name| String::from_utf8_lossy(name).into_owned()),
        };
        // Members whose names differ only in their Unicode form may have other bytes, so both have to be named.
        let forms = BTreeSet::from_iter(
            self.entries
                .iter()
                .filter(|it| it.name == 0)
                .map(|it| &*it.spelled),
        );
        if forms.len() > self.names.iter().filter(|it| **it == self.names[0]).count() {
            return Err(linked(forms.first().copied()));
        }
        let mut offsets = BTreeSet::new();
        for entry in self.entries.iter().filter(|entry| entry.name == 0) {
            match (&entry.node, tree.member(&entry.spelled)) {
                (Some(Node::File(offset, _)), _) => offsets.insert(*offset),
                (Some(Node::SymbolicLink(_)), Ok((offset, _))) => offsets.insert(offset),
                // The file of a link may have been erased just before.
                (Some(Node::SymbolicLink(_)), _) if self.names.len() == 1 => {
                    return Err(linked(None));
                }
                // Where a sparse file lies is not known.
                (_, Err(MemberError::Unreadable(Unreadable::Sparse))) if entry.is_link => {
                    return Err(linked(None));
                }
                _ => false,
            };
        }
        let is_other = |(name, offset): &(&[u8], u64)| {
            offsets.contains(offset) && !self.names.contains(&composed(name))
        };
        if let Some((name, _)) = tree.readable().filter(is_other).min() {
            return Err(linked(Some(name)));
        }
        let goes = |offset: &u64| {
            (self.entries.iter()).any(|it| it.range.0 < *offset && *offset <= it.range.1)
        };
        // A hard link may lead to an entry that a later one hides.
        offsets
            .iter()
            .all(goes)
            .then_some(())
            .ok_or_else(|| linked(None))
    }
}

/// Some systems store a letter and its accent as two characters. Both forms are the same name.
fn composed(name: &[u8]) -> Vec<u8> {
    match str::from_utf8(name) {
        Ok(text) => types::spelling::composed(text).into_bytes(),
        Err(_) => name.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tar::EntryType::{self, Link, Regular, Symlink};

    /// The third text is a file's bytes, or a link's target.
    fn tar(members: &[(EntryType, &str, &str)]) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        for (kind, name, text) in members {
            let mut header = tar::Header::new_gnu();
            header.set_entry_type(*kind);
            header.set_size(if *kind == Regular {
                text.len() as u64
            } else {
                0
            });
            match kind {
                Regular => builder.append_data(&mut header, name, text.as_bytes()),
                _ => builder.append_link(&mut header, name, text),
            }
            .unwrap();
        }
        builder.into_inner().unwrap()
    }

    fn search(shard: &[u8], names: &[&str]) -> Result<Vec<(u64, u64)>, ErasureObstacle> {
        let others: Vec<String> = names[1..].iter().map(|&name| name.to_owned()).collect();
        let mut scanner = Search::scanner(names[0], &others);
        for piece in shard.chunks(100) {
            scanner.push(piece).unwrap();
        }
        Search::ranges(scanner, shard.len() as u64).map_err(|it| it.obstacle)
    }

    #[test]
    fn every_entry_with_the_name_is_found_with_its_long_name_also_in_a_joined_tar() {
        let long = "person/".repeat(30) + "alice.jpg";
        let one = tar(&[(Regular, &long, "secret"), (Regular, "bob.jpg", "stays")]);
        let joined = [&one[..], &one].concat();
        let second = one.len() as u64;
        let both = vec![(0, 2048), (second, second + 2048)];
        assert_eq!(search(&joined, &[&format!("./{long}")]), Ok(both));
        assert_eq!(search(&one, &["bob.jpg"]), Ok(vec![(2048, 3072)]));
        assert_eq!(search(&joined, &["alice.jpg"]), Ok(Vec::new()));
        assert_eq!(search(&one[..2600], &["bob.jpg"]), Ok(vec![(2048, 2600)]));
    }

    #[test]
    fn a_member_is_absent_only_from_a_shard_that_was_understood() {
        let shard = tar(&[(Regular, "a", "1"), (Regular, "b", "2")]);
        let mut damaged = shard.clone();
        damaged[1024] ^= 1;
        let with_tail = [&shard[..], b"b"].concat();
        for unread in [&damaged[..], &with_tail, b"\x1f\x8b", &[7; 600]] {
            assert_eq!(search(unread, &["c"]), Err(ErasureObstacle::NoTar));
        }
        assert_eq!(search(&damaged, &["a"]), Ok(vec![(0, 1024)]));
        for empty in [&[][..], &[0; 1024]] {
            assert_eq!(search(empty, &["a"]), Ok(Vec::new()));
        }
    }

    #[test]
    fn bytes_with_two_names_go_only_if_both_are_named() {
        for kind in [Link, Symlink] {
            let shard = tar(&[(Regular, "a", "1"), (kind, "b", "a"), (Regular, "c", "2")]);
            for names in [&["a"][..], &["b"], &["b", "c"]] {
                assert_eq!(search(&shard, names), Err(ErasureObstacle::Linked));
            }
            assert_eq!(search(&shard, &["a", "b"]), Ok(vec![(0, 1024)]));
            assert_eq!(search(&shard, &["b", "a"]), Ok(vec![(1024, 1536)]));
            assert_eq!(search(&shard, &["c"]), Ok(vec![(1536, 2560)]));
        }
        let hidden = tar(&[(Regular, "a", "1"), (Link, "b", "a"), (Regular, "a", "2")]);
        assert_eq!(search(&hidden, &["b"]), Err(ErasureObstacle::Linked));
    }
}
