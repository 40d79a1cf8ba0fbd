//! Separates function bodies from the code around them. Most patches change only bodies, so they
//! can share one copy of the protocol that selects the bug at run time. That builds much faster
//! than a copy per patch.

use quote::ToTokens as _;
use std::ops::Range;
use syn::{Block, ImplItem, Item, Signature};

/// A source file, split before and after each function body.
pub struct Split {
    /// The text between the bodies; one more element than `bodies`.
    around: Vec<String>,
    bodies: Vec<String>,
}

impl Split {
    pub fn new(text: &str) -> Result<Self, String> {
        let file = syn::parse_file(text)
            .map_err(|error| format!("line {}: {error}", error.span().start().line))?;
        let mut split = Self { around: Vec::new(), bodies: Vec::new() };
        let mut taken = 0;
        for body in bodies(&file.items) {
            split.around.push(text[taken..body.start].to_owned());
            taken = body.end;
            split.bodies.push(text[body].to_owned());
        }
        split.around.push(text[taken..].to_owned());
        Ok(split)
    }

    /// Returns whether `patched` differs from this file only in function bodies.
    pub fn has_outline_of(&self, patched: &Self) -> bool {
        self.around == patched.around
    }

    /// Returns merged source code in which each function runs the active bug's version of its body.
    /// `patched` pairs each bug's number with that bug's version of this file, which must be
    /// identical to this one outside function bodies.
    pub fn merge(&self, patched: &[(usize, Self)]) -> String {
        let mut text = self.around[0].clone();
        for (index, (body, after)) in self.bodies.iter().zip(&self.around[1..]).enumerate() {
            let changed = patched.iter().filter(|(_, file)| file.bodies[index] != *body);
            let arms: String =
                changed.map(|(bug, file)| format!("{bug} => {}\n", file.bodies[index])).collect();
            if arms.is_empty() {
                text += body;
            } else {
                text += &format!("{{ match crate::copies::on() {{\n{arms}_ => {body}\n}} }}");
            }
            text += after;
        }
        text
    }
}

/// Returns the byte ranges of the bodies that can be selected at run time, braces included.
fn bodies(items: &[Item]) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    for item in items {
        match item {
            Item::Fn(function) => found.extend(body(&function.sig, &function.block)),
            Item::Impl(block) => found.extend(block.items.iter().filter_map(|item| match item {
                ImplItem::Fn(method) => body(&method.sig, &method.block),
                _ => None,
            })),
            _ => {}
        }
    }
    found
}

/// Returns the byte range of a body, unless it cannot be selected at run time: a `const fn` cannot
/// read the active bug, and the versions of an `-> impl` body would differ in type.
fn body(signature: &Signature, block: &Block) -> Option<Range<usize>> {
    let returns = signature.output.to_token_stream().to_string();
    let opaque = returns.split(|c: char| !c.is_alphanumeric()).any(|word| word == "impl");
    (signature.constness.is_none() && !opaque).then(|| block.brace_token.span.join().byte_range())
}
