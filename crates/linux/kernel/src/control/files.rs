//! The controls of the files that are on no machine's disk: the host's, and shared ones.

use crate::disk::Image;
use crate::fs::StrayDoubts;
use crate::fs::sharing::FileChange;
use crate::host::with_kernel;
use crate::id::Id;
use crate::os::fingerprint::Observation;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

/// Returns the path at which all programs see the test's working directory.
pub fn project() -> PathBuf {
    with_kernel(|kernel| {
        let host = kernel.fs.host_path("".as_ref());
        OsString::from_vec(kernel.fs.portable(host.as_os_str())).into()
    })
}

/// Returns the host files that programs have executed or opened, keyed by their simulated paths.
pub fn program_inputs() -> BTreeMap<String, PathBuf> {
    with_kernel(|kernel| kernel.fs.inputs.clone())
}

/// Takes the file changes that other machines have made and that `machine`, which has no disk, has
/// observed.
pub fn take_sightings(machine: Id) -> Vec<FileChange> {
    with_kernel(|kernel| kernel.fs.take_sightings(machine))
}

/// Returns the changed files that no machine's [`image`](super::image) has, except those of a
/// `tmpfs`.
pub fn shared_files() -> Image {
    with_kernel(|kernel| kernel.shared_files())
}

/// Applies the [`shared_files`] of a run that has created the same containers in the same order.
/// Call this after each [`restore`](super::restore), and before any program starts.
pub fn restore_shared_files(image: &Image) {
    with_kernel(|kernel| kernel.restore_shared_files(image));
}

/// Returns the host files that the run has observed, except those of container images. Each entry
/// holds the arguments for [`host_fingerprint`](crate::host_fingerprint).
pub fn host_reads() -> Vec<(PathBuf, u8)> {
    with_kernel(|kernel| kernel.fs.host_reads())
}

/// Reads a directory of the host.
///
/// # Errors
/// If it or one of its files cannot be read.
pub fn import(directory: &Path) -> io::Result<Image> {
    with_kernel(|kernel| {
        let path = kernel.fs.host_path(directory);
        kernel.fs.observe_path(&path, Observation::Tree);
        Image::import(&path)
    })
}

/// Lets the faults of a machine's disk reach the shared files that only it writes, except those at
/// or below the `exempt` paths.
pub fn cover_strays(machine: Id, exempt: Vec<PathBuf>) {
    with_kernel(|kernel| kernel.fs.cover_strays(machine));
    exempt_strays(exempt);
}

/// Keeps the faults of all disks off the shared files at or below these paths.
pub fn exempt_strays(paths: Vec<PathBuf>) {
    with_kernel(|kernel| kernel.fs.exempt_strays(paths));
}

/// Returns the shared files on which the run's verdict may wrongly depend.
pub fn stray_doubts() -> StrayDoubts {
    with_kernel(|kernel| kernel.fs.stray_doubts())
}

/// Returns the paths that each machine has changed outside its own disk.
pub fn stray_writes() -> Vec<(Id, PathBuf)> {
    with_kernel(|kernel| kernel.fs.stray_writes())
}

/// Returns at most the last `limit` bytes of a file that [`stray_writes`] has listed, if it is
/// still a regular file.
pub fn stray_file(machine: Id, path: &Path, limit: u64) -> Option<Vec<u8>> {
    with_kernel(|kernel| kernel.tail(machine, path, limit))
}
