//! The four correct placements pass the property tests, and the naive ones fail.

use crate::quick;
use placement::naive::{ArticleRing, Modulo};
use placement::{Bounded, Claims, Jump, Name, Placement, Property, Rendezvous, Ring, Trial, xxh3};

/// Keys and their owners under ring (100 points per node), rendezvous and jump hashing. They were
/// computed by a short program in another language, using the reference implementation of XXH3. The
/// last key hashes past the ring's last point.
const OWNERS: [(&str, [&str; 3]); 7] = [
    ("", ["s1:1", "s1:1", "ann"]),
    ("a", ["s1:1", "s1:11", "bob"]),
    ("key", ["s1:11", "ann", "ann"]),
    ("user:42", ["cid", "cid", "bob"]),
    ("the quick brown fox jumps over the lazy dog", ["ann", "bob", "cid"]),
    ("ключ", ["bob", "s1:1", "ann"]),
    ("wrap 245", ["cid", "s1:11", "bob"]),
];

const fn golden(which: usize) -> [(&'static str, &'static str); OWNERS.len()] {
    let mut vectors = [("", ""); OWNERS.len()];
    let mut at = 0;
    while at < OWNERS.len() {
        vectors[at] = (OWNERS[at].0, OWNERS[at].1[which]);
        at += 1;
    }
    vectors
}

static RING: [(&str, &str); OWNERS.len()] = golden(0);
static RENDEZVOUS: [(&str, &str); OWNERS.len()] = golden(1);
static JUMP: [(&str, &str); OWNERS.len()] = golden(2);

fn broken<P: Placement>(trial: &Trial, empty: impl Fn() -> P) -> Vec<Property> {
    crate::broken(&trial.violations(empty))
}

#[test]
#[ignore = "slow"]
fn ring_holds() {
    assert_eq!(broken(&Trial { golden: &RING, ..quick() }, Ring::default), []);
}

#[test]
#[ignore = "slow"]
fn rendezvous_holds() {
    let trial = Trial { golden: &RENDEZVOUS, ..quick() };
    assert_eq!(broken(&trial, Rendezvous::default), []);
}

#[test]
fn jump_holds() {
    assert_eq!(broken(&Trial { golden: &JUMP, ..quick() }, Jump::default), []);
}

#[test]
#[ignore = "slow"]
fn bounded_loads_hold() {
    let trial = Trial { golden: &RING, ..quick() };
    for epsilon in [50, 100, 250, 1000] {
        assert_eq!(broken(&trial, || Bounded { epsilon, ..Bounded::default() }), [], "{epsilon}");
    }
}

#[test]
#[ignore = "slow"]
fn rings_of_other_sizes_hold() {
    for points in [40, 160, 500] {
        let trial = Trial { rounds: 5, ..quick() };
        assert_eq!(broken(&trial, || Ring::new(points, xxh3)), [], "{points}");
    }
}

#[test]
fn the_exact_match_ring_is_broken() {
    let found = quick().violations(ArticleRing::default);
    let [edges] = &found[..] else { panic!("{found:?}") };
    assert_eq!(
        edges.to_string(),
        "H6 edges: “key 2422.0” is at None, not at a member (of 1); nodes [\"n1\"], \
         joining node \"n0\""
    );
}

/// A key has an owner only if it is the name of a node that was added with `join`.
#[test]
fn the_exact_match_ring_knows_only_names() {
    let mut ring = ArticleRing::new(["ann".into()]);
    ring.join("bob", 1);
    let found = ["ann", "bob", "a key"].map(|key| ring.owner(key.as_bytes()));
    assert_eq!(found, [None, Some(Name::from("bob")), None]);
}

#[test]
fn modulo_moves_ten_keys_of_eleven() {
    let found = quick().violations(Modulo::default);
    let [monotone, moves] = &found[..] else { panic!("{found:?}") };
    assert_eq!((monotone.property, moves.property), (Property::Monotone, Property::Moves));
    let figure = moves.figure.expect("a figure");
    assert!(figure.seen > 8.9 && figure.bound < 1.1, "{moves}");
}

/// A placement with extra claims, used to show that it really lacks the properties it waives.
struct Boast<P>(P, fn(&mut Claims));

impl<P: Placement> Placement for Boast<P> {
    fn join(&mut self, node: &str, weight: u32) {
        self.0.join(node, weight);
    }
    fn leave(&mut self, node: &str) {
        self.0.leave(node);
    }
    fn owner(&self, key: &[u8]) -> Option<Name> {
        self.0.owner(key)
    }
    fn replicas(&self, key: &[u8], count: usize) -> Vec<Name> {
        self.0.replicas(key, count)
    }
    fn place(&self, keys: &[Vec<u8>]) -> Vec<Option<Name>> {
        self.0.place(keys)
    }
    fn claims(&self) -> Claims {
        let mut claims = self.0.claims();
        (self.1)(&mut claims);
        claims
    }
}

#[test]
#[ignore = "slow"]
fn claims_are_waived_for_a_reason() {
    use Property::{Balance, Load, Monotone, Moves, Replicas, Weights};
    fn found<P: Placement + Default>(more: fn(&mut Claims)) -> Vec<Property> {
        broken(&quick(), || Boast(P::default(), more))
    }
    let any_leaves = |claims: &mut Claims| claims.any_leaves = true;
    let replicas = |claims: &mut Claims| claims.replicas = true;
    let weights = |claims: &mut Claims| claims.weights = true;
    assert_eq!(found::<Jump>(any_leaves), [Monotone, Moves]);
    assert_eq!(found::<Jump>(replicas), [Replicas]);
    assert_eq!(found::<Jump>(weights), [Weights]);
    assert_eq!(found::<Modulo>(weights), [Monotone, Moves, Weights]);
    assert_eq!(found::<Bounded>(|claims| claims.monotone = true), [Monotone]);
    assert_eq!(found::<Bounded>(weights), [Weights]);
    assert_eq!(found::<Ring>(|claims| claims.epsilon = Some(250)), [Load]);
    assert_eq!(found::<Ring>(|claims| claims.points = None), [Balance, Moves]);
}
