//! Decodes the protocol of MySQL and MariaDB into statements and their results.
//!
//! After the login, the client sends *commands*, and most get one reply. Both consist of *packets*,
//! which have a length and a sequence number. A plain query and its rows are text. A prepared
//! statement is executed by its id, with binary values, so the decoder remembers each statement's
//! SQL and types in order to show it with its parameters. Encrypted or compressed connections yield
//! nothing.

use super::{Exchange, Reader, signed, sql, text};
use history::Intent;
use std::collections::BTreeMap;
use std::ops::Range;

/// The capabilities under which the rest is unreadable: zlib, TLS and zstd.
const OPAQUE: u64 = 1 << 5 | 1 << 11 | 1 << 26;
const DEPRECATE_EOF: u64 = 1 << 24;
const QUERY_ATTRIBUTES: u64 = 1 << 27;
/// The id that stands for the statement which was prepared last.
const LAST_ID: u64 = 0xffff_ffff;

// The first byte of a command.
const QUIT: u8 = 1;
const QUERY: u8 = 3;
const PREPARE: u8 = 0x16;
const EXECUTE: u8 = 0x17;
const LONG_DATA: u8 = 0x18;
const CLOSE: u8 = 0x19;
const BULK_EXECUTE: u8 = 0xfa;

// The sequence number of the first packet of a command, and of a reply.
const COMMAND_START: u8 = 0;
const REPLY_START: u8 = 1;

// The first byte of a reply's packet.
const OK: u8 = 0;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;
/// MariaDB reports progress as an error with the code 0xffff.
const PROGRESS: [u8; 3] = [ERROR, 0xff, 0xff];

/// A null value in a row of text.
const NULL: u8 = 0xfb;
/// The bit of a binary row at which its null flags start, after a header byte and two unused bits.
const ROW_NULLS_OFFSET: usize = 10;
// The flag of an unsigned type, which differs between columns and parameters.
const UNSIGNED_COLUMN: u8 = 0x20;
const UNSIGNED_PARAMETER: u8 = 0x80;

/// The codes of the types that are not read as strings.
mod code {
    pub(super) const TINY: u8 = 1;
    pub(super) const SHORT: u8 = 2;
    pub(super) const LONG: u8 = 3;
    pub(super) const FLOAT: u8 = 4;
    pub(super) const DOUBLE: u8 = 5;
    pub(super) const TIMESTAMP: u8 = 7;
    pub(super) const LONGLONG: u8 = 8;
    pub(super) const INT24: u8 = 9;
    pub(super) const DATE: u8 = 10;
    pub(super) const DATETIME: u8 = 12;
    pub(super) const YEAR: u8 = 13;
}

/// The type of a column or a parameter.
#[derive(Clone, Copy)]
struct Type {
    code: u8,
    is_unsigned: bool,
}

impl Type {
    /// Reads the type from the fixed fields at the end of a column's definition.
    fn of_column(definition: &[u8]) -> Option<Self> {
        let [code, flags, ..] = *definition.last_chunk::<6>()?;
        Some(Self { code, is_unsigned: flags & UNSIGNED_COLUMN != 0 })
    }
}

/// The encoding of a result's rows.
#[derive(Clone, Copy)]
enum RowFormat {
    Text,
    Binary,
}

/// A statement, with the types that were last sent for it.
#[derive(Clone, Default)]
struct Statement<'a> {
    sql: &'a [u8],
    parameters: Vec<Type>,
    columns: Vec<Type>,
}

/// Takes the bodies of the packets of one command or reply. The next one begins where the sequence
/// number is `first` again, unless that number has only wrapped around within a long result.
fn read_packets<'a>(stream: &mut Reader<'a>, first: u8) -> Vec<&'a [u8]> {
    let mut packets = Vec::new();
    let mut expects_first = true;
    while let [low, middle, high, sequence, ..] = *stream.rest {
        if sequence == first && !expects_first {
            break;
        }
        let len = u32::from_le_bytes([low, middle, high, 0]) as usize;
        let Some([_, _, _, _, body @ ..]) = stream.take(4 + len) else { break };

        expects_first = sequence.wrapping_add(1) == first && !matches!(body, [EOF | ERROR, ..]);
        if !body.starts_with(&PROGRESS) {
            packets.push(body);
        }
    }
    packets
}

