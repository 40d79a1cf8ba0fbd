//! The built-in trials: each has a server, a workload and a claim from the server's manual.

use crate::{Fault, Plan};
use clap::Args;
use std::fs;
use std::path::{Path, PathBuf};

/// A built-in test of a widely used server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Trial {
    /// The name used on the command line.
    pub name: &'static str,
    /// The server under test.
    pub server: Server,
    /// A one-line description of the workload.
    pub about: &'static str,
    /// The fault kinds to inject by default.
    pub faults: &'static [Fault],
    /// The behavior that the server's manual documents, and where the trial goes beyond it.
    pub manual: &'static str,
    /// Whether the checked property is expected to hold.
    pub holds: bool,
}

/// A supported server. Each has a Cargo feature that enables its client library.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Server {
    /// Redis.
    Redis,
    /// PostgreSQL.
    Postgres,
    /// Etcd.
    Etcd,
    /// ZooKeeper.
    Zookeeper,
}

impl Server {
    /// Returns the Cargo feature that enables this server's client library.
    pub const fn feature(self) -> &'static str {
        match self {
            Self::Redis => "redis",
            Self::Postgres => "postgres",
            Self::Etcd => "etcd",
            Self::Zookeeper => "zookeeper",
        }
    }

    /// Returns the path at which Debian's package installs the server's executable or JAR.
    pub fn program(self) -> PathBuf {
        match self {
            Self::Redis => "/usr/bin/redis-server".into(),
            Self::Postgres => newest_postgres(Path::new("/usr/lib/postgresql")),
            Self::Etcd => "/usr/bin/etcd".into(),
            Self::Zookeeper => "/usr/share/java/zookeeper.jar".into(),
        }
    }

    /// Returns the name of the server's Debian package.
    pub const fn package(self) -> &'static str {
        match self {
            Self::Redis => "redis-server",
            Self::Postgres => "postgresql",
            Self::Etcd => "etcd-server",
            Self::Zookeeper => "zookeeper",
        }
    }

    /// Returns `true` if the server is installed.
    pub fn is_installed(self) -> bool {
        self.program().is_file()
    }
}

use Fault::{Crash, Cut, FailOver, Pause, PowerLoss, Stall};

/// All built-in trials.
pub const TRIALS: &[Trial] = &[
    Trial {
        name: "redis_always",
        server: Server::Redis,
        about: "a register with appendfsync always",
        faults: &[Crash, Pause, Cut],
        manual: "the log is synced before the reply is sent",
        holds: true,
    },
    Trial {
        name: "redis_everysec",
        server: Server::Redis,
        about: "a register with appendfsync everysec",
        faults: &[PowerLoss],
        manual: "about a second of writes can be lost",
        holds: false,
    },
    Trial {
        name: "redis_snapshots",
        server: Server::Redis,
        about: "a register with a snapshot every second and no append-only file",
        faults: &[Crash],
        manual: "writes since the last snapshot can be lost",
        holds: false,
    },
    Trial {
        name: "redis_fail_over",
        server: Server::Redis,
        about: "a register with a replica",
        faults: &[FailOver],
        manual: "replication is asynchronous, so a failover can lose acknowledged writes",
        holds: false,
    },
    Trial {
        name: "redis_watch",
        server: Server::Redis,
        about: "a counter updated with WATCH, GET, MULTI, SET and EXEC",
        faults: &[Crash, Pause, Cut],
        manual: "EXEC aborts if a watched key has changed",
        holds: true,
    },
    Trial {
        name: "redis_lock",
        server: Server::Redis,
        about: "an external counter protected by a SET NX PX lock",
        faults: &[Crash, Pause, Cut, Stall],
        manual: "the lock expires even if its holder is still working",
        holds: false,
    },
    Trial {
        name: "redis_fenced_lock",
        server: Server::Redis,
        about: "redis_lock with fencing tokens from INCR",
        faults: &[Crash, Pause, Cut, Stall],
        manual: "INCR and scripts are atomic; that tokens never repeat is inferred, not promised",
        holds: true,
    },
    Trial {
        name: "redis_lock_fail_over",
        server: Server::Redis,
        about: "redis_lock with a replica",
        faults: &[FailOver],
        manual: "a failover can lose the lock, so two clients can hold it",
        holds: false,
    },
    Trial {
        name: "redis_fence_fail_over",
        server: Server::Redis,
        about: "uniqueness of the lock's fencing tokens, with a replica",
        faults: &[FailOver],
        manual: "replication is asynchronous, so a failover can lose acknowledged writes",
        holds: false,
    },
    Trial {
        name: "postgres_read_committed",
        server: Server::Postgres,
        about: "list-append transactions at READ COMMITTED",
        faults: &[Crash, Pause, Cut],
        manual: "a query sees data committed before it began; two queries may see different data",
        holds: true,
    },
    Trial {
        name: "postgres_repeatable_read",
        server: Server::Postgres,
        about: "list-append transactions at REPEATABLE READ",
        faults: &[Crash, Pause, Cut],
        manual: "a transaction sees one snapshot; serialization anomalies are possible",
        holds: true,
    },
    Trial {
        name: "postgres_serializable",
        server: Server::Postgres,
        about: "list-append transactions at SERIALIZABLE",
        faults: &[Crash, Pause, Cut],
        manual: "committed transactions behave as if they ran serially",
        holds: true,
    },
    Trial {
        name: "postgres_prepared",
        server: Server::Postgres,
        about: "transfers between two servers, with two_phase_commit and PREPARE TRANSACTION",
        faults: &[Crash, Pause],
        manual: "a prepared transaction is on disk, and very likely can commit after a crash",
        holds: true,
    },
    Trial {
        name: "postgres_row_lock",
        server: Server::Postgres,
        about: "a counter updated with SELECT FOR UPDATE, UPDATE and COMMIT",
        faults: &[Crash, Pause, Cut],
        manual: "the row is locked until the transaction ends",
        holds: true,
    },
    Trial {
        name: "postgres_advisory_lock",
        server: Server::Postgres,
        about: "an external counter protected by pg_advisory_lock",
        faults: &[Crash],
        manual: "the lock is released when its session ends",
        holds: false,
    },
    Trial {
        name: "etcd_register",
        server: Server::Etcd,
        about: "a register on three members",
        faults: &[Crash, Pause, Cut],
        manual: "reads and writes are linearizable by default",
        holds: true,
    },
    Trial {
        name: "etcd_serializable_read",
        server: Server::Etcd,
        about: "etcd_register with serializable (member-local) reads",
        faults: &[Pause],
        manual: "a serializable read may be stale",
        holds: false,
    },
    Trial {
        name: "etcd_lock",
        server: Server::Etcd,
        about: "an external counter protected by etcd's lock",
        faults: &[Stall],
        manual: "the lock is released when its lease expires",
        holds: false,
    },
    Trial {
        name: "etcd_fenced_lock",
        server: Server::Etcd,
        about: "etcd_lock with the key's create_revision as the fencing token",
        faults: &[Crash, Pause, Cut, Stall],
        manual: "each change gets a higher revision; its use as a fencing token is inferred",
        holds: true,
    },
    Trial {
        name: "zookeeper_read",
        server: Server::Zookeeper,
        about: "a register on three servers; each client reads from its own server",
        faults: &[Pause],
        manual: "a read may be stale",
        holds: false,
    },
    Trial {
        name: "zookeeper_sync",
        server: Server::Zookeeper,
        about: "zookeeper_read with sync before each read",
        faults: &[Crash, Cut],
        manual: "a read after sync can still be stale; linearizability is not promised",
        holds: true,
    },
    Trial {
        name: "zookeeper_lock",
        server: Server::Zookeeper,
        about: "an external counter protected by ZooKeeper's lock recipe",
        faults: &[Stall],
        manual: "the lock's znode is deleted when its session expires, before the client knows",
        holds: false,
    },
    Trial {
        name: "zookeeper_fenced_lock",
        server: Server::Zookeeper,
        about: "zookeeper_lock with the znode's czxid as the fencing token",
        faults: &[Crash, Cut, Stall],
        manual: "each change gets a higher zxid; its use as a fencing token is inferred",
        holds: true,
    },
];

