//! The state of the clients and their calls.

use super::clock::nanos;
use crate::case::{Call, Clients as Config};
use node::{NodeId, RequestId};

/// Counts the copies of one request and their replies, to decide whether a `Fail` answer is final.
///
/// Recording a call as failed asserts that no copy of its request ever takes effect. But a client
/// cannot tell whether an unanswered copy was lost, is still in flight, or took effect and its
/// reply has not arrived. So the outcome is unknown until every copy is answered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Attempts {
    /// The number of copies that the client sent or the network duplicated, including lost ones.
    copies: u32,
    /// The replies that nodes have sent.
    replies: u32,
    /// A bitmap of the replies that have reached the client. It covers only the first 64 replies.
    arrived: u64,
}

impl Attempts {
    /// Adds copies of the request that were sent, retried or duplicated by the network.
    pub fn copies(&mut self, copies: u32) {
        self.copies += copies;
    }

    /// Counts a reply, and returns its sequence number. If the network duplicates the reply, both
    /// copies carry that number.
    pub fn reply(&mut self) -> u32 {
        self.replies += 1;
        self.replies - 1
    }

    /// Records the arrival of a reply. Returns false if it is a duplicate.
    pub fn arrive(&mut self, reply: u32) -> bool {
        let bit = 1u64.checked_shl(reply).unwrap_or(0);
        let first = self.arrived & bit == 0;
        self.arrived |= bit;
        first
    }

