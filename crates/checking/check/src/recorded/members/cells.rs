//! A persistent array with one cell per set element. It is stored as a tree, so an update copies
//! only the path to one cell.

use rustc_hash::FxBuildHasher;
use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::Arc;

const BITS: u32 = 3;
const WIDTH: usize = 1 << BITS;

/// The state of one element.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Cell {
    pub(super) present: bool,
    /// The number of unspent tokens for this element, as `[removals, additions]`.
    pub(super) tokens: [u32; 2],
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Node {
    Leaf([Cell; WIDTH]),
    /// The number of present elements in this subtree, and the children.
    Branch(u32, [Arc<Node>; WIDTH]),
}

/// The array of cells. Equality is cheap: it compares the hashes first, and `Arc` skips shared
/// subtrees.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Cells {
    /// The sum of the cells' hashes, updated incrementally.
    hash: u64,
    /// The right shift that turns an element's number into the index of a child of the root.
    shift: u32,
    root: Arc<Node>,
}

impl Hash for Cells {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

impl Cells {
    pub(super) fn new(capacity: usize) -> Self {
        let (mut root, mut shift) = (Arc::new(Node::Leaf(Default::default())), 0);
        while shift == 0 || capacity >> shift > WIDTH - 1 {
            root = Arc::new(Node::Branch(0, std::array::from_fn(|_| root.clone())));
            shift += BITS;
        }
        Self { hash: 0, shift, root }
    }

    /// Returns the number of present elements.
    pub(super) fn len(&self) -> usize {
        if let Node::Branch(count, _) = *self.root { count as usize } else { 0 }
    }

    pub(super) fn get(&self, number: u32) -> Cell {
        let (mut node, mut shift) = (&*self.root, self.shift);
        loop {
            let slot = (number >> shift) as usize % WIDTH;
            match node {
                Node::Leaf(cells) => return cells[slot],
                Node::Branch(_, children) => (node, shift) = (&children[slot], shift - BITS),
            }
        }
    }

    pub(super) fn set(&mut self, number: u32, cell: Cell) {
        let old = self.get(number);
        if old == cell {
            return;
        }
        // Hash twice, because sums of a nearly linear hash would collide.
        let hash = |cell: Cell| {
            let once = FxBuildHasher.hash_one((number, cell));
            FxBuildHasher.hash_one(once ^ (once >> 29))
        };
        self.hash = self.hash.wrapping_sub(hash(old)).wrapping_add(hash(cell));
        let (mut node, mut shift) = (&mut self.root, self.shift);
        loop {
            let slot = (number >> shift) as usize % WIDTH;
            match Arc::make_mut(node) {
                Node::Leaf(cells) => return cells[slot] = cell,
                Node::Branch(count, children) => {
                    *count = *count + u32::from(cell.present) - u32::from(old.present);
                    (node, shift) = (&mut children[slot], shift - BITS);
                }
            }
        }
    }

    /// Visits the numbers of the present elements in order, until `visit` returns `None`.
    pub(super) fn try_for_each(&self, visit: &mut dyn FnMut(u32) -> Option<()>) -> Option<()> {
        fn walk(node: &Node, path: u32, visit: &mut dyn FnMut(u32) -> Option<()>) -> Option<()> {
            let slots = path << BITS..;
            match node {
                Node::Leaf(cells) => {
                    let mut present = cells.iter().zip(slots).filter(|(cell, _)| cell.present);
                    present.try_for_each(|(_, number)| visit(number))
                }
                Node::Branch(0, _) => Some(()),
                Node::Branch(_, children) => {
                    children.iter().zip(slots).try_for_each(|(child, at)| walk(child, at, visit))
                }
            }
        }
        walk(&self.root, 0, visit)
    }
}
