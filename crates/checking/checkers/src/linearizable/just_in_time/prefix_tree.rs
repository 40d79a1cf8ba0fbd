//! Remembers the partial linearization that led to each configuration, so that a just-in-time
//! search can report the order that it found.

use super::configurations::Configuration;

/// The record that an operation took effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LinearizationPoint {
    /// The operation's number.
    pub number: u32,
    /// The event by which it had taken effect.
    pub at: u32,
}

#[derive(Clone, Copy, Debug)]
struct Node {
    parent: u32,
    point: LinearizationPoint,
}

/// A tree of linearization prefixes, whose leaves are the live configurations. Their common prefix
/// is moved to `settled`, so the tree stays small while there are few of them.
#[derive(Clone, Debug)]
pub(crate) struct PrefixTree {
    settled: Vec<LinearizationPoint>,
    /// The tree's nodes. The root stands for the settled prefix.
    nodes: Vec<Node>,
    /// The tree size that triggers the next compaction.
    most: usize,
}

const ROOT: Node = Node { parent: 0, point: LinearizationPoint { number: u32::MAX, at: 0 } };

impl PrefixTree {
    pub fn new() -> Self {
        Self { settled: Vec::new(), nodes: vec![ROOT], most: 1024 }
    }

    /// Adds a child of `prefix` in which another operation took effect, and returns it.
    pub fn descend(&mut self, prefix: u32, number: u32, at: u32) -> u32 {
        self.nodes.push(Node { parent: prefix, point: LinearizationPoint { number, at } });
        (self.nodes.len() - 1) as u32
    }

    /// Compacts a large tree: settles the common prefix, and drops nodes without live descendants.
    pub fn compact<S>(&mut self, configs: &mut [Configuration<S>]) {
        if self.nodes.len() < self.most {
            return;
        }
        // Parents come before their children.
        let mut children = vec![0_u32; self.nodes.len()];
        let mut leaf = vec![false; self.nodes.len()];
        configs.iter().for_each(|config| leaf[config.prefix as usize] = true);
        for nth in (1..self.nodes.len()).rev() {
            if leaf[nth] || children[nth] > 0 {
                children[self.nodes[nth].parent as usize] += 1;
            }
        }
        let mut places = vec![0_u32; self.nodes.len()];
        let mut kept = vec![ROOT];
        let mut shared = !leaf[0] && children[0] == 1;
        for nth in 1..self.nodes.len() {
            if !leaf[nth] && children[nth] == 0 {
                continue;
            }
            let Node { parent, point } = self.nodes[nth];
            if shared {
                // This node is still on the path that all configurations share.
                self.settled.push(point);
                shared = !leaf[nth] && children[nth] == 1;
                continue;
            }
            places[nth] = kept.len() as u32;
            kept.push(Node { parent: places[parent as usize], point });
        }
        configs.iter_mut().for_each(|config| config.prefix = places[config.prefix as usize]);
        self.most = (2 * kept.len()).max(1024);
        self.nodes = kept;
    }

    /// Returns the operations that took effect on the path to the node `prefix`.
    pub fn order(mut self, mut prefix: u32) -> Vec<LinearizationPoint> {
        let settled = self.settled.len();
        while prefix != 0 {
            let Node { parent, point } = self.nodes[prefix as usize];
            self.settled.push(point);
            prefix = parent;
        }
        self.settled[settled..].reverse();
        self.settled
    }
}