    /// Returns whether the client has received a reply for every copy.
    pub fn all_answered(&self) -> bool {
        self.arrived.count_ones() >= self.copies
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Status {
    Waiting,
    Open,
    Done,
}

/// The state of one call.
pub struct CallState {
    /// Its id in the case.
    pub id: u32,
    /// The earliest start, in virtual nanoseconds.
    pub at: u64,
    /// The client that makes the call.
    pub client: u16,
    /// The target of the next attempt.
    pub to: NodeId,
    /// The copies of the request, and their replies.
    pub attempts: Attempts,
    /// How many times a `Retry` answer has redirected the call.
    pub(crate) redirects: u32,
    status: Status,
}

#[derive(Clone, Default)]
struct Client {
    /// Whether one of its calls is open.
    busy: bool,
    /// Indices of the calls that have not started, in reverse order.
    waiting: Vec<u32>,
}

/// The clients of a run, and the state of their calls. Methods identify a call by its index in the
/// case. The calls' operations are stored by the engine, not here.
pub struct Calls {
    /// The clients' settings.
    pub config: Config,
    /// The calls, in the order of the case.
    pub calls: Vec<CallState>,
    /// Sorted `(id, index)` pairs. Empty if every id equals its index.
    by_id: Vec<(u32, u32)>,
    clients: Vec<Client>,
    /// The number of servers, which is also the first client's node id.
    servers: u16,
}

impl Calls {
    /// Creates the clients of a case, before any call has started.
    pub fn new<Op>(config: &Config, calls: &[Call<Op>], servers: usize) -> Self {
        let state = |call: &Call<Op>| CallState {
            id: call.id,
            at: nanos(call.at),
            client: call.client,
            to: call.to,
            attempts: Attempts::default(),
            redirects: 0,
            status: Status::Waiting,
        };
        Self::from_states(config.clone(), calls.iter().map(state).collect(), servers as u16)
    }

    fn from_states(config: Config, calls: Vec<CallState>, servers: u16) -> Self {
        let mut clients = vec![Client::default(); config.count.into()];
        for index in (0..calls.len()).rev() {
            clients[usize::from(calls[index].client)].waiting.push(index as u32);
        }
        let mut by_id: Vec<(u32, u32)> = Vec::new();
        if calls.iter().enumerate().any(|(index, call)| call.id as usize != index) {
            by_id.extend(calls.iter().zip(0..).map(|(call, index)| (call.id, index)));
            by_id.sort_unstable();
        }
        Self { config, calls, by_id, clients, servers }
    }

    /// Returns the request id of a call, which includes its client's node id.
    #[inline]
    pub fn request(&self, call: u32) -> RequestId {
        let call = &self.calls[call as usize];
        RequestId { client: NodeId(self.servers + call.client), call: call.id }
    }

    /// Returns the call that has this request id, if any.
    pub fn find(&self, request: RequestId) -> Option<u32> {
        let index = if self.by_id.is_empty() {
            request.call
        } else {
            let at = self.by_id.binary_search_by_key(&request.call, |(id, _)| *id).ok()?;
            self.by_id[at].1
        };
        ((index as usize) < self.calls.len() && self.request(index) == request).then_some(index)
    }

    /// Returns a client's next call that has not started.
    #[inline]
    pub fn next(&self, client: u16) -> Option<u32> {
        self.clients.get(usize::from(client))?.waiting.last().copied()
    }

    /// Returns whether a client has an open call.
    pub(crate) fn is_busy(&self, client: u16) -> bool {
        self.clients.get(usize::from(client)).is_some_and(|client| client.busy)
    }

    /// Returns whether a call has started and not ended.
    #[inline]
    pub(crate) fn is_open(&self, call: u32) -> bool {
        self.calls[call as usize].status == Status::Open
    }

    /// Starts and returns a client's next call, if the client is idle and the call is due.
    #[inline]
    pub fn begin(&mut self, client: u16, now: u64) -> Option<u32> {
        let client = Some(&mut self.clients[usize::from(client)]).filter(|client| !client.busy)?;
        let index = client.waiting.pop_if(|next| self.calls[*next as usize].at <= now)?;
        client.busy = true;
        self.calls[index as usize].status = Status::Open;
        Some(index)
    }

    /// Counts a node's reply, and returns the call's index and the reply's sequence number. Returns
    /// `None` if no client has sent that request.
    pub fn reply(&mut self, request: RequestId) -> Option<(u32, u32)> {
        let index = self.find(request)?;
        let call = &mut self.calls[index as usize];
        (call.status != Status::Waiting).then(|| (index, call.attempts.reply()))
    }

    /// Counts the arrival of a reply. Returns false if it is a duplicate or the call has ended.
    #[inline]
    pub fn arrive(&mut self, call: u32, reply: u32) -> bool {
        self.calls[call as usize].attempts.arrive(reply) && self.is_open(call)
    }

    /// Returns whether a `Fail` is final, because no other copy of the request can take effect.
    #[inline]
    pub fn is_fail_final(&self, call: u32) -> bool {
        self.config.deduplicated || self.calls[call as usize].attempts.all_answered()
    }

    /// Ends a call and frees its client. Returns false if the call was not open.
    #[inline]
    pub fn end(&mut self, call: u32) -> bool {
        if !self.is_open(call) {
            return false;
        }
        let call = &mut self.calls[call as usize];
        call.status = Status::Done;
        self.clients[usize::from(call.client)].busy = false;
        true
    }

    /// Makes a call that `cancel_waiting` discarded the next call of `client`, to be sent to node
    /// `to` at time `at`.
    pub(crate) fn assign(&mut self, call: u32, client: u16, to: NodeId, at: u64) {
        let state = &mut self.calls[call as usize];
        (state.client, state.to, state.at) = (client, to, at);
        self.clients[usize::from(client)].waiting.push(call);
    }

    /// Returns a client's open call, if it has one.
    pub(crate) fn open_call(&self, client: u16) -> Option<u32> {
        let is_open = |call: &CallState| call.client == client && call.status == Status::Open;
        self.calls.iter().position(is_open).map(|call| call as u32)
    }

    /// Discards all calls that have not started.
    pub(crate) fn cancel_waiting(&mut self) {
        self.clients.iter_mut().for_each(|client| client.waiting.clear());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays `steps`, and returns whether a `Fail` in the last reply to arrive would be final.
    fn fail_is_final(steps: &str) -> bool {
        let mut attempts = Attempts::default();
        for step in steps.split_whitespace() {
            match step {
                "copy" => attempts.copies(1),
                "reply" => drop(attempts.reply()),
                arrive => {
                    let reply = arrive.strip_prefix("arrive").and_then(|n| n.parse().ok());
                    attempts.arrive(reply.expect("arriveN"));
                }
            }
        }
        attempts.all_answered()
    }

    #[test]
    fn one_copy_answered_is_final() {
        assert!(fail_is_final("copy reply arrive0"));
        assert!(fail_is_final("copy reply copy reply arrive0 arrive1"));
    }

    #[test]
    fn a_retry_or_a_network_duplicate_counts() {
        assert!(!fail_is_final("copy copy reply arrive0"));
        // A duplicate of the answer is not a second answer.
        assert!(!fail_is_final("copy copy reply arrive0 arrive0"));
    }

    #[test]
    fn a_lost_answer_does_not_count() {
        assert!(!fail_is_final("copy copy reply reply arrive1"));
    }
}
