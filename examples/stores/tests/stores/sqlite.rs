//! Tests SQLite through rusqlite, in the two modes in which every commit is durable.

use rusqlite::{Connection, OptionalExtension as _, ffi};
use std::ffi::{CStr, c_char, c_int, c_void};
use std::path::Path;
use tribunal::store::{Batch, KeyValue, Result, Sweep};

/// If SQLite cannot open a directory, it logs the error and skips the directory's sync. With
/// `STRICT`, the adapter exits when that is logged.
struct Sqlite<const WAL: bool, const STRICT: bool>(Connection);

unsafe extern "C" fn on_log(_: *mut c_void, _: c_int, message: *const c_char) {
    // SAFETY: the pointer must be a C string, which SQLite passes to its log callback.
    if unsafe { CStr::from_ptr(message) }.to_string_lossy().contains("openDirectory") {
        std::process::exit(1);
    }
}

impl<const WAL: bool, const STRICT: bool> KeyValue for Sqlite<WAL, STRICT> {
    fn open(directory: &Path) -> Result<Self> {
        if STRICT {
            let (callback, data) = (on_log as *const c_void, std::ptr::null_mut::<c_void>());
            // SAFETY: the option takes a callback and its data, and no other thread uses SQLite.
            unsafe { ffi::sqlite3_config(ffi::SQLITE_CONFIG_LOG, callback, data) };
        }
        let db = Connection::open(directory.join("db"))?;
        // The switch to WAL commits through a rollback journal, so it needs EXTRA too.
        db.pragma_update(None, "synchronous", "EXTRA")?;
        // `pragma_update` stops at the first row, so it would miss an error in the commit.
        db.pragma(None, "journal_mode", if WAL { "WAL" } else { "DELETE" }, |_| Ok(()))?;
        db.pragma_update(None, "synchronous", if WAL { "FULL" } else { "EXTRA" })?;
        db.execute("CREATE TABLE IF NOT EXISTS keys (key BLOB PRIMARY KEY, value BLOB)", ())?;
        Ok(Self(db))
    }

    fn apply(&mut self, batch: &Batch) -> Result {
        let tx = self.0.transaction()?;
        for (key, value) in batch {
            match value {
                Some(value) => tx.execute("REPLACE INTO keys VALUES (?, ?)", (key, value))?,
                None => tx.execute("DELETE FROM keys WHERE key = ?", [key])?,
            };
        }
        Ok(tx.commit()?)
    }

    fn sync(&mut self) -> Result {
        Ok(())
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let query = "SELECT value FROM keys WHERE key = ?";
        Ok(self.0.query_row(query, [key], |row| row.get(0)).optional()?)
    }
}

#[tribunal::test]
fn a_skipped_directory_sync_loses_a_commit() -> Sweep {
    Sweep::key_value::<Sqlite<false, false>>().expect_failure("lost write after an I/O error")
}

#[tribunal::test]
fn survives_with_a_rollback_journal() -> Sweep {
    Sweep::key_value::<Sqlite<false, true>>()
}

#[tribunal::test]
fn survives_with_a_write_ahead_log() -> Sweep {
    Sweep::key_value::<Sqlite<true, true>>()
}
