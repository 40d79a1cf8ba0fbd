//! Builds an [`Output`] from the documents of a reply, and applies `mask` and `exact`.
//!
//! One pass writes the standard layout, splits each value into words, and gives each word its
//! path. A value without a name has its position in the path, with the width of its line, as in
//! `state.#2/5`: lines of different widths are from different tables.

use super::document::{self, Node, Style};
use super::ids::{self, Id};
use super::words::{self, Form};
use super::{
    CANCELED, Field, Kind, LOCATION, Output, Span, Table, Tree, Word, canceled, hash, sections,
};
use history::requests::{Outcome, Pattern, Reply, Requests, STATE};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

/// The longest text before the number of a row's own id, as in `gid://shop/Order/3`.
const MAX_ID_PREFIX: usize = 100;

struct Builder<'a> {
    requests: &'a Requests,
    /// Each two adjacent names or numbers in the requests' commands.
    spelled_out: BTreeSet<[&'a str; 2]>,
    output: Output,
    /// The fields so far, by a hash of their table and their key.
    fields: BTreeMap<u64, Rc<Field>>,
    /// The current row, and the number of documents up to here that are not lines.
    row: usize,
    document_count: usize,
}

/// A value that has been written, but not yet split into words.
struct Cell {
    field: Rc<Field>,
    bytes: Range<usize>,
    /// Whether it is just one of the words of a sentence.
    is_prose: bool,
}

/// A value in a record.
struct Member {
    key: String,
    field: Rc<Field>,
    value: Node,
}

impl Output {
    /// Parses the result of the command `name`. A state gets `extra_canceled` more canceled rows.
    pub(crate) fn parse(
        requests: &Requests,
        name: &str,
        reply: &Reply,
        extra_canceled: usize,
    ) -> Self {
        let mut output = Self::default();
        let mut documents = Vec::new();
        if reply.outcome == Outcome::Unknown {
            output.head = "fails".into();
            output.failure = Some(reply.summary.clone());
        } else {
            output.head = reply.status.map_or("ok".into(), |status| status.to_string());
            for target in &reply.locations {
                documents.push(line(LOCATION, target.clone()));
            }

            let patterns = if name == STATE { &requests.canceled[..] } else { &[] };
            let columns =
                Vec::from_iter(patterns.iter().flat_map(Pattern::keys).map(String::as_str));
            if requests.is_journey && name == STATE {
                let sections = sections::parse(&reply.text, &columns, patterns);
                output.canceled = sections.canceled;
                documents.push(sections.node);
            } else {
                documents.extend(document::parse(&reply.text, &columns));
                output.canceled = canceled::remove(&mut documents, patterns).len();
            }
            if !patterns.is_empty() {
                output.canceled += extra_canceled;
                documents.push(line(CANCELED, output.canceled.to_string()));
            }
        }

        let builder = Builder {
            requests,
            spelled_out: adjacent_words(requests),
            output,
            fields: BTreeMap::new(),
            row: 0,
            document_count: 0,
        };
        builder.finish(name, documents)
    }
}

