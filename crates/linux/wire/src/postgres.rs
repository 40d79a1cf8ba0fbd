//! Decodes PostgreSQL's protocol, version 3, into statements and their results.
//!
//! Both ends send *frames*, each with a byte for its kind. A simple query is one frame. A prepared
//! statement takes several: `Parse` names its SQL, `Bind` adds parameters to make a *portal*,
//! `Execute` runs that, and `Sync` ends the batch. A reader wants one line for all of these, so the
//! decoder tracks statements and portals as the server does, and merges such frames into one
//! [`Exchange`]. An encrypted connection yields nothing.

mod frames;
mod values;

pub(super) use frames::{first_rows, for_each_length, is_password};

use super::{Exchange, Reader, sql, text};
use frames::{Frame, read_frame};
use std::collections::BTreeMap;

const MAJOR_VERSION: u64 = 3;
/// The codes with which a client asks for TLS or GSSAPI.
const ENCRYPTION: [u64; 2] = [80_877_103, 80_877_104];
const ENCRYPTION_DECLINED: &[u8] = b"N";
/// The name of the statement that a simple query replaces.
const UNNAMED: &[u8] = b"";
/// A whole `Sync`, which has no body.
const SYNC_FRAME: &[u8] = b"S\0\0\0\x04";

/// The kinds of a client's frames.
mod client {
    pub(super) const BIND: u8 = b'B';
    pub(super) const CLOSE: u8 = b'C';
    pub(super) const COPY_DATA: u8 = b'd';
    pub(super) const COPY_DONE: u8 = b'c';
    pub(super) const COPY_FAIL: u8 = b'f';
    pub(super) const DESCRIBE: u8 = b'D';
    pub(super) const EXECUTE: u8 = b'E';
    pub(super) const FLUSH: u8 = b'H';
    pub(super) const FUNCTION_CALL: u8 = b'F';
    pub(super) const PARSE: u8 = b'P';
    pub(super) const PASSWORD: u8 = b'p';
    pub(super) const QUERY: u8 = b'Q';
    pub(super) const SYNC: u8 = b'S';
    pub(super) const TERMINATE: u8 = b'X';
}

/// The kinds of a server's frames.
mod server {
    pub(super) const BIND_COMPLETE: u8 = b'2';
    pub(super) const CLOSE_COMPLETE: u8 = b'3';
    pub(super) const COMMAND_COMPLETE: u8 = b'C';
    pub(super) const COPY_BOTH: u8 = b'W';
    pub(super) const COPY_IN: u8 = b'G';
    pub(super) const DATA_ROW: u8 = b'D';
    pub(super) const EMPTY_QUERY: u8 = b'I';
    pub(super) const ERROR: u8 = b'E';
    pub(super) const NO_DATA: u8 = b'n';
    pub(super) const NOTIFICATION: u8 = b'A';
    pub(super) const PARAMETER_DESCRIPTION: u8 = b't';
    pub(super) const PARSE_COMPLETE: u8 = b'1';
    pub(super) const PORTAL_SUSPENDED: u8 = b's';
    pub(super) const READY: u8 = b'Z';
    pub(super) const ROW_DESCRIPTION: u8 = b'T';
}

/// Returns the kinds of frames that end the reply to a client's frame, or none if it gets no reply.
fn reply_ends(kind: u8) -> &'static [u8] {
    match kind {
        client::QUERY | client::SYNC | client::FUNCTION_CALL => &[server::READY],
        client::PARSE => &[server::PARSE_COMPLETE],
        client::BIND => &[server::BIND_COMPLETE],
        client::CLOSE => &[server::CLOSE_COMPLETE],
        client::DESCRIBE => &[server::ROW_DESCRIPTION, server::NO_DATA],
        client::EXECUTE => {
            &[server::COMMAND_COMPLETE, server::EMPTY_QUERY, server::PORTAL_SUSPENDED]
        }
        _ => &[],
    }
}

#[derive(Clone, Default)]
struct Statement<'a> {
    sql: &'a [u8],
    /// The types of its parameters and of its columns, as far as they are known.
    parameters: Vec<u64>,
    columns: Vec<u64>,
}

#[derive(Clone, Default)]
struct Portal<'a> {
    /// The name of its statement.
    statement: &'a [u8],
    values: Vec<String>,
    /// Which of its columns are binary.
    formats: Vec<u64>,
}

/// The state of a connection.
struct Session<'a> {
    replies: Reader<'a>,
    statements: BTreeMap<&'a [u8], Statement<'a>>,
    portals: BTreeMap<&'a [u8], Portal<'a>>,
    /// The results and the error that no exchange has taken yet.
    results: Vec<String>,
    error: Option<String>,
    /// How often the server has asked for the data of a `COPY` that the decoder has yet to skip.
    pending_copies: usize,
}

fn read_string<'a>(body: &mut Reader<'a>) -> Option<&'a [u8]> {
    body.until(&[0])
}

