//! Two ordinary tests with bugs, for `tribunal test --` as cargo's runner.

use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, thread};

const HOUR: u64 = 60 * 60;
const DAY: u64 = 24 * HOUR;

fn balance() -> u32 {
    fs::read_to_string("balance").unwrap().parse().unwrap()
}

/// Bug: a concurrent deposit between the read and the rename is lost.
fn deposit(teller: &str, amount: u32) {
    fs::write(teller, (balance() + amount).to_string()).unwrap();
    fs::rename(teller, "balance").unwrap();
}

#[test]
fn deposits_add_up() {
    fs::write("balance", "0").unwrap();

    thread::scope(|scope| {
        scope.spawn(|| deposit("ann", 30));
        // Bug: the sleep only makes an overlap rare.
        thread::sleep(Duration::from_micros(500));
        deposit("bob", 30);
    });

    assert_eq!(balance(), 60, "a deposit was lost");
}

fn age_in_days(entry: u64, now: u64) -> u64 {
    now / DAY - entry / DAY
}

/// Bug: in the first hour of a day, the entry is from yesterday.
#[test]
fn a_recent_entry_is_from_today() {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    assert_eq!(age_in_days(now - HOUR, now), 0);
}
