//! The servers of a run, with their data directories and proxies.

use crate::error::Error;
use crate::process::Process;
use crate::proxy::Way;
use crate::recorder::Recorder;
use crate::{Place, Service};
use std::cell::{Cell, RefCell};
use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The timeout for a server to become ready.
const START: Duration = Duration::from_secs(60);
/// The timeout for one connection attempt.
const CONNECT: Duration = Duration::from_secs(1);
/// The interval between readiness checks.
const LOOK: Duration = Duration::from_millis(50);
/// The number of unexpected server exits that a run tolerates.
const PATIENCE: usize = 10;

/// The prefix of a run's temporary directory, which is followed by our process ID.
const FOLDER: &str = "tribunal-observe-";

/// The servers of a run. Dropping the cluster kills them and deletes their directories.
pub(crate) struct Cluster<'a, S> {
    service: &'a S,
    recorder: &'a Recorder,
    servers: Vec<Server>,
    /// The proxy between each client and its server.
    pub(crate) clients: Vec<Way>,
    /// The proxies through which the servers reach each other.
    pub(crate) ways: Vec<Way>,
    /// The index of the primary, if the service has one.
    pub(crate) first: Cell<usize>,
    /// Declared after `servers`, so that the directory is deleted after they have exited.
    _folder: Folder,
}

struct Server {
    folder: PathBuf,
    ports: [u16; 3],
    /// `None` while a fault keeps the server down.
    process: RefCell<Option<Process>>,
}

impl<'a, S: Service> Cluster<'a, S> {
    /// Starts all servers and waits until they are ready.
    pub(crate) async fn start(
        service: &'a S,
        recorder: &'a Recorder,
        clients: u16,
    ) -> Result<Self, Error> {
        let folder = Folder::new()?;
        let ports = free_ports(service.servers())?;
        let mut servers = Vec::new();
        let (mut ways, mut to_clients) = (Vec::new(), Vec::new());
        for (number, ports) in ports.iter().enumerate() {
            let folder = folder.0.join(number.to_string());
            fs::create_dir(&folder)?;
            if let Some(user) = service.user() {
                give(&folder, user)?;
            }
            ways.push(Way::open(ports[0]).await?);
            servers.push(Server { folder, ports: *ports, process: RefCell::default() });
        }
        for client in 0..usize::from(clients) {
            let server = if service.has_first() { 0 } else { client % servers.len() };
            to_clients.push(Way::open(servers[server].ports[0]).await?);
        }
        let (first, _folder) = (Cell::new(0), folder);
        let cluster =
            Self { service, recorder, servers, clients: to_clients, ways, first, _folder };
        cluster.start_all()?;
        cluster.all_answer().await?;
        service.prepare(cluster.address(0)).await.map_err(Error::Unprepared)?;
        Ok(cluster)
    }

    pub(crate) fn len(&self) -> usize {
        self.servers.len()
    }

    /// Returns the clients that are connected to this server.
    pub(crate) fn clients_of(&self, server: usize) -> Vec<u16> {
        let all = 0..self.clients.len() as u16;
        match self.service.has_first() {
            true if server == self.first.get() => all.collect(),
            true => Vec::new(),
            false => all.filter(|client| usize::from(*client) % self.len() == server).collect(),
        }
    }

