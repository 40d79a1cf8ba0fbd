//! Groups the lines of an HTML page by the elements that contain them.
//!
//! Lines may come in any order, because a page's rows may. But a template often spreads one row
//! over several lines. Without groups, Ann's balance could then pass for Bob's.

use super::document::Node;

/// The elements that usually hold a record, or a list of them.
const CONTAINERS: [&str; 10] =
    ["tr", "li", "div", "ul", "ol", "dl", "table", "form", "section", "article"];
/// Deeper elements get no group, which bounds the depth of recursion.
const MAX_DEPTH: usize = 24;

/// Collects the documents of an output.
pub(super) struct Grouper {
    /// The containers that the output closes. HTML allows an `<li>` without an end.
    tags: Vec<&'static str>,
    /// The number of open elements.
    depth: usize,
    open: Vec<Group>,
    documents: Vec<Node>,
}

struct Group {
    /// The depth before its first line.
    depth: usize,
    documents: Vec<Node>,
}

impl Grouper {
    pub(super) fn new(output: &str) -> Self {
        let tags = CONTAINERS.into_iter().filter(|tag| output.contains(&format!("</{tag}>")));
        Self { tags: tags.collect(), depth: 0, open: Vec::new(), documents: Vec::new() }
    }

    /// Adds a document, whose `markup` may open or close elements.
    pub(super) fn add(&mut self, document: Node, markup: &str) {
        let depth_before = self.depth;
        for tag in markup.split('<').skip(1) {
            let name = tag.trim_start_matches('/').split([' ', '>', '\r', '\n']).next();
            if name.is_some_and(|name| self.tags.contains(&name)) {
                self.depth =
                    self.depth.saturating_add_signed(if tag.starts_with('/') { -1 } else { 1 });
            }
        }

        if self.depth > depth_before && self.open.len() < MAX_DEPTH {
            self.open.push(Group { depth: depth_before, documents: Vec::new() });
        }
        self.push(document);
        self.close_down_to(self.depth);
    }

    pub(super) fn finish(mut self) -> Vec<Node> {
        self.close_down_to(0);
        self.documents
    }

    fn close_down_to(&mut self, depth: usize) {
        while let Some(group) = self.open.pop_if(|group| group.depth >= depth) {
            self.push(Node::Element(group.documents));
        }
    }

    fn push(&mut self, document: Node) {
        match self.open.last_mut() {
            Some(group) => group.documents.push(document),
            None => self.documents.push(document),
        }
    }
}
