//! Disk images: the files that a crash has left, stored independently of any simulation.

use super::pages::{PAGE, Page, Pages, Write};
use crate::credentials::Ownership;
use crate::os::files as host;
use crate::os::maps::map_forever;
use node::mix;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::Read as _;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// The bit of an encoded mode which says that an owner follows.
const HAS_OWNER: u64 = 1 << 32;

/// A tree of files, or the changes to a container's tree. Clones share their data.
#[derive(Clone, Default)]
pub struct Image {
    /// Each directory comes before its entries.
    pub(crate) entries: Vec<Entry>,
    /// The permissions of the root, if they matter.
    pub(crate) mode: Option<u32>,
}

#[derive(Clone)]
pub(crate) struct Entry {
    /// The index of its directory, unless that is the root.
    pub(crate) parent: Option<usize>,
    pub(crate) name: Vec<u8>,
    pub(crate) mode: u32,
    /// Its owner and its modification time in seconds, if it is a container's.
    pub(crate) metadata: Option<(Ownership, i64)>,
    pub(crate) content: Content,
}

#[derive(Clone)]
pub(crate) enum Content {
    Directory,
    File(Arc<Pages>),
    Symlink(Vec<u8>),
    /// A named pipe, which is empty.
    Fifo,
    /// Another name for the entry with this index.
    HardLink(usize),
    /// A name that a container has removed from its image's files.
    Removed,
}

impl Image {
    /// Returns whether the image has no files or directories.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns a hash of its names, modes and contents. A hole counts as zeros.
    pub fn digest(&self) -> u64 {
        let mut words = Vec::new();
        self.encode_entries(&mut words, &mut |_, hash| hash);
        words.into_iter().fold(0, mix)
    }

    /// Reads a directory of the real file system. Hard links become copies.
    pub(crate) fn import(root: &Path) -> io::Result<Self> {
        let mode = Some(fs::metadata(root)?.permissions().mode() & 0o7777);
        let mut image = Self { entries: Vec::new(), mode };
        image.import_entries(root, None).map(|()| image)
    }

    fn import_entries(&mut self, directory: &Path, parent: Option<usize>) -> io::Result<()> {
        for name in host::list(directory)? {
            let path = directory.join(&name);
            let Some((entry, mode)) = host::inspect(&path)? else { continue };
            let content = match entry {
                host::Entry::Directory => Content::Directory,
                host::Entry::Symlink(target) => {
                    Content::Symlink(target.into_os_string().into_vec())
                }
                host::Entry::File { .. } => Content::File(Arc::new(read_pages(&path)?)),
            };
            let (index, is_directory) = (self.entries.len(), matches!(content, Content::Directory));
            self.entries.push(Entry {
                parent,
                name: name.into_vec(),
                mode,
                metadata: None,
                content,
            });
            if is_directory {
                self.import_entries(&path, Some(index))?;
            }
        }
        Ok(())
    }

    /// Writes the image into an existing directory on the real file system. As in an image's
    /// layer, an empty file `.wh.NAME` stands for a name that a container has removed.
    ///
    /// # Errors
    /// If a file exists already, or cannot be written. The files written so far are then removed,
    /// because half an image would mislead.
    pub fn export(&self, root: &Path) -> io::Result<()> {
        let mut created = Vec::new();
        self.create_entries(root, &mut created).inspect_err(|_| {
            for path in created.iter().rev() {
                let _removed = fs::remove_file(path).or_else(|_| fs::remove_dir(path));
            }
        })
    }