impl Builder<'_> {
    fn finish(mut self, name: &str, documents: Vec<Node>) -> Output {
        let is_exact = self.is_exact(name, name);
        let field = Field {
            path: name.into(),
            slot: hash(name),
            key: name.into(),
            is_exact,
            ..Field::default()
        };

        let root = self.add_documents(documents, &Rc::new(field));
        Output { root, ..self.output }
    }

    fn add_documents(&mut self, documents: Vec<Node>, field: &Rc<Field>) -> Tree {
        // The order of the documents is learned apart from the order within an array among them.
        let list = Rc::new(Field { slot: hash(field.slot), ..Field::clone(field) });

        // The first space keeps the start of the whole apart from that of its first row.
        self.add_joined(Kind::Documents(list), [" ", " ", ""], documents, |builder, document| {
            if !matches!(document, Node::Record(Style::Line(_), _) | Node::Element(_)) {
                builder.document_count += 1;
            }
            builder.add_row(document, field)
        })
    }

    /// Returns a tree that covers all that `write` adds.
    fn add_tree(&mut self, kind: Kind, write: impl FnOnce(&mut Self) -> Vec<Tree>) -> Tree {
        let first_word = self.output.words.len();
        let first_byte = self.output.text.len();
        let children = write(self);

        let words = first_word..self.output.words.len();
        Tree { kind, span: Span { words, bytes: first_byte..self.output.text.len() }, children }
    }

    /// Adds items with this punctuation before, between and after them.
    fn add_joined<T>(
        &mut self,
        kind: Kind,
        [opener, separator, closer]: [&str; 3],
        items: Vec<T>,
        add_item: impl Fn(&mut Self, T) -> Tree,
    ) -> Tree {
        self.add_tree(kind, |builder| {
            let mut children = Vec::new();
            builder.output.text += opener;
            for item in items {
                if !children.is_empty() {
                    builder.output.text += separator;
                }
                children.push(add_item(builder, item));
            }
            builder.output.text += closer;
            children
        })
    }

    fn add_row(&mut self, node: Node, field: &Rc<Field>) -> Tree {
        let outer_row = std::mem::replace(&mut self.row, self.output.rows.len());
        self.output.rows.push(0..0);

        let tree = self.add_node(node, field);
        self.output.rows[self.row] = tree.span.words.clone();
        self.row = outer_row;
        tree
    }

    fn add_node(&mut self, node: Node, field: &Rc<Field>) -> Tree {
        match node {
            Node::Text(text) => self.add_value(Kind::String, &text, field),
            Node::Word(text) => self.add_value(Kind::Text, &text, field),
            Node::List(items) => {
                let inner =
                    Rc::new(Field { is_in_list: true, is_item: true, ..Field::clone(field) });
                let add_item = |builder: &mut Self, item| builder.add_row(item, &inner);
                self.add_joined(Kind::List(field.clone()), ["[", ", ", "]"], items, add_item)
            }
            Node::Element(lines) => self.add_documents(lines, field),
            Node::Record(style, values) => self.add_record(style, values, field),
        }
    }

    fn add_record(&mut self, style: Style, values: Vec<(String, Node)>, outer: &Field) -> Tree {
        let table = self.table_of(style, &values, outer);
        let width = values.len();
        let mut members = Vec::new();
        for (key, value) in values {
            if let Some(field) = self.field_of(outer, &table, &key, width) {
                members.push(Member { key, field, value });
            }
        }

        let add_cell = |builder: &mut Self, cell: Member| builder.add_node(cell.value, &cell.field);
        let has_json = members.iter().any(|cell| !matches!(cell.value, Node::Word(_)));
        match style {
            Style::Object => self.add_object(members, outer),
            Style::Tuple => self.add_joined(Kind::Tuple, ["[", ", ", "]"], members, add_cell),
            Style::Line(separator) if has_json => {
                self.add_joined(Kind::Tuple, ["", &separator.to_string(), ""], members, add_cell)
            }
            Style::Line(separator) => self.add_line(members, separator),
        }
    }

    fn add_object(&mut self, mut members: Vec<Member>, outer: &Field) -> Tree {
        members.sort_by(|one, other| one.key.cmp(&other.key));

        // Keys are words too, because a map can have generated ones.
        let path = format!("{}.*", outer.path);
        let keys = Rc::new(Field { slot: hash(&path), path, is_key: true, ..outer.clone() });

        self.add_joined(Kind::Object, ["{", ", ", "}"], members, |builder, member| {
            builder.add_tree(Kind::Entry, |builder| {
                let key = builder.add_value(Kind::String, &member.key, &keys);
                builder.output.text += ": ";
                vec![key, builder.add_node(member.value, &member.field)]
            })
        })
    }

    /// Adds a line as one text, because a value such as `2026-01-01 10:00` can span its cells.
    fn add_line(&mut self, members: Vec<Member>, separator: char) -> Tree {
        let is_sentence = separator == ' ' && members.len() > 1;

        self.add_tree(Kind::Text, |builder| {
            let text = &mut builder.output.text;
            let start = text.len();
            let mut cells = Vec::new();
            for Member { key, field, value } in members {
                let Node::Word(value) = value else { continue };
                let has_name = !key.starts_with('#');
                if !cells.is_empty() {
                    text.push(separator);
                }
                if has_name {
                    text.extend([&key, "="]);
                }

                let bytes = text.len()..text.len() + value.len();
                *text += &value;
                cells.push(Cell { field, bytes, is_prose: is_sentence && !has_name });
            }

            builder.add_words(start, &cells);
            Vec::new()
        })
    }

    fn add_value(&mut self, kind: Kind, value: &str, field: &Rc<Field>) -> Tree {
        let quote = if matches!(kind, Kind::String) { "\"" } else { "" };

        self.add_tree(kind, |builder| {
            builder.output.text += quote;
            let start = builder.output.text.len();
            builder.output.text += value;

            let bytes = start..start + value.len();
            builder.add_words(start, &[Cell { field: field.clone(), bytes, is_prose: false }]);
            builder.output.text += quote;
            Vec::new()
        })
    }

    /// Splits the text from `start` on. Each word belongs to the cell in which it begins.
    fn add_words(&mut self, start: usize, mut cells: &[Cell]) {
        for cell in cells.iter().filter(|cell| cell.bytes.is_empty()) {
            self.output.empty_values.insert(cell.bytes.start, cell.field.clone());
        }

        let mut offset = 0;
        for (bytes, form) in words::split(&self.output.text[start..]) {
            let bytes = start + bytes.start..start + bytes.end;
            while cells.len() > 1 && bytes.start > cells[0].bytes.end {
                cells = &cells[1..];
                offset = 0;
            }

            let cell = &cells[0];
            let mut word = Word {
                hash: hash(&self.output.text[bytes.clone()]),
                is_whole_value: bytes == cell.bytes && !cell.is_prose,
                bytes,
                form,
                field: cell.field.clone(),
                offset,
                row: self.row,
                id: None,
            };
            word.id = self.id_of(&word, start, cell).map(Box::new);
            self.output.words.push(word);
            offset += u32::from(form == Form::Separator);
        }
    }

    /// Decides whether a word is an id. Its line or value begins at `start`.
    fn id_of(&self, word: &Word, start: usize, cell: &Cell) -> Option<Id> {
        let Field { key, table, .. } = &*word.field;
        if word.field.is_exact || word.field.is_key || word.form.is_punctuation() {
            return None;
        }

        let text = self.output.spell(word);
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
        let before = &self.output.text[start..word.bytes.start];

        // A row's own id may have a prefix or an encoding, as in `ord_3`. In a reference, such as
        // `"seat_id": "A-3"`, that is more likely a name.
        let is_own = ids::is_own(key) && word.bytes.start >= cell.bytes.start;
        let has_id_key = if is_own {
            // In `id="total">5</td>`, the attribute has ended before the 5.
            let prefix = &self.output.text[cell.bytes.start..word.bytes.start];
            let is_in_value = prefix.len() <= MAX_ID_PREFIX && !prefix.contains('>');
            is_in_value && (is_number || word.form.is_unique() || is_encoded(text))
        } else {
            ids::is_id(key) && word.is_whole_value && (is_number || word.form.is_unique())
        };
        let name = match has_id_key {
            true => key,
            false if is_number => ids::name_before(before)?,
            false => return None,
        };

        // With `-d product_id=7`, the 7 comes from the request and from no sequence.
        if has_id_key && !is_own && self.spelled_out.contains(&[name, text]) {
            return None;
        }

        let column =
            if has_id_key || ids::is_own(name) { hash((table.id, key)) } else { hash(name) };
        let name = match ids::is_own(name) {
            true => table.is_reference.then_some(word.field.slot),
            false => Some(hash(name)),
        };
        Some(Id { column, name })
    }

    fn table_of(&self, style: Style, values: &[(String, Node)], outer: &Field) -> Rc<Table> {
        let keys: BTreeSet<String> = values.iter().map(|(key, _)| key.clone()).collect();
        let has_ids = keys.iter().any(|key| ids::is_id(key));
        let label = match (style, values.first()) {
            (Style::Line(_), Some((key, Node::Word(label)))) if key == "#1" && has_ids => label,
            _ => "",
        };

        // Two arrays of `{"id", "name"}` are different tables, but such lines of JSON are one.
        let document = outer.is_in_list.then_some(self.document_count);
        Rc::new(Table {
            id: hash((outer.slot, document, label, &keys)),
            has_own_id: keys.iter().any(|key| ids::is_own(key)),
            is_reference: outer.table.has_own_id && !outer.is_item,
        })
    }

    /// Returns the field for a key, or `None` if `mask` leaves it out.
    fn field_of(
        &mut self,
        outer: &Field,
        table: &Rc<Table>,
        key: &str,
        width: usize,
    ) -> Option<Rc<Field>> {
        let id = hash((table.id, key));
        if let Some(known) = self.fields.get(&id) {
            return Some(known.clone());
        }

        // A UUID among the keys would give each run other paths, unless a request spells it out.
        let is_given = self.requests.list.iter().any(|request| request.run.contains(key));
        let key = if is_given { key.to_owned() } else { words::with_placeholders(key) };
        let width = if key.starts_with('#') { format!("/{width}") } else { String::new() };
        let path = format!("{}.{key}{width}", outer.path);

        let entries = self.requests.mask.iter().filter(|entry| names(entry, &path, &key));
        if entries.clone().next().is_some() {
            self.output.masks.extend(entries.cloned());
            self.output.masked.insert(path);
            return None;
        }

        let field = Rc::new(Field {
            is_exact: self.is_exact(&path, &key),
            slot: hash(&path),
            path,
            key,
            is_key: false,
            is_in_list: outer.is_in_list,
            is_item: false,
            table: table.clone(),
        });
        self.fields.insert(id, field.clone());
        Some(field)
    }

    /// Returns whether `exact` lists a field, and records the entries that do.
    fn is_exact(&mut self, path: &str, key: &str) -> bool {
        let mut is_listed = key == CANCELED;
        for entry in self.requests.exact.iter().filter(|entry| names(entry, path, key)) {
            self.output.exact.insert(entry.clone());
            is_listed = true;
        }
        is_listed
    }
}

fn line(key: &str, value: String) -> Node {
    Node::Record(Style::Line(' '), vec![(key.to_owned(), Node::Word(value))])
}

/// Returns whether an entry of `mask` or `exact` names a field. `<varies>` stands for any key.
fn names(entry: &str, path: &str, key: &str) -> bool {
    let fits = |(wanted, found): (&str, &str)| wanted == found || wanted == "<varies>";
    let has_same_depth = entry.split('.').count() == path.split('.').count();
    entry == key || has_same_depth && entry.split('.').zip(path.split('.')).all(fits)
}

/// Returns whether a word may hold a number, as `INV3` and GraphQL's `T3JkZXI6Mw` do.
fn is_encoded(word: &str) -> bool {
    let capitals = word.bytes().filter(u8::is_ascii_uppercase).count();
    word.contains(|c: char| c.is_ascii_digit()) || (3..word.len()).contains(&capitals)
}

fn adjacent_words(requests: &Requests) -> BTreeSet<[&str; 2]> {
    let mut pairs = BTreeSet::new();
    for request in &requests.list {
        let words = request.run.split(|c: char| !c.is_alphanumeric() && !"_-".contains(c));
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        pairs.extend(words.array_windows().copied());
    }
    pairs
}
