//! Preemptions between two instructions, in plain tests and in the closures of a trial.
//!
//! An uncontended lock or an atomic makes no system call, so Tribunal has two other ways to stop a
//! thread there: it single-steps the thread, or it sets *breakpoints* on atomic instructions. The
//! first tests check that this finds races, and the others that it does not break correct code.

use super::solo::{assert_has, failure as plain_failure};
use super::{asks, count, counted, failure as trial_failure, named, repeated};
use crate::plain;
use std::hint::spin_loop;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex};
use std::thread;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tribunal::__private::{Attribute, run_function};
use tribunal::Trial;
use tribunal::prelude::Verdict;

/// Runs a function on two threads, with the numbers 0 and 1.
fn both(work: impl Fn(usize) + Sync) {
    let work = &work;
    thread::scope(|threads| {
        for number in 0..2 {
            threads.spawn(move || work(number));
        }
    });
}

/// Takes the seat if it is free. This has a race: it releases the lock after the check.
///
/// It is never inlined, because a test expects its name in the report, as the preemption's place.
#[inline(never)]
fn take_seat(guests: &Mutex<Vec<usize>>, guest: usize) {
    if guests.lock().expect("no guest panics").is_empty() {
        guests.lock().expect("no guest panics").push(guest);
    }
}

/// Lets two guests compete for one seat, and panics if both get it.
fn give_one_seat() {
    let guests = Mutex::new(Vec::new());
    both(|guest| take_seat(&guests, guest));
    assert!(guests.into_inner().is_ok_and(|guests| guests.len() == 1), "two guests have the seat");
}

/// Runs a function that must hold, although some cases stop it between instructions.
fn holds_when_stepped(name: &'static str, function: fn()) {
    let test = Attribute { faults: "", seeds: 100, ..plain(name) };
    let report = run_function(&test, function).expect("the test passes");
    assert_has(&report, &["HOLDS", " between instructions)", "had breakpoints"]);
}

#[test]
fn a_check_and_an_act_under_two_locks_shrink_to_one_preemption() {
    let name = "service::instructions::a_check_and_an_act_under_two_locks_shrink_to_one_preemption";
    let report = plain_failure(name, "", give_one_seat);
    assert_has(&report, &["two guests have the seat", ", 1 preemption ", "take_seat"]);
}

#[test]
fn a_race_in_the_start_of_a_server_is_found() {
    let name = "service::instructions::a_race_in_the_start_of_a_server_is_found";
    let test = Attribute { faults: "pause", seeds: 3000, ..named(name) };
    let report = trial_failure(&test, async |trial: Trial| {
        // Few cases have breakpoints at the start, and each machine draws its own preemptions.
        for name in ["stalls", "circle", "balcony", "gallery"] {
            trial.node(name).serve(async |address| {
                give_one_seat();
                count(address).await
            });
        }
        trial.clients(1, asks, counted).await;
        Verdict::Holds
    });
    assert_has(&report, &["two guests have the seat"]);
}

#[test]
fn two_workers_of_a_runtime_race_without_an_await() {
    let name = "service::instructions::two_workers_of_a_runtime_race_without_an_await";
    let test = Attribute { faults: "pause", seeds: 1000, shrink: false, ..named(name) };
    let report = trial_failure(&test, async |trial: Trial| {
        trial.node("server").serve(number_in_two_steps);
        match repeated(&trial.clients(3, asks, counted).await) {
            Some(number) => Verdict::violated("test", "repeated", number.to_string()),
            None => Verdict::Holds,
        }
    });
    assert_has(&report, &["repeated", "the multi-thread runtime"]);
}

/// Numbers its requests like [`count`], but takes the lock once to read and once to write.
async fn number_in_two_steps(address: SocketAddr) -> std::io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let last = Arc::new(Mutex::new(0));
    loop {
        let (mut stream, _) = listener.accept().await?;
        let last = last.clone();
        tokio::spawn(async move {
            stream.read_u8().await?;
            let number = 1 + *last.lock().expect("no task panics");
            *last.lock().expect("no task panics") = number;
            stream.write_u32(number).await
        });
    }
}

/// A breakpoint overwrites the start of its instruction, so a thread runs a copy of the instruction
/// at another address instead. An instruction may address a static relative to its own address.
/// Unless the copy's displacement is adjusted, the additions below then miss `COUNT`.
#[test]
fn a_static_is_reached_from_the_copy_of_its_instruction() {
    // Each case runs in its own process, so this starts at 0 in every case.
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let name = "service::instructions::a_static_is_reached_from_the_copy_of_its_instruction";
    holds_when_stepped(name, || {
        both(|_| _ = COUNT.fetch_add(3, SeqCst));
        assert_eq!(COUNT.load(SeqCst), 6);
    });
}

#[test]
fn a_thread_that_spins_on_a_stopped_one_gives_way() {
    let name = "service::instructions::a_thread_that_spins_on_a_stopped_one_gives_way";
    holds_when_stepped(name, || {
        let is_locked = AtomicBool::new(false);
        let count = AtomicU32::new(0);
        both(|_| {
            while is_locked.swap(true, Acquire) {
                spin_loop();
            }
            // Only the spin lock protects this increment. A swap is an atomic instruction and gets
            // a breakpoint, so a thread can stop here with the lock while the other one spins.
            count.swap(count.load(Relaxed) + 1, SeqCst);
            is_locked.store(false, Release);
        });
        assert_eq!(count.into_inner(), 2);
    });
}

#[test]
fn no_thread_stops_in_the_allocator() {
    holds_when_stepped("service::instructions::no_thread_stops_in_the_allocator", || {
        let blocks = Mutex::new(Vec::new());
        both(|_| {
            for size in 0..8 {
                blocks.lock().expect("no thread panics").push(vec![1_u8; 100 << size]);
            }
        });
        assert!(blocks.into_inner().is_ok_and(|blocks| blocks.len() == 16));
    });
}
