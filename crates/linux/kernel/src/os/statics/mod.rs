//! Gives each process of a closure its own statics, although all of them run in one real process.
//!
//! An *image* has one process's values of all statics that are not [shared](sharing). Exactly one
//! image is *loaded*: its values are at the statics' addresses. A switch to a thread of another
//! process saves them, and loads that process's image. A new process gets the values with which the
//! real one has started, and runs the constructors again.
//!
//! - `objects`: the executable and its libraries, with their first values
//! - `pages`: the large ranges of statics, whose pages a switch moves
//! - `table`: the executable's symbols
//! - `references`: the statics that a function can reach
//! - `sharing`: the statics of which all processes have one copy
//! - `watched`: the statics through which a test may try to reach its nodes
//! - `parking`: keeps apart the threads that wait for the copies of one `parking_lot` lock

mod objects;
mod pages;
mod parking;
mod references;
mod sharing;
mod table;
mod watched;

pub use sharing::Sharing;
pub use watched::{CodeMarkers, StaticUse, Usage};

use super::{executable, raw};
use objects::{Constructor, Object};
use pages::Pages;
use parking::Parking;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use table::Table;
use watched::Watched;

/// The length from which it is faster to move a range's pages than to copy its bytes.
const MIN_MOVED_LEN: usize = 128 << 10;

static IMAGES: Mutex<Option<Images>> = Mutex::new(None);
/// Why the statics cannot be separated. That matters only to a test that starts a closure.
static REFUSAL: OnceLock<String> = OnceLock::new();

/// The number of an image.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) struct ImageId(usize);

impl ImageId {
    /// The image of the real process, which the test's body and its clients use.
    pub(crate) const TEST: Self = Self(0);
}

struct Images {
    /// The statics that a switch copies.
    copied: Vec<Range<usize>>,
    /// The whole pages of statics that a switch moves.
    moved: Vec<Pages>,
    constructors: Vec<Constructor>,
    watched: Vec<Watched>,
    parking: Parking,
    /// The images, by their numbers.
    all: Vec<Image>,
    loaded: ImageId,
}

/// A process's statics. The contents are out of date while the image is loaded.
struct Image {
    /// The bytes of all copied ranges, one after the other.
    bytes: Vec<u8>,
    /// The address of a map with the pages of each moved range.
    maps: Vec<usize>,
}

fn images() -> MutexGuard<'static, Option<Images>> {
    IMAGES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Finds the statics that each process will have for itself. Call it once, before a simulation.
/// Without this call, all processes share all statics.
pub fn separate_statics(sharing: &Sharing<'_>) {
    match Images::new(sharing) {
        Ok(new) => *images() = Some(new),
        Err(why) => _ = REFUSAL.set(why),
    }
}

/// Returns a new image, with the statics of a process that has just started.
///
/// # Errors
/// If some statics would be shared by mistake.
pub(crate) fn create() -> Result<ImageId, String> {
    let Some(images) = &mut *images() else {
        return REFUSAL.get().cloned().map_or(Ok(ImageId::TEST), Err);
    };
    // Such a library has already run its constructors, so its first values are lost.
    if let Some(library) = Object::opened_later() {
        return Err(format!(
            "{library} was opened with `dlopen`, so a new process cannot have its own copy of that \
             library's statics: link the test with it, or use `machine.run`"
        ));
    }
    Ok(images.create())
}

/// Makes the statics have the values of this image.
///
/// # Safety
/// No thread may be running that uses other statics than the shared ones.
pub(crate) unsafe fn load(image: ImageId) {
    if let Some(images) = &mut *images() {
        // SAFETY: the caller vouches for it.
        unsafe { images.load(image) };
    }
}

/// Returns the image of the process that is running.
pub(crate) fn loaded() -> ImageId {
    images().as_ref().map_or(ImageId::TEST, |images| images.loaded)
}

/// Returns the loaded image, if it is a closure's and has this address.
pub(crate) fn image_with(address: usize) -> Option<ImageId> {
    let images = images();
    let images = images.as_ref().filter(|images| images.loaded != ImageId::TEST)?;
    images.has(address).then_some(images.loaded)
}

/// Records that the calling thread is one of the loaded image's.
pub(crate) fn adopt_thread() {
    if let Some(images) = &mut *images() {
        images.parking.add_thread(images.loaded);
    }
}

/// Records that the calling thread, which is one of the loaded image's, ends.
pub(crate) fn forget_thread() {
    if let Some(images) = &mut *images() {
        images.parking.remove_thread(images.loaded);
    }
}

