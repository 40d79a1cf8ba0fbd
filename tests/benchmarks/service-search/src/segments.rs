//! A log-structured store on one machine, in the style of Bitcask.
//!
//! Each update appends the key's new value to the active segment, and a start replays all segments
//! in the order of their numbers. A merge replaces them by one segment without the deleted keys.
//! The server exits after a disk error.

use crate::disk::replay;
use crate::protocol::{Request, Response, listen};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::sleep;

const RECORDS_PER_SEGMENT: usize = 2;
/// The number of full segments that causes a merge.
const MAX_SEGMENTS: usize = 3;
/// The time between two merges of the background task.
const MERGE_PERIOD: Duration = Duration::from_secs(60);

/// The mistake that the store makes.
#[derive(Clone, Copy, PartialEq)]
pub enum Bug {
    None,
    MergeErrorIgnored,
    MergeOutranksWrites,
    NewestRemovedFirst,
}

struct Store {
    folder: PathBuf,
    values: BTreeMap<String, String>,
    /// The numbers of all segments, oldest first.
    segments: Vec<u64>,
    /// The segment that takes updates, and its number of records.
    active: Option<(File, usize)>,
    bug: Bug,
}

impl Store {
    fn open(folder: PathBuf, bug: Bug) -> io::Result<Self> {
        let mut segments = Vec::new();
        for entry in fs::read_dir(&folder)? {
            segments.extend(entry?.file_name().to_string_lossy().parse::<u64>());
        }
        segments.sort_unstable();
        let mut values = BTreeMap::new();
        for number in &segments {
            replay(&fs::read(folder.join(number.to_string()))?, |record| {
                let (key, value) = record.split_once('=')?;
                values.insert(key.to_owned(), value.to_owned());
                Some(())
            });
        }
        let mut store = Self { folder, values, segments, active: None, bug };
        // The last process may not have synced all that this one has read.
        if !store.segments.is_empty() {
            store.merge()?;
        }
        Ok(store)
    }

    /// Adds a segment with these records atomically, and returns it for appending.
    fn add_segment(&mut self, records: &str) -> io::Result<File> {
        let number = self.segments.last().map_or(0, |last| last + 1);
        let fresh = self.folder.join("segment.new");
        let mut file = File::create(&fresh)?;
        file.write_all(records.as_bytes())?;
        file.sync_all()?;
        fs::rename(fresh, self.folder.join(number.to_string()))?;
        self.segments.push(number);
        File::open(&self.folder)?.sync_all()?;
        Ok(file)
    }

    fn live_records(&self) -> String {
        let live = self.values.iter().filter(|(_, value)| !value.is_empty());
        live.map(|(key, value)| format!("{key}={value}\n")).collect()
    }

    fn merge(&mut self) -> io::Result<()> {
        self.active = None;
        let mut old = self.segments.clone();
        match self.add_segment(&self.live_records()) {
            Err(error) if self.bug != Bug::MergeErrorIgnored => return Err(error),
            _ => {}
        }
        if self.bug == Bug::NewestRemovedFirst {
            old.reverse();
        }
        self.remove(&old)
    }

    /// Removes segments in this order. A deletion must outlast the older values of its key.
    fn remove(&mut self, numbers: &[u64]) -> io::Result<()> {
        for number in numbers {
            fs::remove_file(self.folder.join(number.to_string()))?;
            File::open(&self.folder)?.sync_all()?;
            self.segments.retain(|other| other != number);
        }
        Ok(())
    }

    /// Merges the segments that are full, if there are any.
    fn merge_in_background(&mut self) -> io::Result<()> {
        let Some((_, full @ [_, ..])) = self.segments.split_last() else { return Ok(()) };
        let full = full.to_vec();
        if self.active.is_none() || self.bug != Bug::MergeOutranksWrites {
            return self.merge();
        }
        self.add_segment(&self.live_records())?;
        self.remove(&full)
    }

    fn write(&mut self, key: String, value: String) -> io::Result<()> {
        if self.active.is_none() && self.segments.len() >= MAX_SEGMENTS {
            self.merge()?;
        }
        let (mut file, records) = match self.active.take() {
            Some(active) => active,
            None => (self.add_segment("")?, 0),
        };
        file.write_all(format!("{key}={value}\n").as_bytes())?;
        file.sync_data()?;
        self.active = (records + 1 < RECORDS_PER_SEGMENT).then_some((file, records + 1));
        self.values.insert(key, value);
        Ok(())
    }

    fn handle(&mut self, request: Request) -> io::Result<Response> {
        let (Request::Get(key) | Request::Update(key, _)) = &request;
        let mut value = self.values.get(key).cloned().unwrap_or_default();
        let Request::Update(key, update) = request else { return Ok(Response::Value(value)) };
        update.apply(&mut value);
        self.write(key, value).map(|()| Response::Done)
    }
}

fn exit_on_error<T>(result: io::Result<T>) -> T {
    result.unwrap_or_else(|_| std::process::exit(1))
}

pub async fn serve(address: SocketAddr, folder: PathBuf, bug: Bug) -> io::Result<()> {
    let store = Arc::new(Mutex::new(Store::open(folder, bug)?));
    let merger = store.clone();
    tokio::spawn(async move {
        loop {
            sleep(MERGE_PERIOD).await;
            exit_on_error(merger.lock().unwrap().merge_in_background());
        }
    });
    listen(address, move |request| {
        let mut store = store.lock().unwrap();
        std::future::ready(Ok(exit_on_error(store.handle(request))))
    })
    .await
}
