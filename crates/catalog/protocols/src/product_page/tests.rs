//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::{request, unmarked};
use node::testing::Machine;
use node::{Answer, Effect};
use std::time::Duration;

const DATABASE: NodeId = NodeId(0);
const CACHE: NodeId = NodeId(1);
const ASKER: NodeId = NodeId(5);
const PAGE: Page = Page(0);
const READ: Op = Op::Read { page: PAGE };
const WRITE: Op = Op::Write { page: PAGE, price: 7 };
const LEASE: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_millis(50);
const PAUSE: Duration = Duration::from_millis(5);
const LAG: Duration = Duration::from_millis(10);

fn config(role: Role) -> Config {
    Config {
        role,
        database: DATABASE,
        caches: 1,
        capacity: 2,
        lease: LEASE,
        lag: LAG,
        patience: PATIENCE,
        pause: PAUSE,
    }
}

fn task(call: u32, life: Incarnation) -> Task {
    Task { request: request(call), life }
}

fn content(version: Version) -> Content {
    Content { version, price: 7 }
}

fn machine(role: Role) -> Machine<VersionedCache> {
    unmarked(CACHE, config(role))
}

/// Sends `Get` to a cache, and returns its response.
fn get(cache: &mut Machine<VersionedCache>, page: Page, minimum: Version) -> Msg {
    let effects = cache.deliver(ASKER, Msg::Get { task: task(1, 1), page, minimum });
    let [Effect::Send(ASKER, answer)] = &effects[..] else { panic!("{effects:?}") };
    answer.clone()
}

/// Requests a page that is not cached, and returns the lease from the miss.
fn miss(cache: &mut Machine<VersionedCache>, page: Page) -> Lease {
    match get(cache, page, 0) {
        Msg::Miss { lease, .. } => lease,
        other => panic!("{other:?}"),
    }
}

fn fill(cache: &mut Machine<VersionedCache>, lease: Lease, version: Version) {
    let content = content(version);
    assert_eq!(cache.deliver(ASKER, Msg::Fill { page: PAGE, lease, content }), []);
}

fn invalidate(cache: &mut Machine<VersionedCache>, version: Version) {
    let effects = cache.deliver(ASKER, Msg::Invalidate { page: PAGE, version });
    assert_eq!(effects, [told(Msg::Heard { page: PAGE, version })]);
}

/// Returns the cached version of the page.
fn cached(cache: &Machine<VersionedCache>) -> Option<Version> {
    cache.view().cached.get(&PAGE).map(|content| content.version)
}

fn told(msg: Msg) -> Effect<VersionedCache> {
    Effect::Send(ASKER, msg)
}

fn next(after: Duration, call: u32) -> Effect<VersionedCache> {
    Effect::SetTimer { after, timer: Timer::Next(request(call)), background: false }
}

fn replied(call: u32, ret: Ret) -> [Effect<VersionedCache>; 2] {
    let reply = Effect::Reply(request(call), Answer::Ok(ret));
    [Effect::CancelTimer(Timer::Next(request(call))), reply]
}

/// A miss grants a lease, which allows one fill.
#[test]
fn a_page_is_filled_under_a_lease() {
    let mut cache = machine(Role::Cache);
    let lease = miss(&mut cache, PAGE);
    fill(&mut cache, lease, 3);
    assert_eq!(get(&mut cache, PAGE, 3), Msg::Hit { task: task(1, 1), content: content(3) });
    fill(&mut cache, lease, 2);
    assert_eq!(cached(&cache), Some(3), "a lease is good for once");
}

/// After an invalidation, fills with an older version are rejected.
#[test]
fn who_has_read_an_older_version_is_refused() {
    let mut cache = machine(Role::Cache);
    let lease = miss(&mut cache, PAGE);
    invalidate(&mut cache, 4);
    fill(&mut cache, lease, 3);
    assert_eq!(cached(&cache), None);
    let lease = miss(&mut cache, PAGE);
    invalidate(&mut cache, 5);
    fill(&mut cache, lease, 5);
    assert_eq!(cached(&cache), Some(5), "who has read the new version need not go again");
}

/// Only one reader at a time may fill a page. When its lease expires, the next reader gets one.
#[test]
fn others_wait_while_a_lease_lasts() {
    let mut cache = machine(Role::Cache);
    let slow = miss(&mut cache, PAGE);
    assert_eq!(get(&mut cache, PAGE, 0), Msg::Wait { task: task(1, 1) });
    cache.now = LEASE;
    let lease = miss(&mut cache, PAGE);
    assert_ne!(lease, slow);
    fill(&mut cache, slow, 1);
    assert_eq!(cached(&cache), None, "there is a new lease");
    fill(&mut cache, lease, 1);
    assert_eq!(cached(&cache), Some(1));
}

