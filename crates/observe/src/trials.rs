//! The built-in trials: each has a server, a workload and a guarantee from the server's manual.

use crate::{Fault, Plan};
use clap::Args;
use std::fs;
use std::path::PathBuf;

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
    /// The behaviour that the server's manual documents.
    pub manual: &'static str,
    /// Whether the checked property is expected to hold, given that behaviour.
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
            Self::Postgres => {
                // Each version has its own directory.
                let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
                let programs = versions.map(|version| version.path().join("bin/postgres"));
                programs.max().unwrap_or_else(|| "/usr/lib/postgresql".into())
            }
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
        manual: "every write is synced before it is answered",
        holds: true,
    },
    Trial {
        name: "redis_everysec",
        server: Server::Redis,
        about: "a register with appendfsync everysec",
        faults: &[PowerLoss],
        manual: "a second of writes can be lost",
        holds: false,
    },
    Trial {
        name: "redis_snapshots",
        server: Server::Redis,
        about: "a register with a snapshot a second, and no log",
        faults: &[Crash],
        manual: "what was written since the last snapshot is lost",
        holds: false,
    },
    Trial {
        name: "redis_fail_over",
        server: Server::Redis,
        about: "a register with a replica",
        faults: &[FailOver],
        manual: "replication is asynchronous: acknowledged writes can be lost",
        holds: false,
    },
    Trial {
        name: "redis_watch",
        server: Server::Redis,
        about: "a counter by WATCH, GET, MULTI, SET, EXEC",
        faults: &[Crash, Pause, Cut],
        manual: "EXEC does nothing if what is watched has changed",
        holds: true,
    },
    Trial {
        name: "redis_lock",
        server: Server::Redis,
        about: "an external counter, locked by SET NX PX with a token",
        faults: &[Crash, Pause, Cut, Stall],
        manual: "the lock runs out, whatever its holder is doing",
        holds: false,
    },
    Trial {
        name: "redis_fenced_lock",
        server: Server::Redis,
        about: "the same lock with INCR as fence, which the counter checks",
        faults: &[Crash, Pause, Cut, Stall],
        manual: "INCR never answers with the same number twice",
        holds: true,
    },
    Trial {
        name: "redis_lock_fail_over",
        server: Server::Redis,
        about: "an external counter under that lock, with a replica",
        faults: &[FailOver],
        manual: "the replica may not know of the lock: two clients hold it",
        holds: false,
    },
    Trial {
        name: "redis_fence_fail_over",
        server: Server::Redis,
        about: "the fences that come with the lock, with a replica",
        faults: &[FailOver],
        manual: "the replica may not know of the last INCR either",
        holds: false,
    },
    Trial {
        name: "postgres_read_committed",
        server: Server::Postgres,
        about: "transactions on lists, READ COMMITTED",
        faults: &[Crash, Pause, Cut],
        manual: "a query sees what was committed before it began; two queries may see two states",
        holds: true,
    },
    Trial {
        name: "postgres_repeatable_read",
        server: Server::Postgres,
        about: "transactions on lists, REPEATABLE READ",
        faults: &[Crash, Pause, Cut],
        manual: "a transaction sees one snapshot; serialization anomalies are possible",
        holds: true,
    },
    Trial {
        name: "postgres_serializable",
        server: Server::Postgres,
        about: "transactions on lists, SERIALIZABLE",
        faults: &[Crash, Pause, Cut],
        manual: "as if transactions ran one after the other",
        holds: true,
    },
    Trial {
        name: "postgres_prepared",
        server: Server::Postgres,
        about: "transfers between two servers: two_phase_commit's coordinator, PREPARE TRANSACTION",
        faults: &[Crash, Pause],
        manual: "what is prepared can be committed, whatever happens to the server",
        holds: true,
    },
    Trial {
        name: "postgres_row_lock",
        server: Server::Postgres,
        about: "a counter by SELECT FOR UPDATE, UPDATE, COMMIT",
        faults: &[Crash, Pause, Cut],
        manual: "the row is locked until the transaction ends",
        holds: true,
    },
    Trial {
        name: "postgres_advisory_lock",
        server: Server::Postgres,
        about: "an external counter, locked by pg_advisory_lock",
        faults: &[Crash],
        manual: "the lock ends with its session, whatever its holder is doing",
        holds: false,
    },
    Trial {
        name: "etcd_register",
        server: Server::Etcd,
        about: "a register on three members",
        faults: &[Crash, Pause, Cut],
        manual: "reads and writes are linearizable",
        holds: true,
    },
    Trial {
        name: "etcd_serializable_read",
        server: Server::Etcd,
        about: "the same, with reads that ask one member",
        faults: &[Pause],
        manual: "a serializable read may be stale",
        holds: false,
    },
    Trial {
        name: "etcd_lock",
        server: Server::Etcd,
        about: "an external counter under etcd's lock",
        faults: &[Stall],
        manual: "the lock ends with its lease, whatever its holder is doing",
        holds: false,
    },
    Trial {
        name: "etcd_fenced_lock",
        server: Server::Etcd,
        about: "the same with the revision as fence, which the counter checks",
        faults: &[Crash, Pause, Cut, Stall],
        manual: "revisions only grow",
        holds: true,
    },
    Trial {
        name: "zookeeper_read",
        server: Server::Zookeeper,
        about: "a register on three servers; each client reads from its own server",
        faults: &[Pause],
        manual: "a server may be behind",
        holds: false,
    },
    Trial {
        name: "zookeeper_sync",
        server: Server::Zookeeper,
        about: "the same, with sync before each read",
        faults: &[Crash, Cut],
        manual: "after sync a client sees what was there when it asked",
        holds: true,
    },
    Trial {
        name: "zookeeper_lock",
        server: Server::Zookeeper,
        about: "an external counter under ZooKeeper's lock recipe",
        faults: &[Stall],
        manual: "the lock ends with its session, whatever its holder is doing",
        holds: false,
    },
    Trial {
        name: "zookeeper_fenced_lock",
        server: Server::Zookeeper,
        about: "the same with the node's zxid as fence, which the counter checks",
        faults: &[Crash, Cut, Stall],
        manual: "zxids only grow",
        holds: true,
    },
];

/// Looks up a trial by name.
///
/// # Errors
/// If there is no such trial, returns a message that suggests a similar name.
pub fn trial(name: &str) -> Result<&'static Trial, String> {
    TRIALS.iter().find(|trial| trial.name == name).ok_or_else(|| {
        let nearest = crate::arguments::proposal(TRIALS.iter().map(|trial| trial.name), name);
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
        format!("{name:<width$}  {about}; {faults}\n{:<width$}  {expected}: {manual}\n", "")
    };
    TRIALS.iter().map(line).collect()
}