/// Reads a length-encoded integer, whose first byte is either its value or announces its width.
fn read_length(body: &mut Reader<'_>) -> Option<usize> {
    let number = match body.little_endian(1)? {
        0xfc => body.little_endian(2)?,
        0xfd => body.little_endian(3)?,
        0xfe => body.little_endian(8)?,
        small => small,
    };
    usize::try_from(number).ok()
}

fn read_string<'a>(body: &mut Reader<'a>) -> Option<&'a [u8]> {
    let len = read_length(body)?;
    body.take(len)
}

/// Reads a string or a null, as an SQL literal.
fn read_text_value(body: &mut Reader<'_>) -> Option<String> {
    if body.rest.starts_with(&[NULL]) {
        body.take(1)?;
        return Some("NULL".to_owned());
    }
    read_string(body).map(sql::literal)
}

/// Reads a binary value, as an SQL literal.
fn read_binary_value(body: &mut Reader<'_>, kind: Type) -> Option<String> {
    let width = match kind.code {
        code::TINY => 1,
        code::SHORT | code::YEAR => 2,
        code::LONG | code::INT24 => 4,
        code::LONGLONG => 8,
        code::FLOAT => return Some(f32::from_bits(body.little_endian(4)? as u32).to_string()),
        code::DOUBLE => return Some(f64::from_bits(body.little_endian(8)?).to_string()),
        code::TIMESTAMP | code::DATE | code::DATETIME => return read_string(body).map(format_time),
        _ => return read_text_value(body),
    };

    let number = body.little_endian(width)?;
    Some(if kind.is_unsigned { number.to_string() } else { signed(number, width).to_string() })
}

/// Formats a binary date and time. The sender omits trailing fields that are zero.
fn format_time(bytes: &[u8]) -> String {
    let mut fields = Reader::new(bytes);
    let mut next = |width| fields.little_endian(width).unwrap_or(0);
    let date = format!("{:04}-{:02}-{:02}", next(2), next(1), next(1));
    let time = format!("{:02}:{:02}:{:02}", next(1), next(1), next(1));
    format!("'{date} {time}'")
}

/// Reads a binary value for each type. A null has no bytes, only a flag in the bitmap `nulls`. The
/// first value's flag is the bit at `offset`.
fn read_binary_values(
    body: &mut Reader<'_>,
    types: &[Type],
    nulls: &[u8],
    offset: usize,
) -> Option<Vec<String>> {
    let mut values = Vec::new();
    for (bit, kind) in (offset..).zip(types) {
        let is_null = nulls.get(bit / 8)? & (1 << (bit % 8)) != 0;
        values.push(if is_null { "NULL".to_owned() } else { read_binary_value(body, *kind)? });
    }
    Some(values)
}

