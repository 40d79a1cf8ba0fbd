//! The server: one number, and the file in which it is kept.

use std::cell::{Cell, RefCell};
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;
use std::{fs, io};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;

struct Store {
    value: Cell<Option<i64>>,
    file: String,
    /// Whether to write the file before answering, instead of in the background.
    promptly: bool,
    failed: RefCell<Option<io::Error>>,
}

impl Store {
    fn save(&self) {
        let text = self.value.get().map_or_default(|value| value.to_string());
        let beside = format!("{}.new", self.file);
        let saved = fs::write(&beside, text).and_then(|()| fs::rename(&beside, &self.file));
        if let Err(error) = saved {
            self.failed.replace(Some(error));
        }
    }

    fn set(&self, value: i64) -> String {
        self.value.set(Some(value));
        if self.promptly {
            self.save();
        }
        "done".to_owned()
    }

    fn answer(&self, request: &str) -> Option<String> {
        let words: Vec<&str> = request.split_whitespace().collect();
        Some(match words[..] {
            ["read"] => self.value.get().map_or("none".to_owned(), |value| value.to_string()),
            ["write", value] => self.set(value.parse().ok()?),
            ["cas", old, new] if self.value.get() == old.parse().ok() => {
                self.set(new.parse().ok()?)
            }
            ["cas", _, _] => "other".to_owned(),
            _ => return None,
        })
    }
}

async fn serve(store: Rc<Store>, client: TcpStream) -> io::Result<()> {
    let mut client = BufReader::new(client);
    let mut request = String::new();
    while client.read_line(&mut request).await? > 0 {
        let Some(answer) = store.answer(&request) else { break };
        client.write_all(format!("{answer}\n").as_bytes()).await?;
        request.clear();
    }
    Ok(())
}

async fn listen(port: u16, store: Rc<Store>) -> io::Result<()> {
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    loop {
        tokio::select! {
            client = listener.accept() => {
                spawn_local(serve(Rc::clone(&store), client?.0));
            }
            () = sleep(Duration::from_millis(200)) => store.save(),
        }
        if let Some(error) = store.failed.take() {
            return Err(error);
        }
    }
}

/// `serve PORT FILE [--promptly]`
pub(crate) fn run(mut words: impl Iterator<Item = String>) -> ExitCode {
    let (port, file) = (words.next().and_then(|port| port.parse().ok()), words.next());
    let Some((port, file)) = port.zip(file) else {
        eprintln!("expected serve PORT FILE [--promptly]");
        return ExitCode::from(64);
    };
    let value = fs::read_to_string(&file).ok().and_then(|text| text.parse().ok());
    let (value, promptly) = (Cell::new(value), words.next().is_some());
    let store = Store { value, file, promptly, failed: RefCell::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = runtime
        .and_then(|runtime| LocalSet::new().block_on(&runtime, listen(port, Rc::new(store))));
    if let Err(error) = ended {
        eprintln!("{error}");
    }
    ExitCode::from(74)
}