/// Reads a count, and that many numbers of one width.
fn read_numbers(body: &mut Reader<'_>, width: usize) -> Option<Vec<u64>> {
    let count = body.big_endian(2)?;
    (0..count).map(|_| body.big_endian(width)).collect()
}

/// Reads the types from a `RowDescription`.
fn read_column_types(body: &mut Reader<'_>) -> Option<Vec<u64>> {
    let mut types = Vec::new();
    for _ in 0..body.big_endian(2)? {
        let _name = read_string(body)?;
        let _table_and_position = body.take(6)?;
        types.push(body.big_endian(4)?);
        let _size_modifier_and_format = body.take(8)?;
    }
    Some(types)
}

/// Formats an error's severity, code and message, as in `ERROR 23505: duplicate key`.
fn format_error(body: Reader<'_>) -> String {
    let field = |tag: u8| {
        let mut fields = body.rest.split(|byte| *byte == 0);
        text::of(fields.find_map(|field| field.strip_prefix(&[tag])).unwrap_or_default())
    };
    format!("{} {}: {}", field(b'S'), field(b'C'), field(b'M'))
}

/// Formats a statement's result, given the server's tag, such as `UPDATE 2`, and the rows it sent.
fn format_result(tag: &str, row_count: usize, first_row: &[String]) -> String {
    let last_word = tag.rsplit(' ').next().unwrap_or_default();
    if let Ok(count) = last_word.parse() {
        sql::rows(count, first_row)
    } else if row_count > 0 {
        sql::rows(row_count, first_row)
    } else if tag == "ROLLBACK" {
        // This is also the reply to the commit of a failed transaction.
        "rolled back".to_owned()
    } else {
        "ok".to_owned()
    }
}

impl<'a> Session<'a> {
    fn new(replies: Reader<'a>) -> Self {
        Self {
            replies,
            statements: BTreeMap::new(),
            portals: BTreeMap::new(),
            results: Vec::new(),
            error: None,
            pending_copies: 0,
        }
    }

    /// Reads the replies about a portal, up to a frame of a kind in `ends`. Returns `None` if they
    /// are cut off or unreadable.
    fn read_until(&mut self, ends: &[u8], portal: &Portal<'a>) -> Option<()> {
        let statement = self.statements.entry(portal.statement).or_default();
        let mut row_count = 0;
        let mut first_row = Vec::new();

        // After an error the server skips the rest of the batch, and sends only `ReadyForQuery`.
        while self.error.is_none() || ends == [server::READY] {
            let Frame { kind, mut body } = read_frame(&mut self.replies)?;
            match kind {
                server::ERROR => self.error = Some(format_error(body)),
                server::PARAMETER_DESCRIPTION => statement.parameters = read_numbers(&mut body, 4)?,
                server::ROW_DESCRIPTION => statement.columns = read_column_types(&mut body)?,
                server::COPY_IN => self.pending_copies += 1,
                server::DATA_ROW => {
                    if row_count == 0 {
                        first_row = values::read(&mut body, &statement.columns, &portal.formats)?;
                    }
                    row_count += 1;
                }
                server::COMMAND_COMPLETE | server::PORTAL_SUSPENDED => {
                    let tag = text::of(read_string(&mut body).unwrap_or_default());
                    self.results.push(format_result(&tag, row_count, &first_row));
                    row_count = 0;
                    first_row.clear();
                }
                _ => {}
            }

            // Replication streams until the connection ends.
            if ends.contains(&kind) || kind == server::COPY_BOTH {
                break;
            }
        }
        Some(())
    }