/// A late or duplicate invalidation does not evict an entry of the same or a newer version.
#[test]
fn an_old_invalidation_leaves_a_newer_entry() {
    let mut cache = machine(Role::Cache);
    let lease = miss(&mut cache, PAGE);
    fill(&mut cache, lease, 5);
    invalidate(&mut cache, 4);
    invalidate(&mut cache, 5);
    assert_eq!(cached(&cache), Some(5));
    invalidate(&mut cache, 6);
    assert_eq!(cached(&cache), None);
}

/// A lease becomes invalid when its tombstone is evicted, or when the cache restarts.
#[test]
fn a_lease_is_gone_with_the_tombstone() {
    let mut cache = machine(Role::Cache);
    let lease = miss(&mut cache, PAGE);
    miss(&mut cache, Page(1));
    miss(&mut cache, Page(2));
    fill(&mut cache, lease, 1);
    assert_eq!(cached(&cache), None, "forgotten for two others");

    let mut cache = machine(Role::Cache);
    let before = miss(&mut cache, PAGE);
    cache.restart();
    assert_ne!(miss(&mut cache, PAGE), before);
    fill(&mut cache, before, 1);
    assert_eq!(cached(&cache), None, "of another life");
}

/// An entry older than the version that the client has already seen counts as a miss.
#[test]
fn an_entry_below_the_minimum_is_a_miss() {
    let mut cache = machine(Role::Cache);
    let lease = miss(&mut cache, PAGE);
    fill(&mut cache, lease, 3);
    let Msg::Miss { lease, .. } = get(&mut cache, PAGE, 4) else { panic!("no miss") };
    assert_eq!(cached(&cache), None);
    fill(&mut cache, lease, 3);
    assert_eq!(cached(&cache), None, "nor is it taken again");
}

/// Pending invalidations are derived from the log, so they are resent after a restart too.
#[test]
fn the_log_says_what_is_to_be_invalidated() {
    let mut database = machine(Role::Database);
    let write = Msg::Write { request: request(1), page: PAGE, price: 7 };
    let committed = Record::Committed { operation: request(1), page: PAGE, content: content(1) };
    let wait = |after| {
        let timer = Timer::Invalidate(PAGE);
        Effect::SetTimer { after, timer, background: false }
    };
    let invalidate =
        [Effect::Send(CACHE, Msg::Invalidate { page: PAGE, version: 1 }), wait(PATIENCE)];
    let written = told(Msg::Written { request: request(1), version: 1 });
    let effects = database.deliver(ASKER, write.clone());
    assert_eq!(effects, [wait(LAG), Effect::Force(committed), written.clone()]);
    assert_eq!(database.fire(Timer::Invalidate(PAGE)), invalidate);
    assert_eq!(database.fire(Timer::Invalidate(PAGE)), invalidate, "no answer");
    assert_eq!(database.restart(), invalidate, "another life");
    assert_eq!(database.deliver(ASKER, write), [written], "which knows what is done");

    let heard = Record::Heard { page: PAGE, version: 1 };
    let cancel = Effect::CancelTimer(Timer::Invalidate(PAGE));
    let effects = database.deliver(ASKER, Msg::Heard { page: PAGE, version: 1 });
    assert_eq!(effects, [Effect::Persist(heard), cancel]);
    assert_eq!(database.deliver(ASKER, Msg::Heard { page: PAGE, version: 1 }), [], "told twice");
    assert_eq!(database.start(), []);
}

/// An acknowledgement of an older version leaves the newer invalidation pending.
#[test]
fn an_older_answer_does_not_count() {
    let mut database = machine(Role::Database);
    database.deliver(ASKER, Msg::Write { request: request(1), page: PAGE, price: 7 });
    database.fire(Timer::Invalidate(PAGE));
    database.deliver(ASKER, Msg::Write { request: request(2), page: PAGE, price: 8 });
    let heard = Record::Heard { page: PAGE, version: 1 };
    let effects = database.deliver(ASKER, Msg::Heard { page: PAGE, version: 1 });
    assert_eq!(effects, [Effect::Persist(heard)], "and the timer stays");
    assert_eq!(database.view().unheard, [PAGE]);
    let invalidate = Effect::Send(CACHE, Msg::Invalidate { page: PAGE, version: 2 });
    assert_eq!(database.fire(Timer::Invalidate(PAGE))[0], invalidate);
}

