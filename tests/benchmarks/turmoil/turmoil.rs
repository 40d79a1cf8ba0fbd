//! The service template's trial on turmoil, for `ci/check turmoil`: three clients, a crash and a
//! partition within two seconds, and the same checker.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tribunal::checkers::models::{Register, RegisterOp, RegisterRet};
use tribunal::checkers::{Keyed, linearizable};
use tribunal::history::{Actor, Event, History, What};
use tribunal::node::Rng;

// The template's `src/lib.rs`, with turmoil's sockets and files.
mod ported {
    include!("../ported.rs");
}

type Op = (u64, RegisterOp<Option<u32>>);
type Events = Rc<RefCell<Vec<Event<Op, RegisterRet<Option<u32>>>>>>;

const CLIENTS: u16 = 3;

fn number(variable: &str) -> u64 {
    std::env::var(variable).unwrap().parse().unwrap()
}

#[test]
fn what_is_acknowledged_is_there() {
    for seed in 0..number("CASES") {
        run(seed, number("CALLS"));
    }
}

fn run(seed: u64, calls: u64) {
    let mut builder = turmoil::Builder::new();
    let builder = builder.rng_seed(seed).max_message_latency(Duration::from_millis(5));
    let mut sim = builder.simulation_duration(Duration::from_secs(60)).build();
    sim.host("server", || async {
        let folder = Path::new("/");
        Ok(ported::serve(([0, 0, 0, 0], 7000).into(), folder, ported::Writes::First).await?)
    });
    let (mut rng, events) = (Rng::new(seed), Events::default());
    for id in 0..CLIENTS {
        let calls = (u32::from(id)..calls as u32).step_by(CLIENTS.into()).collect();
        sim.client(format!("client-{id}"), client(id, calls, Rng::new(rng.bits()), events.clone()));
    }
    let (crash, cut) = (rng.below(1800), rng.below(1800));
    for tick in 0.. {
        match tick {
            _ if tick == crash => sim.crash("server"),
            _ if tick == crash + 100 => sim.bounce("server"),
            _ if tick == cut => sim.partition("client-0", "server"),
            _ if tick == cut + 100 => sim.repair("client-0", "server"),
            _ => {}
        }
        if sim.step().unwrap() {
            break;
        }
    }
    let history = History { events: events.take() };
    let verdict = linearizable(&Keyed::new(Register(None)), &history);
    assert!(verdict.holds(), "seed {seed}: {verdict}");
}

async fn client(id: u16, calls: Vec<u32>, mut rng: Rng, events: Events) -> turmoil::Result {
    let server = (turmoil::lookup("server"), 7000).into();
    for &call in &calls {
        sleep(Duration::from_millis(rng.below(4000 / (calls.len() as u64 + 1)))).await;
        // Operations are numbered in the order of their invocation.
        let invoked = |event: &&Event<_, _>| matches!(event.what, What::Invoke(_));
        let op = events.borrow().iter().filter(invoked).count() as u32;
        let record = |what| {
            let at = turmoil::elapsed().as_nanos() as u64;
            let event = Event { at, op, actor: Actor::Client(id), process: call, call, what };
            events.borrow_mut().push(event);
        };
        let key = rng.below(2);
        let (op, request) = match rng.below(2) {
            0 => (RegisterOp::Read, format!("get {key}")),
            _ => (RegisterOp::Write(Some(call)), format!("put {key} {call}")),
        };
        record(What::Invoke((key, op)));
        record(match timeout(Duration::from_secs(1), ported::ask(server, &request)).await {
            Ok(Ok(answer)) if answer == "done" => What::Ok(RegisterRet::Done),
            Ok(Ok(answer)) => What::Ok(RegisterRet::Value(answer.parse().ok())),
            _ => What::Info,
        });
    }
    Ok(())
}