/// Looks up a trial by name.
///
/// # Errors
/// If there is no such trial, returns a message that suggests a similar name.
pub fn trial(name: &str) -> Result<&'static Trial, String> {
    TRIALS.iter().find(|trial| trial.name == name).ok_or_else(|| {
        let nearest = html_report::hints::suggestion(TRIALS.iter().map(|trial| trial.name), name);
        format!("no trial of that name{nearest}; `tribunal observe` shows all")
    })
}

/// Test a real Redis, PostgreSQL, etcd or ZooKeeper under faults; without a name, list the trials
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal observe redis_fail_over\n  \
    tribunal observe redis_always --time 2m --faults crash --out history.jsonl")]
pub struct Arguments {
    /// The name of the trial to run
    #[arg(value_parser = trial)]
    pub trial: Option<&'static Trial>,
    /// The settings of the run.
    #[command(flatten)]
    pub plan: Plan,
}

/// Returns the list of trials that `tribunal observe` prints when it is given no name.
pub fn list() -> String {
    let width = TRIALS.iter().map(|trial| trial.name.len()).max().unwrap_or_default();
    let line = |trial: &Trial| {
        let Trial { name, about, faults, manual, holds, .. } = trial;
        let faults = faults.iter().map(|fault| fault.name()).collect::<Vec<_>>().join(", ");
        let expected = if *holds { "holds" } else { "violated" };
        format!("{name:<width$}  {about}; {faults}\n{:<width$}  {expected}; manual: {manual}\n", "")
    };
    TRIALS.iter().map(line).collect()
}

/// Returns the newest server in a directory that has a subdirectory for each version. Without one,
/// returns a path that does not exist.
fn newest_postgres(versions: &Path) -> PathBuf {
    let server = |version: &Path| version.join("bin/postgres");
    let major = |version: &PathBuf| version.file_stem()?.to_str()?.parse::<u32>().ok();

    // A version's directory may have only its client.
    let installed = fs::read_dir(versions).into_iter().flatten().flatten();
    let installed = installed.map(|entry| entry.path()).filter(|version| server(version).exists());
    server(&installed.max_by_key(major).unwrap_or_else(|| versions.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_postgres_is_the_highest_version_with_a_server() {
        let versions = tempfile::tempdir().expect("a directory");
        assert!(!newest_postgres(versions.path()).exists());

        for program in ["9.6/bin/postgres", "16/bin/postgres", "17/bin/psql"] {
            let program = versions.path().join(program);
            fs::create_dir_all(program.parent().expect("a parent")).expect("a directory");
            fs::write(program, "").expect("a file");
        }
        assert_eq!(newest_postgres(versions.path()), versions.path().join("16/bin/postgres"));
    }
}
