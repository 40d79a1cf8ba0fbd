//! A server of documents in memory, whose requests run in parallel.
//!
//! Each open document has its own lock, and a cached view for readers. A document that has been
//! idle for two minutes moves to the archive, from which the next request opens it.

use crate::protocol::{Request, Response, Update, listen};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;
use tokio::time::sleep;

/// The time between two sweeps. A document is closed once a whole period has not used it.
const SWEEP_PERIOD: Duration = Duration::from_secs(60);

/// The mistake that the server makes.
#[derive(Clone, Copy, PartialEq)]
pub enum Bug {
    None,
    AppendNotDirty,
    OpenedTwice,
    StaleView,
}

#[derive(Default)]
struct Document {
    text: Mutex<String>,
    /// The number of updates. It changes only under the lock of `text`.
    revision: AtomicU64,
    /// A copy of the text with its revision, so that readers need not wait for writers.
    view: RwLock<Option<(u64, String)>>,
    is_dirty: AtomicBool,
    is_used: AtomicBool,
}

impl Document {
    fn read(&self, bug: Bug) -> String {
        if let Some((revision, text)) = &*self.view.read().unwrap()
            && *revision == self.revision.load(SeqCst)
        {
            return text.clone();
        }
        let guard = self.text.lock().unwrap();
        let text = guard.clone();
        if bug == Bug::StaleView {
            drop(guard);
        }
        let mut view = self.view.write().unwrap();
        *view = Some((self.revision.load(SeqCst), text.clone()));
        text
    }

    fn update(&self, update: &Update, bug: Bug) {
        let mut text = self.text.lock().unwrap();
        update.apply(&mut text);
        self.revision.fetch_add(1, SeqCst);
        if bug != Bug::AppendNotDirty || matches!(update, Update::Put(_)) {
            self.is_dirty.store(true, SeqCst);
        }
    }
}

struct Server {
    open: RwLock<BTreeMap<String, Arc<Document>>>,
    archive: Mutex<BTreeMap<String, String>>,
    bug: Bug,
}

impl Server {
    fn open(&self, key: &str) -> Arc<Document> {
        if let Some(document) = self.open.read().unwrap().get(key) {
            return document.clone();
        }
        let mut open = self.open.write().unwrap();
        if self.bug == Bug::OpenedTwice || !open.contains_key(key) {
            let text = self.archive.lock().unwrap().get(key).cloned().unwrap_or_default();
            let document = Document { text: Mutex::new(text), ..Document::default() };
            open.insert(key.to_owned(), Arc::new(document));
        }
        open[key].clone()
    }

    fn handle(&self, request: &Request) -> Response {
        let (Request::Get(key) | Request::Update(key, _)) = request;
        let document = self.open(key);
        document.is_used.store(true, SeqCst);
        match request {
            Request::Get(_) => Response::Value(document.read(self.bug)),
            Request::Update(_, update) => {
                document.update(update, self.bug);
                Response::Done
            }
        }
    }

    fn close_idle_documents(&self) {
        self.open.write().unwrap().retain(|key, document| {
            if Arc::strong_count(document) > 1 || document.is_used.swap(false, SeqCst) {
                return true;
            }
            if document.is_dirty.load(SeqCst) {
                let text = document.text.lock().unwrap().clone();
                self.archive.lock().unwrap().insert(key.clone(), text);
            }
            false
        });
    }
}

pub async fn serve(address: SocketAddr, bug: Bug) -> io::Result<()> {
    let server = Arc::new(Server { open: RwLock::default(), archive: Mutex::default(), bug });
    let sweeper = server.clone();
    tokio::spawn(async move {
        loop {
            sleep(SWEEP_PERIOD).await;
            sweeper.close_idle_documents();
        }
    });
    listen(address, move |request| std::future::ready(Ok(server.handle(&request)))).await
}