/// Returns the functions that a new process must run before `main`.
pub(crate) fn constructors() -> Vec<Constructor> {
    images().as_ref().map(|images| images.constructors.clone()).unwrap_or_default()
}

/// Compares the test's values of the watched statics with those of the other processes.
///
/// # Safety
/// As for [`load`].
pub(crate) unsafe fn uses() -> Vec<StaticUse> {
    let mut images = images();
    let Some(images) = images.as_mut().filter(|images| !images.watched.is_empty()) else {
        return Vec::new();
    };

    let before = images.loaded;
    let mut values = vec![Vec::new(); images.watched.len()];
    for image in (0..images.all.len()).map(ImageId) {
        // SAFETY: the caller vouches for the threads, so nothing changes the statics either.
        unsafe {
            images.load(image);
            for (watched, values) in images.watched.iter().zip(&mut values) {
                values.push(objects::bytes_at(watched.addresses.clone()).to_vec());
            }
        }
    }
    // SAFETY: as above.
    unsafe { images.load(before) };

    let both = images.watched.iter().zip(values);
    both.filter_map(|(watched, values)| watched.compare(&values[0], &values[1..])).collect()
}

impl Images {
    fn new(sharing: &Sharing<'_>) -> Result<Self, String> {
        let plan = |file: &[u8]| {
            let table = Table::parse(file)?;
            Some(sharing.plan(&table).map(|plan| {
                let watched = watched::find(&table, sharing, &plan.own);
                (plan, watched, Parking::new(&table))
            }))
        };
        let (plan, watched, parking) = executable::with_own_file(plan).ok_or(
            "the test's executable has no symbols, without which its nodes cannot have their own \
         statics: set `strip = \"debuginfo\"` in its profile",
        )??;

        let page = raw::auxiliary(libc::AT_PAGESZ);
        let mut copied = Vec::new();
        let mut moved = Vec::new();
        for range in plan.own {
            // One move can take only one map, and initialized statics and zeroed ones are in two.
            let middle = range.start + objects::first_values(range.clone()).len();
            for part in [range.start..middle, middle..range.end] {
                if part.len() < MIN_MOVED_LEN + 2 * page {
                    copied.push(part);
                } else {
                    let pages = part.start.next_multiple_of(page)..part.end / page * page;
                    copied.extend([part.start..pages.start, pages.end..part.end]);
                    // SAFETY: these are whole pages of statics, and the other threads are idle.
                    moved.push(unsafe { Pages::new(pages) }?);
                }
            }
        }
        copied.retain(|range| !range.is_empty());

        let bytes = vec![0; copied.iter().map(Range::len).sum()];
        let all = vec![Image { bytes, maps: vec![0; moved.len()] }];
        let constructors = plan.constructors;
        Ok(Self { copied, moved, constructors, watched, parking, all, loaded: ImageId::TEST })
    }

    fn has(&self, address: usize) -> bool {
        table::covers(&self.copied, address) || self.moved.iter().any(|pages| pages.has(address))
    }

    fn create(&mut self) -> ImageId {
        let mut bytes = Vec::with_capacity(self.all[0].bytes.len());
        for range in &self.copied {
            let end = bytes.len() + range.len();
            bytes.extend(objects::first_values(range.clone()));
            bytes.resize(end, 0);
        }

        self.all.push(Image { bytes, maps: self.moved.iter().map(Pages::map_first).collect() });
        ImageId(self.all.len() - 1)
    }

    /// # Safety
    /// As for [`load`].
    unsafe fn load(&mut self, next: ImageId) {
        let previous = self.loaded;
        let Ok([old, new]) = self.all.get_disjoint_mut([previous.0, next.0]) else { return };

        let (mut saved, mut loaded) = (old.bytes.as_mut_ptr(), new.bytes.as_ptr());
        for range in &self.copied {
            let (live, len) = (std::ptr::with_exposed_provenance_mut(range.start), range.len());
            // SAFETY: each image has room for all ranges, which nothing else is using.
            unsafe {
                saved.copy_from_nonoverlapping(live, len);
                loaded.copy_to_nonoverlapping(live, len);
                (saved, loaded) = (saved.add(len), loaded.add(len));
            }
        }

        for (index, pages) in self.moved.iter().enumerate() {
            // SAFETY: the image's map is of these pages, and nothing uses the statics.
            old.maps[index] = unsafe { pages.replace(new.maps[index]) };
        }

        self.loaded = next;
        // SAFETY: the threads of both images are suspended.
        unsafe { self.parking.switch(previous, next, |address| self.has(address)) };
    }
}
