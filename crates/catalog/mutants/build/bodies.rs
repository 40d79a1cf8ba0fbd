//! Separates function bodies from the code around them. Most patches change only bodies. One copy
//! of a protocol holds all of these and selects the bug at run time, which builds much faster than
//! a copy per patch.

/// A file's text, cut before and after each body. It is laid out as rustfmt does it: a head ends
/// with a brace, and the body with one below the head's first letter.
struct Cut<'a> {
    /// One more than bodies.
    around: Vec<&'a str>,
    bodies: Vec<&'a str>,
}

impl<'a> Cut<'a> {
    fn new(text: &'a str) -> Self {
        let mut cut = Self { around: Vec::new(), bodies: Vec::new() };
        let (mut taken, mut at) = (0, 0);
        while at < text.len() {
            let rest = &text[at..];
            if let Some((head, body)) = function(rest) {
                cut.around.push(&text[taken..at + head]);
                cut.bodies.push(&rest[head..head + body]);
                taken = at + head + body;
                at = taken;
            }
            at += line(&text[at..]).len();
        }
        cut.around.push(&text[taken..]);
        cut
    }
}

/// The first line, with what ends it.
fn line(text: &str) -> &str {
    text.split_inclusive('\n').next().unwrap_or_default()
}

/// How long the head and the body are of the function that begins here, if one does that can be
/// asked which bug is on: not a constant one, and none whose type hangs on its body.
fn function(text: &str) -> Option<(usize, usize)> {
    let first = line(text);
    let indent = &first[..first.len() - first.trim_start().len()];
    let name = first.trim_start();
    let name =
        name.strip_prefix("pub(").and_then(|rest| rest.split_once(") ")).map_or(name, |at| at.1);
    name.strip_prefix("pub ").unwrap_or(name).strip_prefix("fn ")?;
    let mut head = 0;
    for line in text.split_inclusive('\n') {
        head += line.len();
        match line.trim_end().chars().last() {
            Some('{') => break,
            Some(';' | '}') => return None,
            _ => {}
        }
    }
    if text[..head].contains("-> impl ") {
        return None;
    }
    let end = format!("\n{indent}}}\n");
    // An empty body has no line of its own.
    let body = text[head - 1..].find(&end)?;
    Some((head, body))
}

/// A file of a protocol, with other bodies for the bugs that are planted in it.
pub struct Bodies {
    text: String,
    /// For each body those of bugs, by number.
    others: Vec<Vec<(usize, String)>>,
}

impl Bodies {
    pub fn new(text: String) -> Self {
        let others = Cut::new(&text).bodies.iter().map(|_| Vec::new()).collect();
        Self { text, others }
    }

    /// Whether a patch has changed nothing but bodies.
    pub fn fits(&self, patched: &str) -> bool {
        Cut::new(&self.text).around == Cut::new(patched).around
    }

    /// Takes in the bodies that this bug has changed.
    pub fn plant(&mut self, bug: usize, patched: &str) {
        let right = Cut::new(&self.text).bodies;
        for ((others, right), body) in
            self.others.iter_mut().zip(right).zip(Cut::new(patched).bodies)
        {
            if right != body {
                others.push((bug, body.to_owned()));
            }
        }
    }

    /// The file in which each function goes the way of the bug that is on.
    pub fn text(&self) -> String {
        let Cut { around, bodies } = Cut::new(&self.text);
        let mut text = around[0].to_owned();
        for ((others, right), after) in self.others.iter().zip(bodies).zip(&around[1..]) {
            if others.is_empty() {
                text += right;
            } else {
                text += "match crate::copies::on() {\n";
                for (bug, body) in others {
                    text += &format!("{bug} => {{\n{body}}}\n");
                }
                text += &format!("_ => {{\n{right}}}\n}}\n");
            }
            text += after;
        }
        text
    }
}
