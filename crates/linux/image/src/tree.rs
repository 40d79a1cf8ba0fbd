//! Merges the indexes of an image's layers into one tree of files.

use crate::error::{Result, bail, escape};
use crate::layer::{Body, Entry};
use crate::limits;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The most symlinks in one lookup, as on Linux.
const SYMLINKS: usize = 40;
/// The most path components that one merge looks up. Symlinks can make each path very long.
const LOOKUPS: usize = 32 * limits::ENTRIES;

/// The files of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tree {
    /// The root, and then every node that it leads to. Hard links to a file share its node.
    pub nodes: Vec<Node>,
}

/// An inode of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The permissions, with the set-id and sticky bits.
    pub mode: u32,
    /// The user id.
    pub owner: u32,
    /// The group id.
    pub group: u32,
    /// The modification time, in seconds since the Unix epoch.
    pub modified: i64,
    /// The type and contents.
    pub kind: Kind,
}

/// The type and contents of a [`Node`]. Devices are left out of the tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A directory, with the index in [`Tree::nodes`] of each name.
    Directory(BTreeMap<Vec<u8>, usize>),
    /// A regular file.
    File {
        /// The file in the cache that has the contents. It can be mapped as executable.
        path: PathBuf,
        /// The length in bytes.
        size: u64,
    },
    /// A symbolic link, with its target.
    Symlink(Vec<u8>),
    /// A named pipe.
    Fifo,
}

impl Tree {
    /// Finds the node at a path, starting at the root. Follows every symlink, within the image.
    pub fn resolve(&self, path: &[u8]) -> Option<usize> {
        let mut pending: Vec<_> = path.rsplit(|byte| *byte == b'/').collect();
        let (mut trail, mut symlinks) = (Vec::new(), 0);
        while let Some(name) = pending.pop() {
            let current = self.nodes.get(*trail.last().unwrap_or(&0))?;
            let Kind::Directory(children) = &current.kind else { return None };
            match name {
                b"" | b"." => {}
                b".." => _ = trail.pop(),
                _ => match &self.nodes.get(*children.get(name)?)?.kind {
                    Kind::Symlink(_) if symlinks == SYMLINKS => return None,
                    Kind::Symlink(target) => {
                        symlinks += 1;
                        trail.truncate(if target.starts_with(b"/") { 0 } else { trail.len() });
                        pending.extend(target.rsplit(|byte| *byte == b'/'));
                    }
                    _ => trail.push(children[name]),
                },
            }
        }
        Some(*trail.last().unwrap_or(&0))
    }
}

/// The attributes of a directory that no layer lists.
static IMPLIED: Entry =
    Entry { path: Vec::new(), mode: 0o755, owner: 0, group: 0, modified: 0, body: Body::Directory };

/// A name in the tree during the merge.
struct Slot<'a> {
    entry: &'a Entry,
    /// The layer and position of the entry. Hard links have those of their target.
    origin: (usize, usize),
    parent: usize,
    depth: usize,
    children: BTreeMap<&'a [u8], usize>,
    /// The last layer that wrote this name, or one below it.
    written: usize,
    /// The last layer that hid the lower layers' contents of this directory.
    hidden: usize,
}

struct Merge<'a> {
    slots: Vec<Slot<'a>>,
    layer: usize,
    lookups: usize,
}

/// Merges layers, lowest first. Each is given as its directory in the cache and its index.
pub(crate) fn merge(layers: &[(PathBuf, Vec<Entry>)]) -> Result<Tree> {
    let mut merge = Merge { slots: Vec::new(), layer: 0, lookups: 0 };
    merge.push(&IMPLIED, (0, 0), 0, 0);
    for (layer, (_, entries)) in layers.iter().enumerate() {
        merge.layer = layer;
        for (position, entry) in entries.iter().enumerate() {
            merge.apply(entry, position).map_err(|error| {
                error.context(format!("layer {}: `{}`", layer + 1, escape(&entry.path)))
            })?;
        }
    }

    // Nodes are numbered breadth first, so equal trees have equal numbers.
    let (mut order, mut nodes, mut numbers) = (vec![&merge.slots[0]], Vec::new(), BTreeMap::new());
    while let Some(&slot) = order.get(nodes.len()) {
        let Slot { entry, origin: (layer, position), children, .. } = slot;
        let kind = match &entry.body {
            Body::File(size) => {
                Kind::File { path: layers[*layer].0.join(position.to_string()), size: *size }
            }
            Body::Symlink(target) => Kind::Symlink(target.clone()),
            Body::Fifo => Kind::Fifo,
            _ => {
                let children = children.iter().filter_map(|(name, child)| {
                    let (child, next) = (&merge.slots[*child], order.len());
                    let number = match child.entry.body {
                        Body::Device => return None,
                        Body::Directory => next,
                        _ => *numbers.entry(child.origin).or_insert(next),
                    };
                    order.extend((number == next).then_some(child));
                    Some((name.to_vec(), number))
                });
                Kind::Directory(children.collect())
            }
        };
        let Entry { mode, owner, group, modified, .. } = **entry;
        nodes.push(Node { mode, owner, group, modified, kind });
    }
    Ok(Tree { nodes })
}

/// Splits a path into its parent's components and its last one. Returns `None` for the root.
fn split(path: &[u8]) -> Option<(Vec<&[u8]>, &[u8])> {
    let names = path.split(|byte| *byte == b'/');
    let mut names: Vec<_> = names.filter(|name| !matches!(*name, b"" | b".")).collect();
    names.pop().map(|last| (names, last))
}