/// On a miss, the reader reads the database and fills the cache under its lease.
#[test]
fn a_reader_that_misses_fills_the_cache() {
    let mut front = machine(Role::Front);
    let get = Msg::Get { task: task(1, 1), page: PAGE, minimum: 0 };
    assert_eq!(front.request(request(1), READ), [Effect::Send(CACHE, get), next(PATIENCE, 1)]);
    assert_eq!(front.request(request(1), READ), [], "a copy");
    let lease = Lease { life: 1, nth: 1 };
    let effects = front.deliver(ASKER, Msg::Miss { task: task(1, 1), lease });
    let read = Msg::Read { task: task(1, 1), page: PAGE, lease: Some(lease) };
    assert_eq!(effects, [Effect::Send(DATABASE, read), next(PATIENCE, 1)]);
    let row = Msg::Row { task: task(1, 1), content: content(3), lease: Some(lease) };
    let fill = Msg::Fill { page: PAGE, lease, content: content(3) };
    let reply = replied(1, Ret::Page(content(3)));
    assert_eq!(front.deliver(ASKER, row), [&[Effect::Send(CACHE, fill)], &reply[..]].concat());
}

/// On `Wait` a reader retries. On a timeout it reads the database without filling.
#[test]
fn a_reader_waits_for_the_cache_but_not_for_ever() {
    let mut front = machine(Role::Front);
    let asked = front.request(request(1), READ);
    assert_eq!(front.deliver(ASKER, Msg::Wait { task: task(1, 1) }), [next(PAUSE, 1)]);
    assert_eq!(front.fire(Timer::Next(request(1))), asked);
    let read = Msg::Read { task: task(1, 1), page: PAGE, lease: None };
    let read = [Effect::Send(DATABASE, read), next(PATIENCE, 1)];
    assert_eq!(front.fire(Timer::Next(request(1))), read);
    assert_eq!(
        front.deliver(ASKER, Msg::Hit { task: task(1, 1), content: content(3) }),
        [],
        "too late"
    );
    let row = Msg::Row { task: task(1, 1), content: content(3), lease: None };
    assert_eq!(front.deliver(ASKER, row), replied(1, Ret::Page(content(3))));
}

/// Each `Get` carries the highest version that the client has seen, as the minimum to accept.
#[test]
fn a_client_asks_for_what_it_has_seen_or_newer() {
    let mut front = machine(Role::Front);
    front.request(request(1), WRITE);
    let effects = front.deliver(ASKER, Msg::Written { request: request(1), version: 4 });
    assert_eq!(effects, replied(1, Ret::Written { version: 4 }));
    let get = Msg::Get { task: task(2, 1), page: PAGE, minimum: 4 };
    assert_eq!(front.request(request(2), READ)[0], Effect::Send(CACHE, get));
    front.deliver(ASKER, Msg::Hit { task: task(2, 1), content: content(6) });
    let get = Msg::Get { task: task(3, 1), page: PAGE, minimum: 6 };
    assert_eq!(front.request(request(3), READ)[0], Effect::Send(CACHE, get));
}

/// A restarted front end has forgotten which versions its clients have seen, so it reads from the
/// database before it uses the cache again.
#[test]
fn a_later_life_does_not_know_what_its_clients_have_seen() {
    let mut front = machine(Role::Front);
    front.request(request(1), READ);
    front.restart();
    let read = Msg::Read { task: task(2, 2), page: PAGE, lease: None };
    assert_eq!(front.request(request(2), READ)[0], Effect::Send(DATABASE, read));
    let late = Msg::Row { task: task(2, 1), content: content(3), lease: None };
    assert_eq!(front.deliver(ASKER, late), [], "read for an earlier life");
    // The write may be a retry of an old one, so its version is not a safe minimum.
    front.request(request(3), WRITE);
    front.deliver(ASKER, Msg::Written { request: request(3), version: 2 });
    let read = Msg::Read { task: task(4, 2), page: PAGE, lease: None };
    assert_eq!(front.request(request(4), READ)[0], Effect::Send(DATABASE, read));
    front.deliver(ASKER, Msg::Row { task: task(4, 2), content: content(5), lease: None });
    let get = Msg::Get { task: task(5, 2), page: PAGE, minimum: 5 };
    assert_eq!(front.request(request(5), READ)[0], Effect::Send(CACHE, get));
}

/// A late database response that predates the client's own write does not lower the minimum version
/// of the client's next read.
#[test]
fn a_later_life_knows_what_its_clients_wrote_since() {
    let mut front = machine(Role::Front);
    front.restart();
    front.request(request(1), READ);
    front.request(request(2), WRITE);
    front.deliver(ASKER, Msg::Written { request: request(2), version: 4 });
    front.deliver(ASKER, Msg::Row { task: task(1, 2), content: content(3), lease: None });
    let get = Msg::Get { task: task(3, 2), page: PAGE, minimum: 4 };
    assert_eq!(front.request(request(3), READ)[0], Effect::Send(CACHE, get));
}
