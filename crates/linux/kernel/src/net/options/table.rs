//! The decision for each socket option, with its reason.
//!
//! An option that is not listed fails with `ENOPROTOOPT`, because Linux 6.1 does not have it.

use super::Decision::{self, Custom, Fixed, Modeled, Stored, Unknown};
use super::Rule::{Any, Byte, Flag, Permitted, Range, RangeOrDefault};
use libc::{EACCES, EINVAL, ENOENT, ENOPROTOOPT, EPERM};
use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_NETLINK, SOL_SOCKET};

/// Fails as on a kernel that does not have the option, or not for this type of socket.
const ABSENT: Decision = Fixed(None, ENOPROTOOPT);
/// Needs a capability to set, and cannot be read.
const DENIED: Decision = Fixed(None, EPERM);
const MODELED_FLAG: Decision = Modeled(0, Flag);
const STORED_FLAG: Decision = Stored(0, Flag);

pub(super) struct Row {
    pub(super) option: Opt,
    pub(super) level: i32,
    pub(super) number: i32,
    pub(super) name: &'static str,
    pub(super) decision: Decision,
}

/// Defines [`Opt`] and [`TABLE`]. The numbers are the same on x86-64 and arm64.
macro_rules! table {
    ($($level:ident { $($number:literal $name:ident $decision:expr, $reason:literal;)* })*) => {
        /// A socket option.
        #[derive(Clone, Copy, PartialEq, Eq)]
        #[expect(non_camel_case_types, reason = "these are Linux's names")]
        pub(crate) enum Opt {
            $($(#[doc = $reason] $name,)*)*
        }

        /// The rows, in the order of the variants of [`Opt`].
        pub(super) static TABLE: &[Row] = &[$($(Row {
            option: Opt::$name,
            level: $level,
            number: $number,
            name: stringify!($name),
            decision: $decision,
        },)*)*];
    };
}

table! {
    SOL_SOCKET {
        1 SO_DEBUG Stored(0, Permitted(0, EACCES)), "Turning it on needs a capability.";
        2 SO_REUSEADDR MODELED_FLAG, "Relaxes the conflicts of `bind`.";
        3 SO_TYPE Custom, "Reports the socket's type.";
        4 SO_ERROR Custom, "Takes the pending error.";
        5 SO_DONTROUTE MODELED_FLAG, "Makes other subnets unreachable.";
        6 SO_BROADCAST MODELED_FLAG, "Permits broadcasts.";
        7 SO_SNDBUF Custom, "Sizes the send buffer.";
        8 SO_RCVBUF Custom, "Sizes the receive buffer.";
        9 SO_KEEPALIVE MODELED_FLAG, "Probes an idle connection.";
        10 SO_OOBINLINE STORED_FLAG, "No urgent data arrives, because sending it is unknown.";
        11 SO_NO_CHECK STORED_FLAG, "Packets are never corrupted.";
        12 SO_PRIORITY Stored(0, Permitted(6, EPERM)), "Interfaces have no queues.";
        13 SO_LINGER Custom, "Makes `close` wait or abort.";
        14 SO_BSDCOMPAT Fixed(Some(&[0]), 0), "Linux ignores it.";
        15 SO_REUSEPORT MODELED_FLAG, "Shares a port and balances its traffic.";
        16 SO_PASSCRED MODELED_FLAG, "Delivers `SCM_CREDENTIALS`.";
        17 SO_PEERCRED Custom, "Reports the peer's process.";
        18 SO_RCVLOWAT Modeled(1, Any), "Delays a stream's reads, and TCP's readiness.";
        19 SO_SNDLOWAT Fixed(Some(&[1]), ENOPROTOOPT), "Linux cannot change it.";
        20 SO_RCVTIMEO Custom, "Limits the wait of a receive.";
        21 SO_SNDTIMEO Custom, "Limits the wait of a send.";
        22 SO_SECURITY_AUTHENTICATION ABSENT, "Linux never implemented it.";
        23 SO_SECURITY_ENCRYPTION_TRANSPORT ABSENT, "Linux never implemented it.";
        24 SO_SECURITY_ENCRYPTION_NETWORK ABSENT, "Linux never implemented it.";
        25 SO_BINDTODEVICE Fixed(Some(&[]), EPERM), "Needed a capability before Linux 5.7.";
        26 SO_ATTACH_FILTER Fixed(Some(&[]), ENOPROTOOPT), "As without socket filters.";
        27 SO_DETACH_FILTER Fixed(None, ENOENT), "No filter is ever attached.";
        28 SO_PEERNAME Custom, "Reports the peer's address.";
        29 SO_TIMESTAMP MODELED_FLAG, "Delivers a UDP datagram's time of arrival.";
        30 SO_ACCEPTCONN Custom, "Reports whether the socket listens.";
        31 SO_PEERSEC ABSENT, "There is no security module.";
        32 SO_SNDBUFFORCE DENIED, "Needs a capability.";
        33 SO_RCVBUFFORCE DENIED, "Needs a capability.";
        34 SO_PASSSEC STORED_FLAG, "There is no security module.";
        35 SO_TIMESTAMPNS MODELED_FLAG, "Delivers a UDP datagram's time of arrival.";
        36 SO_MARK Fixed(Some(&[0]), EPERM), "Needs a capability.";
        37 SO_TIMESTAMPING ABSENT, "New in Linux 2.6.30.";
        38 SO_PROTOCOL Custom, "Reports the socket's protocol.";
        39 SO_DOMAIN Custom, "Reports the socket's family.";
        40 SO_RXQ_OVFL MODELED_FLAG, "Delivers the number of dropped UDP datagrams.";
        41 SO_WIFI_STATUS STORED_FLAG, "No interface is wireless.";
        42 SO_PEEK_OFF ABSENT, "New in Linux 3.4.";
        43 SO_NOFCS STORED_FLAG, "Only packet sockets use it.";
        44 SO_LOCK_FILTER ABSENT, "As without socket filters.";
        45 SO_SELECT_ERR_QUEUE ABSENT, "New in Linux 3.10.";
        46 SO_BUSY_POLL Stored(0, Range(0, i32::MAX)), "There is no device to poll.";
        47 SO_MAX_PACING_RATE ABSENT, "New in Linux 3.13.";
        48 SO_BPF_EXTENSIONS ABSENT, "As without socket filters.";
        49 SO_INCOMING_CPU ABSENT, "New in Linux 3.19.";
        50 SO_ATTACH_BPF ABSENT, "New in Linux 3.19.";
        51 SO_ATTACH_REUSEPORT_CBPF ABSENT, "New in Linux 4.5.";
        52 SO_ATTACH_REUSEPORT_EBPF ABSENT, "New in Linux 4.5.";
        53 SO_CNX_ADVICE Fixed(None, 0), "There is no other route to try.";
        55 SO_MEMINFO ABSENT, "New in Linux 4.12.";
        56 SO_INCOMING_NAPI_ID Fixed(Some(&[0]), ENOPROTOOPT), "There is no network card.";
        57 SO_COOKIE ABSENT, "New in Linux 4.12.";
        59 SO_PEERGROUPS ABSENT, "New in Linux 4.13.";
        60 SO_ZEROCOPY ABSENT, "New in Linux 4.14.";
        61 SO_TXTIME ABSENT, "New in Linux 4.19.";
        62 SO_BINDTOIFINDEX Fixed(Some(&[0]), EPERM), "Needed a capability before Linux 5.7.";
        63 SO_TIMESTAMP_NEW ABSENT, "New in Linux 5.1, for 32-bit programs.";
        64 SO_TIMESTAMPNS_NEW ABSENT, "New in Linux 5.1, for 32-bit programs.";
        65 SO_TIMESTAMPING_NEW ABSENT, "New in Linux 5.1, for 32-bit programs.";
        66 SO_RCVTIMEO_NEW Custom, "The same as `SO_RCVTIMEO` in a 64-bit program.";
        67 SO_SNDTIMEO_NEW Custom, "The same as `SO_SNDTIMEO` in a 64-bit program.";
        68 SO_DETACH_REUSEPORT_BPF ABSENT, "New in Linux 5.3.";
        69 SO_PREFER_BUSY_POLL Stored(0, Permitted(0, EPERM)), "Turning it on needs a capability.";
        70 SO_BUSY_POLL_BUDGET DENIED, "Raising it needs a capability.";
        71 SO_NETNS_COOKIE ABSENT, "New in Linux 5.14.";
        72 SO_BUF_LOCK ABSENT, "New in Linux 5.15.";
        73 SO_RESERVE_MEM ABSENT, "New in Linux 5.16.";
        74 SO_TXREHASH ABSENT, "New in Linux 5.18.";
        75 SO_RCVMARK ABSENT, "New in Linux 5.19.";
        76 SO_PASSPIDFD ABSENT, "New in Linux 6.5.";
        77 SO_PEERPIDFD ABSENT, "New in Linux 6.5.";
    }
    IPPROTO_TCP {
        1 TCP_NODELAY MODELED_FLAG, "Sends corked data. Nothing else is ever held back.";
        2 TCP_MAXSEG Modeled(0, Any), "Bounds the partial segment that a cork holds back.";
        3 TCP_CORK MODELED_FLAG, "Holds back a partial segment for up to 200 ms.";
        4 TCP_KEEPIDLE Modeled(7200, Range(1, 32767)), "Times the first keepalive probe.";
        5 TCP_KEEPINTVL Modeled(75, Range(1, 32767)), "Times the later keepalive probes.";
        6 TCP_KEEPCNT Modeled(9, Range(1, 127)), "Limits the keepalive probes.";
        7 TCP_SYNCNT Modeled(6, Range(1, 127)), "Limits the retries of `connect`.";
        8 TCP_LINGER2 Modeled(60, Any), "Limits `FIN-WAIT-2` after `close`.";
        9 TCP_DEFER_ACCEPT Modeled(0, Any), "Delays `accept` until data arrives.";
        10 TCP_WINDOW_CLAMP Stored(0, Any), "It limits only throughput, which is not modeled.";
        11 TCP_INFO Custom, "Reports the state and the accept queue.";
        12 TCP_QUICKACK Stored(1, Flag), "Acknowledgements are never delayed.";
        13 TCP_CONGESTION Custom, "Stored, because there is no congestion.";
        14 TCP_MD5SIG ABSENT, "As without `CONFIG_TCP_MD5SIG`.";
        16 TCP_THIN_LINEAR_TIMEOUTS ABSENT, "New in Linux 2.6.34.";
        17 TCP_THIN_DUPACK ABSENT, "New in Linux 2.6.34.";
        18 TCP_USER_TIMEOUT Modeled(0, Range(0, i32::MAX)), "Limits retransmission.";
        19 TCP_REPAIR Fixed(Some(&[0]), EPERM), "Needs a capability.";
        20 TCP_REPAIR_QUEUE DENIED, "Needs `TCP_REPAIR`.";
        21 TCP_QUEUE_SEQ DENIED, "Needs `TCP_REPAIR`.";
        22 TCP_REPAIR_OPTIONS Fixed(None, EINVAL), "Needs `TCP_REPAIR`.";
        23 TCP_FASTOPEN Stored(0, Range(0, 4096)), "By default, Linux disables it for servers.";
        24 TCP_TIMESTAMP DENIED, "Needs `TCP_REPAIR`.";
        25 TCP_NOTSENT_LOWAT Modeled(0, Any), "Limits the data that waits to be sent.";
        26 TCP_CC_INFO Fixed(Some(&[]), ENOPROTOOPT), "CUBIC and Reno report nothing.";
        27 TCP_SAVE_SYN ABSENT, "New in Linux 4.2.";
        28 TCP_SAVED_SYN ABSENT, "New in Linux 4.2.";
        29 TCP_REPAIR_WINDOW DENIED, "Needs `TCP_REPAIR`.";
        30 TCP_FASTOPEN_CONNECT Stored(0, Range(0, 1)), "No server hands out a cookie.";
        31 TCP_ULP Fixed(Some(&[]), ENOENT), "As without the `tls` module.";
        32 TCP_MD5SIG_EXT ABSENT, "As without `CONFIG_TCP_MD5SIG`.";
        33 TCP_FASTOPEN_KEY ABSENT, "New in Linux 4.15.";
        34 TCP_FASTOPEN_NO_COOKIE ABSENT, "New in Linux 4.15.";
        35 TCP_ZEROCOPY_RECEIVE ABSENT, "New in Linux 4.18.";
        36 TCP_INQ Modeled(0, Range(0, 1)), "Delivers the number of unread bytes.";
        37 TCP_TX_DELAY ABSENT, "New in Linux 5.3.";
    }
    IPPROTO_UDP {
        1 UDP_CORK MODELED_FLAG, "Joins sends into one datagram.";
        100 UDP_ENCAP ABSENT, "As without IPsec and L2TP.";
        101 UDP_NO_CHECK6_TX ABSENT, "New in Linux 3.16.";
        102 UDP_NO_CHECK6_RX ABSENT, "New in Linux 3.16.";
        103 UDP_SEGMENT Modeled(0, Range(0, 65535)), "Splits a send into datagrams.";
        104 UDP_GRO STORED_FLAG, "Coalescing is optional, and never happens.";
    }
    IPPROTO_IP {
        1 IP_TOS Modeled(0, Byte), "Reaches the receiver of a datagram.";
        2 IP_TTL Modeled(64, RangeOrDefault(1, 255)), "Reaches the receiver of a datagram.";
        3 IP_HDRINCL Fixed(Some(&[0]), ENOPROTOOPT), "Only for raw sockets.";
        4 IP_OPTIONS Custom, "Empty. Setting any header option is unknown.";
        5 IP_ROUTER_ALERT Fixed(Some(&[0]), EINVAL), "Only for raw sockets.";
        6 IP_RECVOPTS STORED_FLAG, "No packet has header options.";
        7 IP_RETOPTS STORED_FLAG, "No packet has header options.";
        8 IP_PKTINFO MODELED_FLAG, "Delivers a datagram's interface and destination.";
        9 IP_PKTOPTIONS Custom, "Empty, unless an option has asked for a control message.";
        10 IP_MTU_DISCOVER Modeled(1, Range(0, 5)), "Can forbid fragmentation.";
        11 IP_RECVERR MODELED_FLAG, "Queues the errors of datagrams.";
        12 IP_RECVTTL MODELED_FLAG, "Delivers a datagram's time to live.";
        13 IP_RECVTOS MODELED_FLAG, "Delivers a datagram's type of service.";
        14 IP_MTU Custom, "Reports the MTU of the route to the peer.";
        15 IP_FREEBIND MODELED_FLAG, "Permits binding to any address.";
        16 IP_IPSEC_POLICY DENIED, "Needs a capability.";
        17 IP_XFRM_POLICY DENIED, "Needs a capability.";
        18 IP_PASSSEC STORED_FLAG, "There is no security module.";
        19 IP_TRANSPARENT Stored(0, Permitted(0, EPERM)), "Turning it on needs a capability.";
        20 IP_RECVORIGDSTADDR MODELED_FLAG, "Delivers a datagram's destination.";
        21 IP_MINTTL ABSENT, "New in Linux 2.6.34.";
        22 IP_NODEFRAG Fixed(Some(&[0]), ENOPROTOOPT), "Only for raw sockets.";
        23 IP_CHECKSUM ABSENT, "New in Linux 4.0.";
        24 IP_BIND_ADDRESS_NO_PORT MODELED_FLAG, "Leaves the choice of a port to `connect`.";
        25 IP_RECVFRAGSIZE ABSENT, "New in Linux 4.10.";
        26 IP_RECVERR_RFC4884 Stored(0, Range(0, 1)), "No ICMP message has extensions.";
        32 IP_MULTICAST_IF Custom, "Picks the interface for multicast.";
        33 IP_MULTICAST_TTL Modeled(1, RangeOrDefault(0, 255)), "With 0, multicast stays local.";
        34 IP_MULTICAST_LOOP Modeled(1, Flag), "Delivers multicast to the sender's machine.";
        35 IP_ADD_MEMBERSHIP Custom, "Joins a multicast group.";
        36 IP_DROP_MEMBERSHIP Custom, "Leaves a multicast group.";
        37 IP_UNBLOCK_SOURCE ABSENT, "As before IGMPv3's source filters.";
        38 IP_BLOCK_SOURCE ABSENT, "As before IGMPv3's source filters.";
        39 IP_ADD_SOURCE_MEMBERSHIP ABSENT, "As before IGMPv3's source filters.";
        40 IP_DROP_SOURCE_MEMBERSHIP ABSENT, "As before IGMPv3's source filters.";
        41 IP_MSFILTER ABSENT, "As before IGMPv3's source filters.";
        42 MCAST_JOIN_GROUP Custom, "Joins a multicast group.";
        43 MCAST_BLOCK_SOURCE ABSENT, "As before IGMPv3's source filters.";
        44 MCAST_UNBLOCK_SOURCE ABSENT, "As before IGMPv3's source filters.";
        45 MCAST_LEAVE_GROUP Custom, "Leaves a multicast group.";
        46 MCAST_JOIN_SOURCE_GROUP ABSENT, "As before IGMPv3's source filters.";
        47 MCAST_LEAVE_SOURCE_GROUP ABSENT, "As before IGMPv3's source filters.";
        48 MCAST_MSFILTER ABSENT, "As before IGMPv3's source filters.";
        49 IP_MULTICAST_ALL Modeled(1, Range(0, 1)), "Delivers other sockets' groups too.";
        50 IP_UNICAST_IF ABSENT, "New in Linux 3.4.";
        51 IP_LOCAL_PORT_RANGE ABSENT, "New in Linux 6.3.";
        52 IP_PROTOCOL ABSENT, "New in Linux 6.4.";
        80 SO_ORIGINAL_DST ABSENT, "As without connection tracking.";
    }
    IPPROTO_IPV6 {
        1 IPV6_ADDRFORM Unknown, "Changes a socket's family, and every Linux has it.";
        2 IPV6_2292PKTINFO MODELED_FLAG, "The obsolete form of `IPV6_RECVPKTINFO`.";
        3 IPV6_2292HOPOPTS STORED_FLAG, "No packet has extension headers.";
        4 IPV6_2292DSTOPTS STORED_FLAG, "No packet has extension headers.";
        5 IPV6_2292RTHDR STORED_FLAG, "No packet has extension headers.";
        6 IPV6_2292PKTOPTIONS Custom, "Empty, unless an option has asked for a control message.";
        7 IPV6_CHECKSUM ABSENT, "Only for raw sockets.";
        8 IPV6_2292HOPLIMIT MODELED_FLAG, "The obsolete form of `IPV6_RECVHOPLIMIT`.";
        9 IPV6_NEXTHOP ABSENT, "Linux never implemented it.";
        10 IPV6_AUTHHDR ABSENT, "Linux never implemented it.";
        11 IPV6_FLOWINFO Unknown, "Delivers flow labels, which are not modeled.";
        16 IPV6_UNICAST_HOPS Modeled(64, RangeOrDefault(0, 255)), "Reaches the receiver.";
        17 IPV6_MULTICAST_IF Stored(0, Permitted(2, libc::ENODEV)), "IPv6 never leaves a machine.";
        18 IPV6_MULTICAST_HOPS Modeled(1, RangeOrDefault(0, 255)), "Reaches the receiver.";
        19 IPV6_MULTICAST_LOOP Modeled(1, Range(0, 1)), "Delivers multicast to the machine.";
        20 IPV6_ADD_MEMBERSHIP Custom, "Joins a multicast group.";
        21 IPV6_DROP_MEMBERSHIP Custom, "Leaves a multicast group.";
        22 IPV6_ROUTER_ALERT Fixed(Some(&[0]), ENOPROTOOPT), "Only for raw sockets.";
        23 IPV6_MTU_DISCOVER Modeled(1, Range(0, 5)), "Can forbid fragmentation.";
        24 IPV6_MTU Custom, "Reports the MTU of the route to the peer. Lowering it is unknown.";
        25 IPV6_RECVERR MODELED_FLAG, "Queues the errors of datagrams.";
        26 IPV6_V6ONLY MODELED_FLAG, "Excludes IPv4-mapped addresses.";
        27 IPV6_JOIN_ANYCAST DENIED, "Needs a capability.";
        28 IPV6_LEAVE_ANYCAST Fixed(None, ENOENT), "No socket has joined.";
        29 IPV6_MULTICAST_ALL Modeled(1, Flag), "Delivers other sockets' groups too.";
        30 IPV6_ROUTER_ALERT_ISOLATE STORED_FLAG, "Only raw sockets get router alerts.";
        31 IPV6_RECVERR_RFC4884 Stored(0, Range(0, 1)), "No ICMP message has extensions.";
        32 IPV6_FLOWLABEL_MGR Unknown, "Leases flow labels, which are not modeled.";
        33 IPV6_FLOWINFO_SEND Unknown, "Sends flow labels, which are not modeled.";
        34 IPV6_IPSEC_POLICY DENIED, "Needs a capability.";
        35 IPV6_XFRM_POLICY DENIED, "Needs a capability.";
        36 IPV6_HDRINCL ABSENT, "Only for raw sockets.";
        49 IPV6_RECVPKTINFO MODELED_FLAG, "Delivers a datagram's interface and destination.";
        50 IPV6_PKTINFO ABSENT, "New as an option in Linux 2.6.29. The control message works.";
        51 IPV6_RECVHOPLIMIT MODELED_FLAG, "Delivers a datagram's hop limit.";
        52 IPV6_HOPLIMIT ABSENT, "Only a control message.";
        53 IPV6_RECVHOPOPTS STORED_FLAG, "No packet has extension headers.";
        54 IPV6_HOPOPTS Fixed(Some(&[]), EPERM), "Needs a capability.";
        55 IPV6_RTHDRDSTOPTS Fixed(Some(&[]), EPERM), "Needs a capability.";
        56 IPV6_RECVRTHDR STORED_FLAG, "No packet has extension headers.";
        57 IPV6_RTHDR Fixed(Some(&[]), EPERM), "Needs a capability in recent kernels.";
        58 IPV6_RECVDSTOPTS STORED_FLAG, "No packet has extension headers.";
        59 IPV6_DSTOPTS Fixed(Some(&[]), EPERM), "Needs a capability.";
        60 IPV6_RECVPATHMTU ABSENT, "New in Linux 2.6.35.";
        61 IPV6_PATHMTU ABSENT, "New in Linux 2.6.35.";
        62 IPV6_DONTFRAG MODELED_FLAG, "Forbids fragmentation.";
        63 IPV6_USE_MIN_MTU ABSENT, "Linux never implemented it.";
        66 IPV6_RECVTCLASS MODELED_FLAG, "Delivers a datagram's traffic class.";
        67 IPV6_TCLASS Modeled(0, RangeOrDefault(0, 255)), "Reaches the receiver of a datagram.";
        70 IPV6_AUTOFLOWLABEL Stored(1, Flag), "No program can see a flow label.";
        72 IPV6_ADDR_PREFERENCES ABSENT, "New in Linux 2.6.26.";
        73 IPV6_MINHOPCOUNT ABSENT, "New in Linux 2.6.35.";
        74 IPV6_RECVORIGDSTADDR MODELED_FLAG, "Delivers a datagram's destination.";
        75 IPV6_TRANSPARENT Stored(0, Permitted(0, EPERM)), "Turning it on needs a capability.";
        76 IPV6_UNICAST_IF ABSENT, "New in Linux 3.4.";
        77 IPV6_RECVFRAGSIZE ABSENT, "New in Linux 4.10.";
        78 IPV6_FREEBIND MODELED_FLAG, "The same as `IP_FREEBIND`.";
    }
    SOL_NETLINK {
        1 NETLINK_ADD_MEMBERSHIP Custom, "Subscribes to changes, which never happen.";
        2 NETLINK_DROP_MEMBERSHIP Custom, "Ends a subscription.";
        3 NETLINK_PKTINFO MODELED_FLAG, "Delivers a message's group, which is always 0.";
        4 NETLINK_BROADCAST_ERROR STORED_FLAG, "Broadcasting needs a capability.";
        5 NETLINK_NO_ENOBUFS STORED_FLAG, "No message is dropped.";
        8 NETLINK_LISTEN_ALL_NSID Fixed(Some(&[0]), EPERM), "Needs a capability.";
        9 NETLINK_LIST_MEMBERSHIPS ABSENT, "New in Linux 4.2.";
        10 NETLINK_CAP_ACK ABSENT, "New in Linux 4.3.";
        11 NETLINK_EXT_ACK ABSENT, "New in Linux 4.12.";
        12 NETLINK_GET_STRICT_CHK ABSENT, "New in Linux 4.20.";
    }
}