impl Statement<'_> {
    /// Reads the parameters of an execution, after its id.
    fn bind(&mut self, mut body: Reader<'_>, has_names: bool) -> Option<Vec<String>> {
        let _flags_and_iterations = body.take(5)?;
        let count = if has_names { read_length(&mut body)? } else { self.parameters.len() };
        let nulls = body.take(count.div_ceil(8))?;

        // A client may omit the types if they are those of the last execution.
        let has_types = body.take(1)? == [1];
        if has_types {
            let mut parameters = Vec::new();
            for _ in 0..count {
                let [code, flags] = *body.take(2)?.first_chunk()?;
                parameters.push(Type { code, is_unsigned: flags & UNSIGNED_PARAMETER != 0 });
                if has_names {
                    read_string(&mut body)?;
                }
            }
            self.parameters = parameters;
        }

        read_binary_values(&mut body, &self.parameters, nulls, 0)
    }

    /// Formats the first result of a reply, if that is complete.
    fn result(
        &mut self,
        mut packets: &[&[u8]],
        format: RowFormat,
        has_eof: bool,
    ) -> Option<String> {
        let mut head = Reader::new(packets.split_off_first()?);
        let column_count = read_length(&mut head)?;
        if column_count == 0 {
            let affected_rows = read_length(&mut head)?;
            return Some(sql::rows(affected_rows, &[]));
        }

        // MariaDB omits the columns if they have not changed.
        if head.rest != [0] {
            let definitions = packets.split_off(..column_count)?;
            self.columns = definitions.iter().copied().filter_map(Type::of_column).collect();
        }

        let rows = if has_eof { packets.get(1..)? } else { packets };
        let row_count = rows.iter().position(|packet| packet.starts_with(&[EOF]))?;
        let first_row = self.read_row(Reader::new(rows[0]), format).unwrap_or_default();
        Some(sql::rows(row_count, &first_row))
    }

    fn read_row(&self, mut row: Reader<'_>, format: RowFormat) -> Option<Vec<String>> {
        match format {
            RowFormat::Text => self.columns.iter().map(|_| read_text_value(&mut row)).collect(),
            RowFormat::Binary => {
                let nulls = row.take((ROW_NULLS_OFFSET + self.columns.len()).div_ceil(8))?;
                read_binary_values(&mut row, &self.columns, nulls, ROW_NULLS_OFFSET)
            }
        }
    }
}

/// Returns the error with which a reply ends, or else `result`. Without packets there is no reply.
fn outcome(packets: &[&[u8]], result: Option<String>) -> Option<Result<String, String>> {
    let [ERROR, low, high, message @ ..] = packets.last()? else { return result.map(Ok) };

    let message = match message {
        // Skip the SQLSTATE, such as `#23000`.
        [b'#', _, _, _, _, _, rest @ ..] => rest,
        _ => message,
    };
    Some(Err(format!("ERROR {}: {}", u16::from_le_bytes([*low, *high]), text::of(message))))
}

/// The state of a connection.
#[derive(Default)]
struct Session<'a> {
    /// Whether an EOF packet separates a result's columns from its rows.
    has_eof: bool,
    /// Whether an execution counts and names its parameters.
    has_names: bool,
    /// The prepared statements, by their ids.
    statements: BTreeMap<u64, Statement<'a>>,
    last_prepared: u64,
}

/// A decoded command.
struct Command {
    /// The request, still without its reply.
    exchange: Exchange,
    /// The text for a reply that is no error, or `None` if the result is incomplete.
    result: Option<String>,
}

impl Command {
    fn routine(bytes: Range<usize>, text: impl Into<String>) -> Self {
        Self { exchange: sql::routine(bytes, text), result: Some("ok".to_owned()) }
    }
}

impl<'a> Session<'a> {
    /// Reads the start of a connection, and notes the capabilities that both ends have.
    fn log_in(&mut self, requests: &mut Reader<'_>, replies: &mut Reader<'_>) -> Option<Exchange> {
        let sent = read_packets(requests, COMMAND_START);
        let received = read_packets(replies, REPLY_START);
        let mut client = Reader::new(sent.first()?);
        let mut server = Reader::new(received.first()?);

        // The server's greeting has its capabilities in two separate halves.
        let _version = server.until(&[0])?;
        let greeting = server.take(20)?;
        let offered = u32::from_le_bytes([greeting[13], greeting[14], greeting[18], greeting[19]]);
        let capabilities = client.little_endian(4)? & u64::from(offered);
        if capabilities & OPAQUE != 0 {
            return None;
        }
        self.has_eof = capabilities & DEPRECATE_EOF == 0;
        self.has_names = capabilities & QUERY_ATTRIBUTES != 0;

        let _packet_size_charset_and_filler = client.take(28)?;
        let user = client.until(&[0])?;
        let mut login = sql::routine(0..requests.at, format!("log in as {}", text::of(user)));
        if let Some(result) = outcome(&received[1..], Some("ok".into())) {
            login.answer(0..replies.at, result);
        }
        Some(login)
    }

