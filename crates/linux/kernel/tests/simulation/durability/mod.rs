//! What crashes, power losses and disk faults do to the files of a machine.

mod contents;
mod faults;
mod names;
mod observations;
mod observed;

use kernel::{Config, Fate, Id, Loss, Unsynced, control};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

/// How long a sync takes.
const SYNC: Duration = Duration::from_millis(2);

struct Server {
    id: Id,
    disk: PathBuf,
}

impl Server {
    fn new(number: u8, name: &str) -> Self {
        let id = control::machine(Ipv4Addr::new(10, 1, 0, number), name);
        Self { id, disk: control::disk(id) }
    }

    /// Starts a program on the machine, and returns a receiver for its result.
    fn start<T: Send + 'static>(
        &self,
        program: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> mpsc::Receiver<io::Result<T>> {
        let ((sender, receiver), disk) = (mpsc::channel(), self.disk.clone());
        kernel::start(self.id, move || drop(sender.send(program(&disk))));
        receiver
    }

    /// Runs a program on the machine.
    #[track_caller]
    fn run<T: Send + 'static>(
        &self,
        program: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> T {
        self.start(program).recv().expect("the program ends").expect("the program succeeds")
    }

    /// Loses everything that has not been synced, and returns the number of lost writes. An append
    /// counts twice: for its data, and for the new length.
    fn lose_power(&self) -> usize {
        lost(&control::lose_power(self.id, &Loss::Everything))
    }

    fn read(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.disk.join(name)).ok()
    }

    /// Describes the files on the disk, as in `data/ data/log=text`.
    fn tree(&self) -> String {
        let (mut lines, mut directories) = (Vec::new(), vec![self.disk.clone()]);
        while let Some(directory) = directories.pop() {
            for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
                let name = path.strip_prefix(&self.disk).unwrap().display().to_string();
                lines.push(
                    self.read(&name).map_or(format!("{name}/"), |text| format!("{name}={text}")),
                );
                directories.extend(path.is_dir().then_some(path));
            }
        }
        lines.sort();
        lines.join(" ")
    }
}

fn lost(writes: &[Unsynced]) -> usize {
    writes.iter().filter(|write| write.fate != Fate::Kept).count()
}

/// Runs a test with one server, in a simulation.
#[track_caller]
fn simulate<T: Send + 'static>(seed: u64, test: impl FnOnce(&Server) -> T + Send + 'static) -> T {
    let deadline = Some(Duration::from_secs(120));
    let config = Config { seed, sync: SYNC, deadline, ..Config::default() };
    let result = kernel::simulate(config, || test(&Server::new(1, "server")));
    result.unwrap_or_else(|halt| panic!("{halt}"))
}

/// Runs a program, loses all unsynced writes, and returns the resulting [`Server::tree`].
#[track_caller]
fn durable(program: fn(&Path) -> io::Result<()>) -> String {
    simulate(1, move |server| {
        server.run(program);
        server.lose_power();
        server.tree()
    })
}

fn write_synced(path: impl AsRef<Path>, text: &str) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

fn sync(path: impl AsRef<Path>) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn errno<T>(result: io::Result<T>) -> Option<i32> {
    result.err().and_then(|error| error.raw_os_error())
}

#[isolated::test]
fn a_static_keyed_by_device_and_inode_does_not_outlive_a_crash() {
    use std::os::unix::fs::MetadataExt as _;
    let ids = kernel::simulate(Config::default(), || {
        let server = Server::new(1, "server");
        [(); 2].map(|()| {
            control::crash(server.id);
            server.run(|disk| fs::metadata(disk).map(|status| (status.dev(), status.ino())))
        })
    });
    let [before, after] = ids.unwrap();
    assert!(before.0 != after.0 && before.1 == after.1, "{before:?}, then {after:?}");
}