    pub(crate) fn address(&self, server: usize) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.servers[server].ports[0]).into()
    }

    pub(crate) fn place(&self, number: usize) -> Place {
        let Server { folder, ports, .. } = &self.servers[number];
        Place {
            number,
            first: self.first.get(),
            folder: folder.clone(),
            port: ports[0],
            ports: self.servers.iter().map(|server| server.ports).collect(),
            ways: self.ways.iter().map(|way| way.address.port()).collect(),
        }
    }

    /// Starts every server that is down.
    pub(crate) fn start_all(&self) -> Result<(), Error> {
        let down = |server: &usize| self.servers[*server].process.borrow().is_none();
        (0..self.len()).filter(down).try_for_each(|server| self.start_one(server))
    }

    pub(crate) fn start_one(&self, number: usize) -> Result<(), Error> {
        let server = &self.servers[number];
        let errors = server.folder.with_extension("log");
        let command = self.service.command(&self.place(number))?;
        let process = Process::start(&command, self.service.user(), errors)?;
        *server.process.borrow_mut() = Some(process);
        Ok(())
    }

    pub(crate) fn kill(&self, server: usize) {
        // Dropping the process kills it.
        self.servers[server].process.borrow_mut().take();
    }

    /// Pauses or resumes a server.
    pub(crate) fn pause(&self, server: usize, pause: bool) {
        if let Some(process) = &mut *self.servers[server].process.borrow_mut() {
            if pause { process.stop() } else { process.go_on() }
        }
    }

    /// Restarts servers that exited unexpectedly. Fails if that happens too often.
    pub(crate) fn look_after(&self) -> Result<(), Error> {
        for (number, server) in self.servers.iter().enumerate() {
            let words = |process: &mut Process| process.has_ended().then(|| process.last_words());
            let ended = server.process.borrow_mut().as_mut().and_then(words);
            let Some(ended) = ended else { continue };
            let told = format!("server {number} exited unexpectedly: {ended}");
            if self.recorder.tally.borrow().ended.len() >= PATIENCE {
                return Err(Error::Ended(told));
            }
            self.recorder.ended(told);
            self.start_one(number)?;
        }
        Ok(())
    }

    /// Waits until all servers are ready.
    pub(crate) async fn all_answer(&self) -> Result<(), Error> {
        for server in 0..self.len() {
            self.answers(server).await?;
        }
        Ok(())
    }

    /// Waits until a server accepts a connection.
    pub(crate) async fn answers(&self, server: usize) -> Result<(), Error> {
        let begin = Instant::now();
        loop {
            let why = match timeout(CONNECT, self.service.connect(self.address(server))).await {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(failure)) => failure.why().to_owned(),
                Err(_) => "timed out".to_owned(),
            };
            if begin.elapsed() > START {
                let process = self.servers[server].process.borrow();
                let said = process.as_ref().map_or_default(Process::last_words);
                return Err(Error::Silent { server, why, said });
            }
            self.look_after()?;
            sleep(LOOK).await;
        }
    }
}

/// Finds three unused ports for each server.
fn free_ports(servers: usize) -> io::Result<Vec<[u16; 3]>> {
    // Keep all listeners open until the end, or the OS could assign a port twice.
    let held: Vec<TcpListener> =
        (0..servers * 3).map(|_| TcpListener::bind(("127.0.0.1", 0))).collect::<Result<_, _>>()?;
    let ports: Vec<u16> =
        held.iter().map(|one| Ok(one.local_addr()?.port())).collect::<io::Result<_>>()?;
    Ok(ports.as_chunks().0.to_vec())
}

/// Makes `user` the owner of a directory.
fn give(folder: &Path, user: &str) -> io::Result<()> {
    let users = fs::read_to_string("/etc/passwd")?;
    let mut users = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let found = users.find(|fields| fields.first() == Some(&user));
    let id = |field: usize| found.as_ref().and_then(|fields| fields.get(field)?.parse().ok());
    let missing = || io::Error::new(io::ErrorKind::NotFound, format!("no user {user:?}"));
    let (user, group) = id(2).zip(id(3)).ok_or_else(missing)?;
    std::os::unix::fs::chown(folder, Some(user), Some(group))
}

/// A temporary directory that is deleted on drop.
struct Folder(PathBuf);

impl Folder {
    fn new() -> io::Result<Self> {
        let all = std::env::temp_dir();
        // Delete the directories that killed processes left behind.
        for entry in fs::read_dir(&all)?.flatten() {
            let name = entry.file_name();
            let process = name.to_str().and_then(|name| name.strip_prefix(FOLDER));
            let process = process.and_then(|rest| rest.split('-').next());
            if process.is_some_and(|process| !Path::new("/proc").join(process).exists()) {
                let _gone = fs::remove_dir_all(entry.path());
            }
        }
        let of = |run| all.join(format!("{FOLDER}{}-{run}", std::process::id()));
        let free = (0..).map(of).find(|folder| !folder.exists());
        let folder = free.unwrap_or_else(|| of(0));
        fs::create_dir(&folder)?;
        Ok(Self(folder))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _gone = fs::remove_dir_all(&self.0);
    }
}