    /// Remembers a statement under the id in the reply to its `PREPARE`, if that has succeeded.
    fn remember(&mut self, sql: &'a [u8], reply: &[&[u8]]) -> Option<()> {
        let (head, definitions) = reply.split_first()?;
        let mut head = Reader::new(head.strip_prefix(&[OK])?);
        let id = head.little_endian(4)?;
        let _column_count = head.little_endian(2)?;
        let parameter_count = head.little_endian(2)? as usize;

        // The definitions of the parameters precede those of the columns.
        let mut parameters: Vec<_> =
            definitions.iter().copied().filter_map(Type::of_column).collect();
        let columns = parameters.split_off(parameters.len().min(parameter_count));
        self.statements.insert(id, Statement { sql, parameters, columns });
        self.last_prepared = id;
        Some(())
    }

    /// Decodes the command at `bytes` of the client's stream, given the packets of its reply.
    fn handle(
        &mut self,
        kind: u8,
        body: &'a [u8],
        bytes: Range<usize>,
        reply: &[&[u8]],
    ) -> Option<Command> {
        Some(match kind {
            QUERY => {
                // An empty set of query attributes may precede the text.
                let sql = body.trim_prefix(&[0, 1]);
                Command {
                    exchange: sql::statement(bytes, &sql::from_mysql(sql), &[]),
                    result: Statement::default().result(reply, RowFormat::Text, self.has_eof),
                }
            }
            PREPARE => {
                self.remember(body, reply);
                Command::routine(bytes, format!("prepare {}", text::of(body)))
            }
            EXECUTE | BULK_EXECUTE => {
                let mut body = Reader::new(body);
                let id = match body.little_endian(4)? {
                    LAST_ID => self.last_prepared,
                    id => id,
                };
                let statement = self.statements.entry(id).or_default();

                // A bulk execution has many sets of values, so it keeps its placeholders.
                let values =
                    if kind == EXECUTE { statement.bind(body, self.has_names) } else { None };
                Command {
                    exchange: sql::statement(
                        bytes,
                        &sql::from_mysql(statement.sql),
                        &values.unwrap_or_default(),
                    ),
                    result: statement.result(reply, RowFormat::Binary, self.has_eof),
                }
            }
            QUIT => Command::routine(bytes, "log out"),
            _ => Command::routine(bytes, format!("command {kind:#04x}")),
        })
    }
}

/// Appends the exchanges of a connection, until its commands end or cannot be read.
pub(super) fn decode(
    mut requests: Reader<'_>,
    mut replies: Reader<'_>,
    exchanges: &mut Vec<Exchange>,
) -> Option<()> {
    let mut session = Session::default();
    exchanges.push(session.log_in(&mut requests, &mut replies)?);

    loop {
        let request_start = requests.at;
        let reply_start = replies.at;
        let (&kind, body) = read_packets(&mut requests, COMMAND_START).first()?.split_first()?;
        let expects_reply = !matches!(kind, QUIT | LONG_DATA | CLOSE);
        let reply =
            if expects_reply { read_packets(&mut replies, REPLY_START) } else { Vec::new() };
        let Command { mut exchange, mut result } =
            session.handle(kind, body, request_start..requests.at, &reply)?;

        // "0 rows" says something about an `UPDATE`, but not about a `COMMIT`.
        let touches_rows = matches!(exchange.intent, Intent::Read | Intent::Write);
        if !touches_rows && result.as_deref() == Some("0 rows") {
            result = Some("ok".to_owned());
        }

        if !expects_reply {
            exchange.answer(reply_start..replies.at, Ok("ok".to_owned()));
        } else if let Some(outcome) = outcome(&reply, result) {
            exchange.answer(reply_start..replies.at, outcome);
        }
        exchanges.push(exchange);
    }
}
