//! The cases that Tribunal has run, so that the other two simulators do the same work.

use super::service::{Link, MESSAGES, OUTAGES};
use super::tokio::time::{Instant, sleep_until, timeout};
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

#[derive(Clone)]
pub struct Case {
    pub length: Duration,
    /// A quarter of the mean response time, because an answer takes four hops.
    pub latency: Duration,
    /// When each of the three clients starts each of its requests.
    pub starts: [Vec<Duration>; 3],
    pub outages: &'static [(Duration, Duration)],
}

/// Runs each line of the file in the first argument, and prints the number of messages per case.
/// A line is `MESSAGES LENGTH LATENCY`, then `CLIENT START` for each request, in microseconds.
/// With `CRASHES` set, each case has the outages.
pub fn for_each(run: impl Fn(u64, Case)) {
    let text = std::fs::read_to_string(std::env::args().nth(1).unwrap()).unwrap();
    let lines = Vec::from_iter(text.lines());
    let outages = if std::env::var_os("CRASHES").is_some() { &OUTAGES[..] } else { &[] };

    for (seed, line) in (0..).zip(&lines) {
        let words = Vec::from_iter(line.split(' ').map(|word| word.parse::<u64>().unwrap()));
        let [length, latency] = [words[1], words[2]].map(Duration::from_micros);
        let mut case = Case { length, latency, starts: Default::default(), outages };
        for request in words[3..].chunks(2) {
            case.starts[request[0] as usize].push(Duration::from_micros(request[1]));
        }
        run(seed, case);
    }
    println!("{}", MESSAGES.load(Relaxed) / lines.len() as u64);
}

/// Makes one client's requests, each under a timeout as in Tribunal.
pub async fn client(leader: SocketAddr, starts: Vec<Duration>) {
    let began = Instant::now();
    let mut link = None;
    let mut last = 0;
    for (value, start) in (0..).zip(starts) {
        sleep_until(began + start).await;
        let request = async {
            if link.is_none() {
                link = Some(Link::connect(leader).await?);
            }
            link.as_mut().unwrap().put(value as u8, value).await
        };
        let index = timeout(Duration::from_secs(1), request).await.unwrap().unwrap();
        assert!(index > std::mem::replace(&mut last, index));
    }
}