impl<'a> Merge<'a> {
    fn apply(&mut self, entry: &'a Entry, position: usize) -> Result<()> {
        let is_directory = matches!(entry.body, Body::Directory);
        let Some((parents, name)) = split(&entry.path) else {
            if !is_directory {
                bail!("the root is not a directory");
            }
            self.slots[0].entry = entry;
            return Ok(());
        };
        // Old layers from AUFS contain its own directories, such as `.wh..wh.plnk`.
        if parents.iter().any(|name| name.starts_with(b".wh.")) {
            return Ok(());
        }
        let parent = self.walk(parents, true)?;
        if let Some(parent) = parent {
            self.mark_written(parent);
        }
        match (parent, name.strip_prefix(b".wh.")) {
            (_, Some(b"" | b"." | b"..")) => bail!("the whiteout names no file"),
            // A file has replaced the directory, and so has hidden its contents already.
            (None, Some(_)) => {}
            (None, None) => bail!("its parent is not a directory"),
            (Some(parent), Some(b".wh..opq")) => self.hide_contents(parent),
            (Some(parent), Some(name)) => self.hide(parent, name),
            (Some(parent), None) => match (self.slots[parent].children.get(name), &entry.body) {
                (Some(&old), Body::Directory) if self.is_directory(old) => {
                    self.slots[old].entry = entry;
                    self.mark_written(old);
                }
                (_, Body::HardLink(target)) => {
                    let Some(target) = self.find_link_target(target)? else {
                        bail!("the hard link's target `{}` is not a file", escape(target));
                    };
                    self.insert(parent, name, self.slots[target].entry, self.slots[target].origin)?;
                }
                _ => _ = self.insert(parent, name, entry, (self.layer, position))?,
            },
        }
        Ok(())
    }

    fn is_directory(&self, slot: usize) -> bool {
        matches!(self.slots[slot].entry.body, Body::Directory)
    }

    fn find_link_target(&mut self, path: &'a [u8]) -> Result<Option<usize>> {
        let Some((parents, name)) = split(path) else { return Ok(None) };
        if parents.contains(&&b".."[..]) {
            bail!("the hard link's target contains `..`");
        }
        let target =
            self.walk(parents, false)?.and_then(|parent| self.slots[parent].children.get(name));
        Ok(target.copied().filter(|target| !self.is_directory(*target)))
    }

    /// Finds a directory, following symlinks within the image.
    fn walk(&mut self, mut pending: Vec<&'a [u8]>, create: bool) -> Result<Option<usize>> {
        pending.reverse();
        let (mut current, mut symlinks) = (0, 0);
        while let Some(name) = pending.pop() {
            self.lookups += 1;
            if self.lookups > LOOKUPS || symlinks > SYMLINKS {
                bail!("there are too many levels of symbolic links or directories");
            }
            current = match (name, self.slots[current].children.get(name)) {
                (b"" | b".", _) => current,
                (b"..", _) => self.slots[current].parent,
                (_, None) if create => self.insert(current, name, &IMPLIED, (0, 0))?,
                (_, None) => return Ok(None),
                (_, Some(&child)) => match &self.slots[child].entry.body {
                    Body::Directory => child,
                    Body::Symlink(target) => {
                        symlinks += 1;
                        pending.extend(target.rsplit(|byte| *byte == b'/'));
                        if target.starts_with(b"/") { 0 } else { current }
                    }
                    _ => return Ok(None),
                },
            };
        }
        Ok(Some(current))
    }

    fn insert(
        &mut self,
        parent: usize,
        name: &'a [u8],
        entry: &'a Entry,
        origin: (usize, usize),
    ) -> Result<usize> {
        let (slot, depth) = (self.slots.len(), self.slots[parent].depth + 1);
        if depth > limits::DEPTH {
            bail!("directories are nested deeper than the limit of {}", limits::DEPTH);
        } else if slot > limits::ENTRIES {
            bail!("the image has more than the limit of {} entries", limits::ENTRIES);
        } else if name.len() > 255 {
            bail!("a file name is longer than 255 bytes");
        }
        self.push(entry, origin, parent, depth);
        self.slots[parent].children.insert(name, slot);
        self.mark_written(parent);
        Ok(slot)
    }

    fn push(&mut self, entry: &'a Entry, origin: (usize, usize), parent: usize, depth: usize) {
        let (children, written, hidden) = (BTreeMap::new(), self.layer, self.layer);
        self.slots.push(Slot { entry, origin, parent, depth, children, written, hidden });
    }

    fn mark_written(&mut self, mut slot: usize) {
        while self.slots[slot].written != self.layer {
            self.slots[slot].written = self.layer;
            slot = self.slots[slot].parent;
        }
    }

    /// Applies a whiteout, which spares what its own layer has written.
    fn hide(&mut self, parent: usize, name: &[u8]) {
        match self.slots[parent].children.get(name) {
            Some(&child) if self.slots[child].written == self.layer => self.hide_contents(child),
            _ => _ = self.slots[parent].children.remove(name),
        }
    }

    fn hide_contents(&mut self, directory: usize) {
        if std::mem::replace(&mut self.slots[directory].hidden, self.layer) != self.layer {
            for name in Vec::from_iter(self.slots[directory].children.keys().copied()) {
                self.hide(directory, name);
            }
        }
    }
}
