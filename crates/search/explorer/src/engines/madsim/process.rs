//! One incarnation of a node: the shell's server on the simulated transport, disk and clock.

use super::disk::SimDisk;
use super::observer::NodeObserver;
use super::port::Port;
use super::sim::{Shared, Sim};
use super::tcp::{connect, ip};
use super::wire::{LocalClock, Wire};
use crate::run::panic::catch;
use checkers::Verdict;
use madsim::runtime::Handle;
use madsim::task::NodeId as Task;
use node::{Node, NodeId};
use node_runtime::{End, Error, Identity, Server};
use std::cell::Cell;
use std::future::{Future, pending, poll_fn};
use std::net::IpAddr;
use std::pin::Pin;
use std::task::Poll;
use world::parts;

type ProcessFuture = Pin<Box<dyn Future<Output = ()>>>;

thread_local! {
    /// The future for the next process to run. madsim's `init` closure must be `Send` and the
    /// future is not, so the closure takes the future from this thread-local instead of capturing
    /// it. That happens before `start` returns.
    static NEXT: Cell<Option<ProcessFuture>> = const { Cell::new(None) };
}

impl<N: Node> Sim<N> {
    /// Starts a node's process.
    pub(super) fn start(&mut self, id: NodeId) {
        let Some(sim) = self.me.upgrade() else { return };
        let machine = self.machine(id);
        machine.up = true;
        machine.host.start();
        machine.origin = machine.host.boot;
        machine.disk_fault = None;
        let (token, task) = (machine.host.token, machine.task);
        self.ports[id.index()] = Port::default();
        let server = self.server(&sim, id, token);
        let process = guarded(sim, id, token, server);
        let started = start(&self.handle, task, ip(id), process);
        self.machine(id).task = Some(started);
        if let Some(streams) = &mut self.streams {
            streams.tasks[id.index()] = Some(started);
            self.cut_streams();
        }
        self.woken += 1;
    }

    pub(super) fn identity(&self, node: NodeId) -> Identity {
        Identity { scenario: self.scenario.clone(), cluster: self.env.seed, node }
    }

    fn server(
        &self,
        sim: &Shared<N>,
        me: NodeId,
        token: u32,
    ) -> impl Future<Output = Result<End, Error>> + use<N> {
        let server: Server<N, _, _, _, _> = Server {
            identity: self.identity(me),
            config: self.configs[me.index()].clone(),
            servers: self.servers(),
            seed: self.env.seed,
            mutant: self.mutant.clone(),
            transport: Wire { sim: sim.clone(), me, tcp: None },
            disk: SimDisk { sim: sim.clone(), me },
            clock: LocalClock { sim: sim.clone(), me },
            observer: NodeObserver { sim: sim.clone(), me, token },
        };
        let streams = self.streams.is_some().then(|| (sim.clone(), self.identity(me)));
        async move {
            let transport = match streams {
                Some((sim, identity)) => connect(sim, identity).await,
                None => server.transport,
            };
            Server { transport, ..server }.run(pending()).await
        }
    }

    /// Handles a process that exited on its own, after a disk failure or an invalid effect.
    fn ended(&mut self, id: NodeId, token: u32, result: Result<End, Error>) {
        let machine = self.machine(id);
        if machine.host.token != token || !machine.up {
            return;
        }
        match result {
            Ok(_) => {}
            Err(Error::Misuse(message)) => self.misuse(id, message),
            Err(Error::Log(error)) => match machine.disk_fault.take() {
                Some((fault, down)) => {
                    self.env.plan.effective(fault);
                    parts::stop(self, id, fault);
                    match down {
                        Some(down) => parts::boot_later(self, id, down),
                        None => self.machine(id).host.retired = true,
                    }
                }
                None => {
                    let message = format!("{id} exited without a disk fault: {error}");
                    self.report(Verdict::violated("log", "refused for nothing", message));
                }
            },
        }
    }
}

/// Starts or restarts a madsim node with this future.
pub(super) fn start(
    handle: &Handle,
    task: Option<Task>,
    ip: IpAddr,
    process: impl Future<Output = ()> + 'static,
) -> Task {
    NEXT.set(Some(Box::pin(process)));
    if let Some(task) = task {
        handle.restart(task);
        return task;
    }
    let next = || NEXT.take().unwrap_or_else(|| Box::pin(async {}));
    handle.create_node().ip(ip).init(next).build().id()
}

/// Runs a process to its end, and reports a panic as a violation.
fn guarded<N: Node>(
    sim: Shared<N>,
    id: NodeId,
    token: u32,
    process: impl Future<Output = Result<End, Error>>,
) -> impl Future<Output = ()> {
    let mut process = Box::pin(process);
    poll_fn(move |cx| {
        match catch(|| process.as_mut().poll(cx)) {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(result)) => sim.borrow_mut().ended(id, token, result),
            Err(panic) => sim.borrow_mut().report(panic.verdict(Some(id))),
        }
        Poll::Ready(())
    })
}
