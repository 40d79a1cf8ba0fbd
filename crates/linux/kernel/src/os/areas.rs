//! The memory maps of real processes, as `/proc` lists them.

use super::files::MemoryFile;
use std::io;
use std::ops::Range;

/// One map.
#[derive(Default)]
pub(crate) struct Area {
    pub(crate) addresses: Range<usize>,
    pub(crate) protection: i32,
    pub(crate) sharing: Sharing,
    /// Its `MADV_DONTFORK` and `MADV_WIPEONFORK`, each with the advice that undoes it.
    pub(crate) fork_advice: Vec<(i32, i32)>,
    /// The size of the pages that the process has written, in bytes.
    pub(crate) anonymous: u64,
}

/// What a map shares with a fork of its process.
#[derive(Default, PartialEq)]
pub(crate) enum Sharing {
    /// Nothing that can change.
    #[default]
    Private,
    /// The [`MemoryFile`] with this inode, from this offset. A private map shows its changes too,
    /// in the pages that the process has not written.
    Memory { inode: u64, offset: u64, is_shared: bool },
    /// Memory for which we have no descriptor.
    Unknown,
}

/// Lists the maps of a thread's process.
pub(crate) fn areas(thread: usize) -> io::Result<Vec<Area>> {
    const ADVICE: [(&str, (i32, i32)); 2] = [
        ("dc", (libc::MADV_DONTFORK, libc::MADV_DOFORK)),
        ("wf", (libc::MADV_WIPEONFORK, libc::MADV_KEEPONFORK)),
    ];
    let bytes = std::fs::read(format!("/proc/{thread}/smaps"))?;
    let mut areas: Vec<Area> = Vec::new();
    for line in String::from_utf8_lossy(&bytes).lines() {
        if line.starts_with(|c: char| !c.is_ascii_uppercase()) {
            areas.push(parse(line).ok_or(io::ErrorKind::InvalidData)?);
        } else if let Some((area, size)) = areas.last_mut().zip(line.strip_prefix("Anonymous:")) {
            area.anonymous = kilobytes(size).unwrap_or(0);
        } else if let Some((area, flags)) = areas.last_mut().zip(line.strip_prefix("VmFlags:")) {
            let set = ADVICE.iter().filter(|(name, _)| flags.split(' ').any(|flag| flag == *name));
            area.fork_advice = set.map(|(_, advice)| *advice).collect();
        }
    }
    Ok(areas)
}

/// Parses a line such as `1000-3000 rw-s 00000000 00:01 17 /memfd:tribunal (deleted)`.
fn parse(line: &str) -> Option<Area> {
    let hex = |text| usize::from_str_radix(text, 16).ok();
    let mut words = line.splitn(6, ' ');
    let [addresses, mode, offset, _device, inode] = [(); 5].map(|()| words.next().unwrap_or(""));
    let ((start, end), path) = (addresses.split_once('-')?, words.next().unwrap_or("").trim());
    let rights = [('r', libc::PROT_READ), ('w', libc::PROT_WRITE), ('x', libc::PROT_EXEC)];
    let protection =
        rights.iter().filter(|right| mode.contains(right.0)).map(|right| right.1).sum();
    let sharing = match path {
        MemoryFile::PATH => {
            let (inode, offset) = (inode.parse().ok()?, hex(offset)? as u64);
            Sharing::Memory { inode, offset, is_shared: mode.contains('s') }
        }
        // All forks are meant to share that, and it changes no run.
        _ if hex(start) == super::code::cache_address() => Sharing::Private,
        _ if !mode.contains('s') => Sharing::Private,
        // A simulation never writes to a file of the host.
        _ if !path.ends_with("(deleted)") && !mode.contains('w') => Sharing::Private,
        _ => Sharing::Unknown,
    };
    Some(Area { addresses: hex(start)?..hex(end)?, protection, sharing, ..Area::default() })
}

/// Returns the memory that the host and the container can still give out, in bytes.
pub(crate) fn available_memory() -> Option<u64> {
    available(|path| std::fs::read_to_string(path).ok())
}

fn available(read: impl Fn(&str) -> Option<String>) -> Option<u64> {
    /// For each version of cgroups: the limit, the statistics, and those that cannot be reclaimed.
    const CGROUPS: [(&str, &str, [&str; 2]); 2] = [
        ("memory.max", "memory.stat", ["anon ", "shmem "]),
        ("memory/memory.limit_in_bytes", "memory/memory.stat", ["total_rss ", "total_shmem "]),
    ];
    let field =
        |text: &str, name| Some(text.lines().find_map(|line| line.strip_prefix(name))?.into());
    let number = |text: String| text.trim().parse::<u64>().ok();
    let container = CGROUPS.iter().find_map(|(limit, statistics, names)| {
        let limit = number(read(&format!("/sys/fs/cgroup/{limit}"))?)?;
        let statistics = read(&format!("/sys/fs/cgroup/{statistics}")).unwrap_or_default();
        let used = names.iter().filter_map(|name| number(field(&statistics, *name)?));
        Some(limit.saturating_sub(used.sum()))
    });
    let host = read("/proc/meminfo").and_then(|text| kilobytes(&field(&text, "MemAvailable:")?));
    host.into_iter().chain(container).min()
}

/// Converts a text such as `12 kB` to bytes.
fn kilobytes(text: &str) -> Option<u64> {
    Some(text.strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
}

#[test]
fn a_container_limits_the_available_memory() {
    let with_limit = |limit: &str| {
        available(|path| match path {
            "/proc/meminfo" => Some("MemTotal: 9 kB\nMemAvailable:  8 kB\n".to_owned()),
            "/sys/fs/cgroup/memory.max" => Some(format!("{limit}\n")),
            "/sys/fs/cgroup/memory.stat" => Some("anon 100\nfile 900\nshmem 20\n".to_owned()),
            _ => None,
        })
    };
    assert_eq!(["max", "1000", "50"].map(with_limit), [Some(8192), Some(880), Some(0)]);
}
