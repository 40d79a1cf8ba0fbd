//! The ancestry of configurations: which operations took effect, in which order and by when.

use super::configurations::Config;

/// The record that an operation took effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Taken {
    /// The operation's number.
    pub number: u32,
    /// The event by which it had taken effect.
    pub at: u32,
}

#[derive(Clone, Copy, Debug)]
struct Node {
    parent: u32,
    taken: Taken,
}

/// A tree of linearization prefixes, whose leaves are the live configurations. Their common prefix
/// is moved to `settled`, so the tree stays small while there are few of them.
#[derive(Clone, Debug)]
pub(crate) struct Lineage {
    settled: Vec<Taken>,
    /// The tree's nodes. The root stands for the settled prefix.
    nodes: Vec<Node>,
    /// The tree size that triggers the next compaction.
    most: usize,
}

const ROOT: Node = Node { parent: 0, taken: Taken { number: u32::MAX, at: 0 } };

impl Lineage {
    pub fn new() -> Self {
        Self { settled: Vec::new(), nodes: vec![ROOT], most: 1024 }
    }

    /// Adds a child of `past` in which another operation took effect, and returns it.
    pub fn descend(&mut self, past: u32, number: u32, at: u32) -> u32 {
        self.nodes.push(Node { parent: past, taken: Taken { number, at } });
        (self.nodes.len() - 1) as u32
    }

    /// Compacts a large tree: settles the common prefix, and drops nodes without live descendants.
    pub fn tidy<S>(&mut self, configs: &mut [Config<S>]) {
        if self.nodes.len() < self.most {
            return;
        }
        // Parents come before their children.
        let mut children = vec![0_u32; self.nodes.len()];
        let mut leaf = vec![false; self.nodes.len()];
        configs.iter().for_each(|config| leaf[config.past as usize] = true);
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
            let Node { parent, taken } = self.nodes[nth];
            if shared {
                // This node is still on the path that all configurations share.
                self.settled.push(taken);
                shared = !leaf[nth] && children[nth] == 1;
                continue;
            }
            places[nth] = kept.len() as u32;
            kept.push(Node { parent: places[parent as usize], taken });
        }
        configs.iter_mut().for_each(|config| config.past = places[config.past as usize]);
        self.most = (2 * kept.len()).max(1024);
        self.nodes = kept;
    }

    /// Returns the operations that took effect on the path to the node `past`.
    pub fn order(mut self, mut past: u32) -> Vec<Taken> {
        let settled = self.settled.len();
        while past != 0 {
            let Node { parent, taken } = self.nodes[past as usize];
            self.settled.push(taken);
            past = parent;
        }
        self.settled[settled..].reverse();
        self.settled
    }
}
