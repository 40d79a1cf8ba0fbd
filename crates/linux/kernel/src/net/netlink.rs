//! Routing netlink sockets. They hold the kernel's replies, which `syscall::sockets` composes.
//!
//! Interfaces never change, so a subscription never gets a message.

use super::Net;
use super::socket::{Address, Common, Read, Received};
use crate::errno::{Errno, fail};
use crate::readiness::{Events, READABLE, WRBAND, WRITABLE, when};
use crate::state::Kernel;
use std::collections::VecDeque;

/// The address of the kernel, which is the only peer that needs no capability.
pub(super) const KERNEL: Address = Address::Netlink { port: 0, groups: 0 };

pub(super) struct Netlink {
    pub(super) common: Common,
    /// Its port id, or 0 if it is not bound.
    pub(super) port: u32,
    /// The first 32 groups, with a bit set for each subscription.
    pub(super) groups: u32,
    queue: VecDeque<Vec<u8>>,
}

impl Netlink {
    pub(super) fn new(common: Common) -> Self {
        Self { common, port: 0, groups: 0, queue: VecDeque::new() }
    }

    pub(super) fn readiness(&self) -> Events {
        when(!self.queue.is_empty(), READABLE) | WRITABLE | WRBAND
    }

    pub(super) fn receive(&mut self, read: Read) -> Result<Received, Errno> {
        let next = if read.peek { self.queue.front().cloned() } else { self.queue.pop_front() };
        let bytes = next.ok_or(Errno(libc::EAGAIN))?;
        Ok(Received { bytes, from: Some(KERNEL), ..Received::default() })
    }
}

impl Net {
    /// Returns a socket's port id. An unbound socket gets its process's id, or else a negative one.
    pub(crate) fn netlink_port(&mut self, id: usize) -> u32 {
        let Netlink { common, port, .. } = &mut self.netlink[id];
        if *port == 0 {
            let mut ports = [common.pid].into_iter().chain((i32::MIN..-4096).rev());
            let free = ports.find(|port| self.netlink_ports.insert((common.machine, *port as u32)));
            *port = free.unwrap_or(0) as u32;
        }
        *port
    }

    pub(super) fn netlink_bind(&mut self, id: usize, port: u32, groups: u32) -> Result<(), Errno> {
        let socket = &mut self.netlink[id];
        if socket.port != 0 && socket.port != port {
            return fail(libc::EINVAL);
        }
        if socket.port != port && !self.netlink_ports.insert((socket.common.machine, port)) {
            return fail(libc::EADDRINUSE);
        }
        (socket.port, socket.groups) = (port, groups);
        self.netlink_port(id);
        Ok(())
    }

    /// Starts or ends a subscription. Groups are numbered from 1.
    pub(crate) fn subscribe(&mut self, id: usize, group: u32, joins: bool) -> Result<(), Errno> {
        /// `RTNLGRP_MAX` in Linux 6.1.
        const LAST_GROUP: u32 = 36;
        if !(1..=LAST_GROUP).contains(&group) {
            return fail(libc::EINVAL);
        }
        let (groups, bit) = (&mut self.netlink[id].groups, 1_u32.unbounded_shl(group - 1));
        *groups = if joins { *groups | bit } else { *groups & !bit };
        Ok(())
    }

    pub(super) fn netlink_close(&mut self, id: usize) {
        let socket = &mut self.netlink[id];
        self.netlink_ports.remove(&(socket.common.machine, socket.port));
        socket.queue = VecDeque::new();
    }
}

impl Kernel {
    /// Queues a datagram from the kernel.
    pub(crate) fn netlink_reply(&mut self, id: usize, bytes: Vec<u8>) {
        self.net.netlink[id].queue.push_back(bytes);
        self.notify(self.net.netlink[id].common.file, READABLE);
    }
}