    /// Creates each entry below `root`, and adds its path to `created` as soon as it exists.
    fn create_entries(&self, root: &Path, created: &mut Vec<PathBuf>) -> io::Result<()> {
        for Entry { parent, name, mode, content, .. } in &self.entries {
            let whiteout = if matches!(content, Content::Removed) { ".wh." } else { "" };
            let name = [whiteout.as_bytes(), name].concat();
            let path =
                parent.map_or(root, |parent| &created[parent]).join(OsStr::from_bytes(&name));
            let mut data = None;
            match content {
                Content::Directory => fs::create_dir(&path)?,
                Content::Symlink(target) => symlink(OsStr::from_bytes(target), &path)?,
                Content::Removed => drop(fs::File::create_new(&path)?),
                Content::Fifo => host::create_fifo(&path, mode & 0o777)?,
                Content::HardLink(first) => fs::hard_link(&created[*first], &path)?,
                Content::File(pages) => data = Some((fs::File::create_new(&path)?, pages)),
            }
            created.push(path);
            if let Some((file, pages)) = data {
                file.set_len(pages.len())?;
                pages.stored().try_for_each(|(at, bytes)| file.write_all_at(bytes, at))?;
                file.set_permissions(fs::Permissions::from_mode(mode & 0o777))?;
            }
        }
        Ok(())
    }

    /// Encodes images for another process that runs the same executable. Equal pages are stored
    /// once.
    pub fn encode(images: &[Self]) -> Vec<u8> {
        let mut bytes = Vec::new();
        Self::write(images, &mut bytes).expect("a vector takes any bytes");
        bytes
    }

    /// Like [`encode`](Self::encode), into a temporary file that has no name.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn store(images: &[Self]) -> io::Result<fs::File> {
        let path = std::env::temp_dir().join(format!("tribunal-disks-{}", std::process::id()));
        let file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        fs::remove_file(path)?;
        let mut writer = io::BufWriter::with_capacity(1 << 20, file);
        Self::write(images, &mut writer)?;
        Ok(writer.into_inner()?)
    }

    /// Writes the pages, and then little-endian words. The last is the number of pages.
    fn write(images: &[Self], to: &mut dyn io::Write) -> io::Result<()> {
        let (mut result, mut numbers, mut words) = (Ok(()), BTreeMap::new(), Vec::new());
        for image in images {
            words.push(image.mode.map_or(u64::MAX, u64::from));
            image.encode_entries(&mut words, &mut |page, hash| {
                let next = numbers.len() as u64;
                *numbers.entry(hash).or_insert_with(|| {
                    result = std::mem::replace(&mut result, Ok(())).and(to.write_all(&page.bytes));
                    next
                })
            });
        }
        words.push(numbers.len() as u64);
        result.and(words.iter().try_for_each(|word| to.write_all(&word.to_le_bytes())))
    }

    /// Appends the image to `words`. The `number` callback receives each nonzero page and its hash,
    /// and returns the page's index.
    fn encode_entries(&self, words: &mut Vec<u64>, number: &mut dyn FnMut(&Page, u64) -> u64) {
        fn text(words: &mut Vec<u64>, bytes: &[u8]) {
            words.push(bytes.len() as u64);
            words.extend(bytes.iter().map(|byte| u64::from(*byte)));
        }
        words.push(self.entries.len() as u64);
        for Entry { parent, name, mode, metadata, content } in &self.entries {
            let mode = u64::from(*mode) | metadata.map_or(0, |_| HAS_OWNER);
            words.extend([parent.map_or(0, |parent| parent as u64 + 1), mode]);
            if let Some((owner, modified)) = *metadata {
                words.extend([owner.user.into(), owner.group.into(), modified as u64]);
            }
            text(words, name);
            match content {
                Content::Directory => words.push(0),
                Content::Fifo => words.push(4),
                Content::Removed => words.push(5),
                Content::HardLink(first) => words.extend([1, *first as u64]),
                Content::Symlink(target) => {
                    words.push(2);
                    text(words, target);
                }
                Content::File(file) => {
                    let pages = file.pages.iter();
                    let pages =
                        pages.filter_map(|(at, page)| Some([*at, number(page, page.hash()?)]));
                    let pages: Vec<_> = pages.collect();
                    words.extend([3, file.len(), pages.len() as u64]);
                    words.extend_from_slice(pages.as_flattened());
                }
            }
        }
    }

    /// Decodes the result of [`encode`](Self::encode). Returns `None` for other bytes.
    pub fn decode(bytes: &[u8]) -> Option<Vec<Self>> {
        Self::decode_with(bytes, |page| Page::new(page.to_vec()))
    }

    /// Maps a file of [`store`](Self::store). All processes that do so share its pages.
    ///
    /// # Errors
    /// If it cannot be mapped, or has other contents.
    pub fn map(file: &fs::File) -> io::Result<Vec<Self>> {
        Self::decode_with(map_forever(file)?, Page::new).ok_or(io::ErrorKind::InvalidData.into())
    }

    fn decode_with<'a>(bytes: &'a [u8], page: fn(&'a [u8]) -> Arc<Page>) -> Option<Vec<Self>> {
        let (rest, count) = bytes.split_last_chunk()?;
        let len = u64::from_le_bytes(*count).checked_mul(PAGE)?;
        let (pages, words) = rest.split_at_checked(len as usize)?;
        let pages: Vec<_> = pages.chunks(PAGE as usize).map(page).collect();
        let words = &mut words.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word));
        let mut images = Vec::new();
        while let Some(mode) = words.next() {
            let entries = (0..words.next()?).map(|_| decode_entry(words, &pages));
            images.push(Self {
                entries: entries.collect::<Option<_>>()?,
                mode: mode.try_into().ok(),
            });
        }
        Some(images)
    }
}

