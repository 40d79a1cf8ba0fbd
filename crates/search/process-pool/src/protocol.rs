//! The messages between a host and its worker.
//!
//! A message is one line of JSON. If it has a binary attachment, the line `#LENGTH` and the
//! attachment come first. The worker sends [`Hello`], and then answers each request until its input
//! ends. Each kind of worker defines its own requests.

use explorer::{Outcome, Record};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead, Read as _};

/// The protocol's version. Raise it when a worker of the previous release would misread a request,
/// or ignore a part of it. The package's version does not tell releases apart.
pub const VERSION: u32 = 3;

/// The environment variable in which a host names its version. Those of version 1 did not.
pub(crate) const HOST_VERSION: &str = "TRIBUNAL_PROTOCOL";

/// The size limit of a message's line, in bytes.
const MAX_LINE: u64 = 256 << 20;

/// A message that has not been parsed.
#[derive(Debug, Default)]
pub(crate) struct Frame {
    line: Vec<u8>,
    attachment: Vec<u8>,
}

impl Frame {
    /// Returns the bytes of a message.
    pub(crate) fn encode(message: &impl Serialize, attachment: &[u8]) -> io::Result<Vec<u8>> {
        let mut bytes = match attachment.len() {
            0 => Vec::new(),
            length => [format!("#{length}\n").as_bytes(), attachment].concat(),
        };
        serde_json::to_writer(&mut bytes, message)?;
        bytes.push(b'\n');
        Ok(bytes)
    }

    /// Reads a message. Returns `None` at the end of the input.
    pub(crate) fn read(input: &mut dyn BufRead) -> io::Result<Option<Self>> {
        let mut frame = Self::default();
        loop {
            if input.take(MAX_LINE).read_until(b'\n', &mut frame.line)? == 0 {
                return Ok(None);
            }
            let length =
                frame.line.strip_prefix(b"#").and_then(|digits| str::from_utf8(digits).ok());
            let Some(length) = length.and_then(|digits| digits.trim_end().parse().ok()) else {
                return Ok(Some(frame));
            };
            input.take(length).read_to_end(&mut frame.attachment)?;
            frame.line.clear();
        }
    }

    /// Returns the message and its attachment. An error quotes the start of the line.
    pub(crate) fn parse<T: DeserializeOwned>(self) -> Result<(T, Vec<u8>), String> {
        let message = serde_json::from_slice(&self.line).map_err(|error| {
            let start = String::from_utf8_lossy(&self.line[..self.line.len().min(80)]);
            format!("{:?}: {error}", start.trim_end())
        });
        Ok((message?, self.attachment))
    }
}

/// A worker's first message.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hello {
    /// The kind of worker, such as `engine-madsim`.
    pub worker: String,
    /// The worker's [`VERSION`].
    pub protocol: u32,
    /// The version of Tribunal that the worker was built from.
    pub tribunal: String,
    /// Whether the worker was compiled with `--cfg madsim`.
    pub madsim: bool,
}

impl Hello {
    /// Returns this program's greeting as the given kind of worker.
    pub fn ours(worker: &str) -> Self {
        Self {
            worker: worker.to_owned(),
            protocol: VERSION,
            tribunal: env!("CARGO_PKG_VERSION").to_owned(),
            madsim: cfg!(madsim),
        }
    }

    /// Checks that the sender is the expected kind of worker, from the same version.
    pub(crate) fn check(&self, expected: &Self) -> Result<(), String> {
        if self.worker != expected.worker {
            return Err(format!("it is {:?}, expected {:?}", self.worker, expected.worker));
        }
        if self.protocol != expected.protocol {
            let (theirs, ours) = (self.protocol, expected.protocol);
            return Err(format!(
                "it speaks version {theirs} of the protocol, expected {ours}: build it and this \
                 command from the same commit of Tribunal"
            ));
        }
        if self.tribunal != expected.tribunal {
            let (theirs, ours) = (&self.tribunal, &expected.tribunal);
            return Err(format!("it belongs to Tribunal {theirs}, expected {ours}"));
        }
        if expected.madsim && !self.madsim {
            return Err("it was built without `--cfg madsim`, so it cannot simulate".into());
        }
        Ok(())
    }
}

/// The result of one case.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answer {
    /// The verdict and the run's statistics.
    pub outcome: Outcome,
    /// The recorded events, if they were requested.
    pub record: Record,
}

#[test]
fn an_attachment_may_contain_anything() {
    let attachments: [&[u8]; 3] = [b"#3\n\n{\xff", b"", b"\n"];
    let frames = attachments.map(|bytes| Frame::encode(&bytes.len(), bytes).expect("a number"));
    let input = &mut &frames.concat()[..];
    for bytes in attachments {
        let frame = Frame::read(input).expect("a slice").expect("a frame");
        assert_eq!(frame.parse(), Ok((bytes.len(), bytes.to_vec())));
    }
    assert!(Frame::read(input).expect("a slice").is_none());
}
