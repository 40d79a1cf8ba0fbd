//! Tests Foca's membership: members must find each other again after a partition heals.

use foca::{Config, Foca, Header, Identity, Notification, PostcardCodec, Runtime};
use rand::{SeedableRng, rngs::SmallRng};
use std::fmt::{self, Debug, Formatter};
use std::time::Duration;
use tribunal::foreign::Foreign;
use tribunal::foreign::membership::{Boot, Membership, MembershipScenario, Out};
use tribunal::prelude::*;

/// A member's id and generation. A member that was declared down rejoins with a new generation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
struct Name(u16, u32);

impl Identity for Name {
    fn renew(&self) -> Option<Self> {
        Some(Self(self.0, self.1 + 1))
    }
    fn has_same_prefix(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

/// A message in the crate's own encoding.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Packet(Vec<u8>);

impl Debug for Packet {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match foca::Codec::<Name>::decode_header(&mut PostcardCodec, &self.0[..]) {
            Ok(Header { message, src, dst, .. }) => {
                write!(f, "{message:?} from {src:?} to {dst:?}")
            }
            Err(error) => write!(f, "{error}"),
        }
    }
}

struct Member {
    foca: Foca<Name, PostcardCodec, SmallRng, foca::NoCustomBroadcast>,
    others: Vec<NodeId>,
}

struct Host<'a, 'b>(&'a mut Out<'b, Member>);

impl Runtime<Name> for Host<'_, '_> {
    fn notify(&mut self, _: Notification<Name>) {}
    fn send_to(&mut self, to: Name, data: &[u8]) {
        self.0.send(NodeId(to.0), Packet(data.to_vec()));
    }
    fn submit_after(&mut self, event: foca::Timer<Name>, after: Duration) {
        self.0.after(after, Foreign::new(event));
    }
}

impl Membership for Member {
    type Msg = Packet;
    type Timer = Foreign<foca::Timer<Name>>;
    const TICK: Duration = Duration::from_secs(1);
    const PATIENCE: Duration = Duration::from_secs(8);
    const NOISE: &[&str] = &["Ping", "Ack"];

    fn start(boot: Boot) -> Self {
        let config = Config {
            probe_period: Duration::from_millis(300),
            probe_rtt: Duration::from_millis(100),
            suspect_to_down_after: Duration::from_millis(600),
            notify_down_members: true,
            ..Config::simple()
        };
        let name = Name(boot.me.0, u32::from(boot.life) * 1000);
        let rng = SmallRng::seed_from_u64(boot.seed);
        Self { foca: Foca::new(name, config, rng, PostcardCodec), others: boot.others }
    }
    /// Announces this member to the addresses that it was given.
    fn tick(&mut self, out: &mut Out<'_, Self>) {
        for other in &self.others {
            self.foca.announce(Name(other.0, 0), Host(out)).expect("it can be sent");
        }
    }
    fn receive(&mut self, _: NodeId, Packet(data): Packet, out: &mut Out<'_, Self>) {
        let _refused = self.foca.handle_data(&data, Host(out));
    }
    fn timer(&mut self, event: Self::Timer, out: &mut Out<'_, Self>) {
        let _refused = self.foca.handle_timer(event.0, Host(out));
    }
    fn alive(&self) -> Vec<NodeId> {
        self.foca.iter_members().map(|member| NodeId(member.id().0)).collect()
    }
}

fn main() -> std::process::ExitCode {
    tribunal::main(vec![Box::new(MembershipScenario::<Member>::new("foca"))])
}
