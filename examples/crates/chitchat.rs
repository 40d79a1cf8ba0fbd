//! Tests Chitchat: a member publishes keys, and gossip spreads them to the others.

use chitchat::transport::{ChannelTransport, Socket, Transport};
use chitchat::{ChitchatConfig, ChitchatHandle, ChitchatId, ChitchatMessage, spawn_chitchat};
use chitchat::{Deserializable, FailureDetectorConfig, Serializable};
use std::fmt::{self, Debug, Formatter};
use std::{net::SocketAddr, panic::resume_unwind, time::Duration};
use tokio::{runtime, select, task::yield_now, time::advance};
use tribunal::foreign::membership::{Boot, Membership, MembershipScenario, Out};
use tribunal::prelude::*;

/// A message in the crate's own encoding.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Packet(Vec<u8>);

impl Debug for Packet {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        ChitchatMessage::deserialize(&mut &self.0[..]).map_err(|_| fmt::Error)?.fmt(f)
    }
}

/// A member. The crate runs on tokio, so the adapter drives the runtime's clock and the transport.
struct Server {
    boot: Boot,
    tokio: runtime::Runtime,
    chitchat: ChitchatHandle,
    /// Sockets at the other members' addresses.
    others: Vec<(NodeId, Box<dyn Socket>)>,
}

/// The gossip interval.
const GOSSIP: Duration = Duration::from_millis(100);

fn address(member: NodeId) -> SocketAddr {
    ([10, 0, 0, 1], 7000 + member.0).into()
}

/// Runs the member until it is idle, and returns the messages that it sent.
fn work(server: &mut Server) -> Vec<(NodeId, Packet)> {
    let mut sent = Vec::new();
    server.tokio.block_on(async {
        yield_now().await;
        yield_now().await;
        for (other, socket) in &mut server.others {
            while let Some(Ok((_, message))) = select! {
                biased;
                message = socket.recv() => Some(message),
                () = async {} => None,
            } {
                sent.push((*other, Packet(message.serialize_to_vec())));
            }
        }
    });
    sent
}

impl Membership for Server {
    type Msg = Packet;
    type Timer = ();
    const TICK: Duration = GOSSIP;
    const PATIENCE: Duration = Duration::from_millis(500);
    const PUBLISHES: bool = true;

    fn start(boot: Boot) -> Self {
        let (me, life) = (boot.me, boot.life.into());
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new(me.to_string(), life, address(me)),
            cluster_id: "trial".into(),
            gossip_interval: GOSSIP,
            listen_addr: address(me),
            seed_nodes: Vec::new(),
            failure_detector_config: FailureDetectorConfig::default(),
            marked_for_deletion_grace_period: 5 * GOSSIP,
            catchup_callback: None,
            extra_liveness_predicate: None,
        };
        let mut tokio = runtime::Builder::new_current_thread();
        let tokio = tokio.enable_time().start_paused(true).build().expect("there is room");
        let (chitchat, others) = tokio.block_on(async {
            let (net, mut others) = (ChannelTransport::default(), Vec::new());
            net.remove_link(address(me), address(me)).await; // no gossip with its old self
            for &other in &boot.others {
                others.push((other, net.open(address(other)).await.expect("it is free")));
            }
            (spawn_chitchat(config, Vec::new(), &net).await.expect("it is free"), others)
        });
        Self { boot, tokio, chitchat, others }
    }
    fn publish(&mut self, key: u8, value: Option<u8>) -> bool {
        // The crate gossips about several members in random order, but a case must be
        // deterministic. So only the first member publishes, and only in its first incarnation.
        if self.boot.me != NodeId(0) || self.boot.life > 1 {
            return false;
        }
        self.tokio.block_on(self.chitchat.with_chitchat(|chitchat| match value {
            None => chitchat.self_node_state().delete(&key.to_string()),
            Some(value) => chitchat.self_node_state().set(key, value),
        }));
        true
    }
    fn receive(&mut self, from: NodeId, Packet(bytes): Packet, out: &mut Out<'_, Self>) {
        let message = ChitchatMessage::deserialize(&mut &bytes[..]).expect("it was sent so");
        if let Some((_, socket)) = self.others.iter_mut().find(|(other, _)| *other == from) {
            self.tokio.block_on(socket.send(address(self.boot.me), message)).expect("it arrives");
        }
        work(self).into_iter().for_each(|(to, packet)| out.send(to, packet));
    }
    fn tick(&mut self, out: &mut Out<'_, Self>) {
        self.tokio.block_on(advance(GOSSIP));
        work(self); // discard its gossip to random peers, and gossip with all of them instead
        for (other, _) in &self.others {
            if self.chitchat.gossip(address(*other)).is_err() {
                resume_unwind(Box::new("its task has panicked"));
            }
        }
        work(self).into_iter().for_each(|(to, packet)| out.send(to, packet));
    }
    fn alive(&self) -> Vec<NodeId> {
        let member = |id: &ChitchatId| NodeId(id.gossip_advertise_addr.port() - 7000);
        let alive = self.chitchat.with_chitchat(|all| all.live_nodes().map(member).collect());
        self.tokio.block_on(alive)
    }
}

fn main() -> std::process::ExitCode {
    let mut scenario = MembershipScenario::<Server>::new("chitchat");
    scenario.shape.may_lose = 0; // its failure detector takes longer than these runs
    tribunal::main(vec![Box::new(scenario)])
}
