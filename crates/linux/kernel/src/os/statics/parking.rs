//! Keeps apart the threads that wait for different copies of one static `parking_lot` lock.
//!
//! `parking_lot` has one table of waiting threads, which must be shared because locks on the heap
//! are. A thread's entry is in its thread-local storage, and has the lock's address as its *key*.
//! But all copies of a static have one address, so an unlock could hand the lock to a thread of
//! another process, or of one that has crashed. Therefore such a key is changed while its process's
//! statics are not loaded.

use super::ImageId;
use super::objects::Object;
use super::table::Table;
use crate::os::executable::contains;
use std::collections::BTreeSet;
use std::ops::Range;

/// The factor with which the table hashes a key.
const HASH_FACTOR: usize = 0x9E37_79B9_7F4A_7C15;
/// What is added to a key. That adds 1 to its hash, of which the table uses only the highest bits.
/// So the thread stays in its bucket, even if the table grows.
const DISGUISE: usize = 0xF1DE_83E1_9937_733D;
const _: () = assert!(HASH_FACTOR.wrapping_mul(DISGUISE) == 1);

pub(super) struct Parking {
    /// The offsets of a thread's entry in its storage, for each version of the crate.
    entries: Vec<Range<usize>>,
    /// The threads that have not ended, each as its image and the address of its storage.
    threads: BTreeSet<(ImageId, usize)>,
}

impl Parking {
    pub(super) fn new(table: &Table<'_>) -> Self {
        let is_entry =
            |name| contains(name, b"16parking_lot_core") && contains(name, b"THREAD_DATA");
        let entries = table.thread_locals.iter().filter(|item| is_entry(item.name));
        Self {
            entries: entries.map(|item| item.addresses.clone()).collect(),
            threads: BTreeSet::new(),
        }
    }

    /// Returns the address of the calling thread's storage, if that has an entry.
    fn own_storage(&self) -> Option<usize> {
        (!self.entries.is_empty()).then(|| Object::all()[0].thread_locals)
    }

    pub(super) fn add_thread(&mut self, image: ImageId) {
        self.threads.extend(self.own_storage().map(|storage| (image, storage)));
    }

    pub(super) fn remove_thread(&mut self, image: ImageId) {
        if let Some(storage) = self.own_storage() {
            self.threads.remove(&(image, storage));
        }
    }

    /// Disguises the keys of one image's threads, and restores those of another's.
    ///
    /// # Safety
    /// No thread of either image may be running in `parking_lot`.
    pub(super) unsafe fn switch(&self, old: ImageId, new: ImageId, is_own: impl Fn(usize) -> bool) {
        let threads_of = |image| self.threads.range((image, 0)..=(image, usize::MAX));
        for &(image, storage) in threads_of(old).chain(threads_of(new)) {
            // The entry's layout is private, but only its key can be the address of a static.
            let offsets =
                self.entries.iter().flat_map(|own| own.clone().step_by(size_of::<usize>()));
            for offset in offsets {
                // SAFETY: an entry consists of aligned words, and its thread has not ended.
                let word = unsafe {
                    &mut *std::ptr::with_exposed_provenance_mut::<usize>(storage + offset)
                };
                if image == old && is_own(*word) {
                    *word = word.wrapping_add(DISGUISE);
                } else if image == new && is_own(word.wrapping_sub(DISGUISE)) {
                    *word = word.wrapping_sub(DISGUISE);
                }
            }
        }
    }
}