    /// Records the statement or portal that a client's frame defines. Returns the portal that its
    /// reply is about, which has no values if the reply only concerns a statement.
    fn handle(&mut self, kind: u8, mut body: Reader<'a>) -> Option<Portal<'a>> {
        let statement = match kind {
            client::QUERY | client::PARSE => {
                let name = if kind == client::PARSE { read_string(&mut body)? } else { UNNAMED };
                let sql = read_string(&mut body)?;
                let parameters = read_numbers(&mut body, 4).unwrap_or_default();

                self.statements.insert(name, Statement { sql, parameters, columns: Vec::new() });
                name
            }
            client::BIND => {
                let name = read_string(&mut body)?;
                let statement = read_string(&mut body)?;
                let parameter_formats = read_numbers(&mut body, 2)?;
                let types = &self.statements.entry(statement).or_default().parameters;
                let values = values::read(&mut body, types, &parameter_formats)?;
                let formats = read_numbers(&mut body, 2)?;

                self.portals.insert(name, Portal { statement, values, formats });
                statement
            }
            client::DESCRIBE | client::EXECUTE => {
                let names_statement = kind == client::DESCRIBE && body.take(1)? == b"S";
                let name = read_string(&mut body)?;
                if !names_statement {
                    return Some(self.portals.get(name).cloned().unwrap_or_default());
                }
                name
            }
            _ => UNNAMED,
        };
        Some(Portal { statement, ..Portal::default() })
    }

    /// Gives an exchange the replies since `reply_start`, if they are complete or have an error.
    fn answer(&mut self, exchange: &mut Exchange, reply_start: usize, is_complete: bool) {
        let bytes = reply_start..self.replies.at;
        let results = std::mem::take(&mut self.results).join("; ");

        if let Some(error) = &self.error {
            exchange.answer(bytes, Err(error.clone()));
        } else if is_complete {
            exchange.answer(bytes, Ok(if results.is_empty() { "ok".to_owned() } else { results }));
        }
    }

    /// Reads the start of a connection, up to the last frame with a password.
    fn log_in(&mut self, requests: &mut Reader<'a>) -> Option<Exchange> {
        // A client may ask for encryption first. The rest is readable only if the server declines.
        let startup = loop {
            let len = requests.big_endian(4)? as usize;
            let code = requests.big_endian(4)?;
            let body = requests.take(len.checked_sub(8)?)?;
            if code >> 16 == MAJOR_VERSION {
                break body;
            }
            if !ENCRYPTION.contains(&code) || self.replies.take(1)? != ENCRYPTION_DECLINED {
                return None;
            }
        };
        while requests.rest.starts_with(&[client::PASSWORD]) && read_frame(requests).is_some() {}

        let user = startup.split(|byte| *byte == 0).skip_while(|field| field != b"user").nth(1)?;
        let mut login = sql::routine(0..requests.at, format!("log in as {}", text::of(user)));
        let is_complete = self.read_until(&[server::READY], &Portal::default()).is_some();
        self.answer(&mut login, 0, is_complete);
        Some(login)
    }

    /// Skips the client's part of a `COPY FROM STDIN`. A driver sends its usual `Sync` before it
    /// learns that the statement is a copy, and the server does not answer that one.
    fn skip_copy(&self, requests: &mut Reader<'a>) {
        let mut has_data = false;
        let mut ahead = *requests;
        while let Some(Frame { kind, .. }) = read_frame(&mut ahead) {
            match kind {
                // Bad data ends the copy, so the server answers a later `Sync` again.
                client::SYNC if has_data && self.error.is_some() => return,
                client::SYNC | client::FLUSH => {}
                client::COPY_DATA => has_data = true,
                client::COPY_DONE | client::COPY_FAIL => {
                    *requests = ahead;
                    return;
                }
                _ => return,
            }
            *requests = ahead;
        }
    }

    /// Reads the client's frames and their replies, until they form an exchange.
    fn read_exchange(&mut self, requests: &mut Reader<'a>) -> Option<Exchange> {
        // Notifications are no replies.
        while self.replies.rest.starts_with(&[server::NOTIFICATION]) {
            read_frame(&mut self.replies)?;
        }

        let request_start = requests.at;
        let reply_start = self.replies.at;
        let mut parsed_sql = None;
        loop {
            let Frame { mut kind, body } = read_frame(requests)?;
            let portal = self.handle(kind, body)?;
            let ends = reply_ends(kind);
            let mut is_complete = ends.is_empty() || self.read_until(ends, &portal).is_some();
            for _ in 0..std::mem::take(&mut self.pending_copies) {
                self.skip_copy(requests);
            }

            let statement = self.statements.get(portal.statement);
            let sql = statement.map_or_default(|statement| statement.sql);
            if kind == client::PARSE {
                parsed_sql = Some(sql);
            }

            let bytes = request_start..requests.at;
            let is_sync_next = requests.rest.starts_with(&[client::SYNC]);
            let mut exchange = match (kind, parsed_sql) {
                (client::QUERY | client::EXECUTE, _) => sql::statement(bytes, sql, &portal.values),
                (client::SYNC | client::FLUSH, Some(sql)) if !is_sync_next => {
                    sql::routine(bytes, format!("prepare {}", text::of(sql)))
                }
                (client::SYNC | client::FUNCTION_CALL, _) => sql::routine(bytes, "sync"),
                (client::TERMINATE, _) => sql::routine(bytes, "log out"),
                _ => continue,
            };

            // Outside a transaction, the sync that follows a statement commits it, which may fail.
            if kind == client::EXECUTE && requests.rest.starts_with(SYNC_FRAME) {
                kind = read_frame(requests)?.kind;
                exchange.request.bytes.end = requests.at;
                is_complete = self.read_until(&[server::READY], &portal).is_some();
            }
            self.answer(&mut exchange, reply_start, is_complete);

            // An error also answers the later statements of its batch, so it stays until that ends.
            if reply_ends(kind) == [server::READY] {
                self.error = None;
            }
            return Some(exchange);
        }
    }
}

/// Appends the exchanges of a connection, until its requests end or cannot be read.
pub(super) fn decode<'a>(
    mut requests: Reader<'a>,
    replies: Reader<'a>,
    exchanges: &mut Vec<Exchange>,
) -> Option<()> {
    let mut session = Session::new(replies);
    exchanges.push(session.log_in(&mut requests)?);

    loop {
        exchanges.push(session.read_exchange(&mut requests)?);
    }
}
