//! A file system that promises no more than POSIX does.
//!
//! The content of a file is durable once the file is synced, and a name once its folder is synced. After a power cut,
//! each file and each name is in any state that it has had since, independently of all others.

use super::trace::Change;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

/// What a power cut leaves: folders, and files with the number of their content.
pub(super) type Image = Vec<(PathBuf, Option<usize>)>;

pub(super) struct FileSystem {
    root: PathBuf,
    /// The first one is the root.
    nodes: Vec<Node>,
    /// Every content that a file ever had. The first one is empty.
    contents: Vec<Vec<u8>>,
}

/// Each list has the durable state first, and the present one last.
enum Node {
    File(Vec<usize>),
    Folder(BTreeMap<OsString, Vec<Option<usize>>>),
}

impl FileSystem {
    pub(super) fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            nodes: vec![Node::Folder(BTreeMap::new())],
            contents: vec![Vec::new()],
        }
    }

    pub(super) fn change(&mut self, path: &Path, change: &Change) {
        match (change, self.find(path)) {
            (Change::CreateFile, None) => self.create(path, Node::File(vec![0])),
            (Change::CreateFolder, None) => self.create(path, Node::Folder(BTreeMap::new())),
            // It exists, or it was removed while it was open.
            (Change::CreateFile | Change::CreateFolder, Some(_)) | (_, None) => {}
            (Change::Write(offset, bytes), Some(node)) => {
                let end = self.present(node).len();
                let offset = offset.unwrap_or(end);
                // A torn write has made the file longer, and brought half of the bytes.
                for part in [&bytes[..bytes.len() / 2], bytes] {
                    let mut content = self.present(node).to_vec();
                    content.resize(end.max(offset + bytes.len()), 0);
                    content[offset..][..part.len()].copy_from_slice(part);
                    self.set_content(node, content);
                }
            }
            (Change::SetLength(length), Some(node)) => {
                let mut content = self.present(node).to_vec();
                content.resize(*length, 0);
                self.set_content(node, content);
            }
            (Change::Sync, Some(node)) => match &mut self.nodes[node] {
                Node::File(states) => keep_last(states),
                Node::Folder(names) => names.values_mut().for_each(keep_last),
            },
            (Change::RenameTo(to), Some(node)) => {
                self.set_name(path, None);
                self.set_name(to, Some(node));
            }
            (Change::Remove, Some(_)) => self.set_name(path, None),
        }
    }

    /// `choose` picks one of so many states: 0 is the durable one.
    pub(super) fn image(&self, choose: &mut dyn FnMut(usize) -> usize) -> Image {
        let (mut image, mut unvisited) = (Vec::new(), vec![(PathBuf::new(), 0)]);
        while let Some((path, node)) = unvisited.pop() {
            match &self.nodes[node] {
                Node::File(states) => image.push((path, Some(states[choose(states.len())]))),
                Node::Folder(names) => {
                    for (name, states) in names {
                        let node = states[choose(states.len())];
                        unvisited.extend(node.map(|node| (path.join(name), node)));
                    }
                    image.push((path, None));
                }
            }
        }
        image
    }

    pub(super) fn write_image(&self, image: &Image, folder: &Path) {
        for (path, content) in image {
            match content {
                Some(content) => fs::write(folder.join(path), &self.contents[*content]).unwrap(),
                None => fs::create_dir_all(folder.join(path)).unwrap(),
            }
        }
    }

    fn find(&self, path: &Path) -> Option<usize> {
        let mut names = path.strip_prefix(&self.root).unwrap().iter();
        names.try_fold(0, |node, name| match &self.nodes[node] {
            Node::Folder(names) => *names.get(name)?.last()?,
            Node::File(_) => None,
        })
    }

    fn create(&mut self, path: &Path, node: Node) {
        self.nodes.push(node);
        self.set_name(path, Some(self.nodes.len() - 1));
    }

    fn set_name(&mut self, path: &Path, node: Option<usize>) {
        let folder = self.find(path.parent().unwrap()).unwrap();
        let Node::Folder(names) = &mut self.nodes[folder] else {
            panic!("{} is in no folder", path.display());
        };
        let name = path.file_name().unwrap().to_owned();
        names.entry(name).or_insert(vec![None]).push(node);
    }

    fn present(&self, node: usize) -> &[u8] {
        let Node::File(states) = &self.nodes[node] else {
            panic!("a folder is written to");
        };
        &self.contents[states[states.len() - 1]]
    }

    fn set_content(&mut self, node: usize, content: Vec<u8>) {
        if let Node::File(states) = &mut self.nodes[node] {
            states.push(self.contents.len());
            self.contents.push(content);
        }
    }
}

fn keep_last<T>(states: &mut Vec<T>) {
    states.drain(..states.len() - 1);
}