/// Reads a real file, a part at a time.
fn read_pages(path: &Path) -> io::Result<Pages> {
    let (file, mut pages) = (fs::File::open(path)?, Pages::default());
    loop {
        let mut bytes = Vec::new();
        if (&file).take(256 * PAGE).read_to_end(&mut bytes)? == 0 {
            return Ok(pages);
        }
        pages.apply(&Write::Data { offset: pages.len(), bytes });
    }
}

fn decode_entry(words: &mut dyn Iterator<Item = u64>, pages: &[Arc<Page>]) -> Option<Entry> {
    fn text(words: &mut dyn Iterator<Item = u64>) -> Option<Vec<u8>> {
        (0..words.next()?).map(|_| words.next().map(|byte| byte as u8)).collect()
    }
    let (parent, mode) = ((words.next()? as usize).checked_sub(1), words.next()?);
    let metadata = match mode & HAS_OWNER {
        0 => None,
        _ => {
            let owner = Ownership { user: words.next()? as u32, group: words.next()? as u32 };
            Some((owner, words.next()? as i64))
        }
    };
    let name = text(words)?;
    let content = match words.next()? {
        0 => Content::Directory,
        1 => Content::HardLink(words.next()? as usize),
        2 => Content::Symlink(text(words)?),
        4 => Content::Fifo,
        5 => Content::Removed,
        _ => {
            let (len, count) = (words.next()?, words.next()?);
            let page = |_| Some((words.next()?, pages.get(words.next()? as usize)?.clone()));
            let pages = (0..count).map(page).collect::<Option<_>>()?;
            Content::File(Arc::new(Pages { len, pages: Arc::new(pages) }))
        }
    };
    Some(Entry { parent, name, mode: mode as u32, metadata, content })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_export_removes_only_its_own_files() -> io::Result<()> {
        let entry = |parent, name: &str, content| Entry {
            parent,
            name: name.into(),
            mode: 0o644,
            metadata: None,
            content,
        };
        let entries = vec![
            entry(None, "logs", Content::Directory),
            entry(Some(0), "first", Content::File(Arc::default())),
            entry(None, "taken", Content::File(Arc::default())),
        ];
        let root = tempfile::tempdir()?;
        fs::write(root.path().join("taken"), "the user's")?;

        let error =
            Image { entries, mode: None }.export(root.path()).expect_err("the last name is taken");
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(root.path().read_dir()?.count(), 1);
        assert_eq!(fs::read_to_string(root.path().join("taken"))?, "the user's");
        Ok(())
    }
}
