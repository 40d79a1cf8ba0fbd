//! `epoll`: tracks interest in the events of sockets.

use crate::net::Kind;
use crate::stream::{ERR, HUP};
use crate::threads::{Kernel, Wait};
use libc::c_int;
use std::collections::BTreeMap;

const EDGE: u32 = libc::EPOLLET as u32;
const ONCE: u32 = libc::EPOLLONESHOT as u32;

/// The sockets that are watched, by their descriptors.
#[derive(Default)]
pub(crate) struct Poll {
    interests: BTreeMap<c_int, Interest>,
}

struct Interest {
    socket: usize,
    events: u32,
    data: u64,
    /// Something has changed since it was last told.
    news: bool,
}

/// Whether a descriptor that no simulation has made can be watched. tokio watches one for signals,
/// which it may have made before: nothing ever comes there. Of files a system says no.
fn of_another_world(fd: c_int) -> Result<(), c_int> {
    match std::fs::metadata(format!("/proc/self/fd/{fd}")) {
        Ok(there) if there.is_file() || there.is_dir() => Err(libc::EPERM),
        Ok(_) => Ok(()),
        Err(_) => Err(libc::EBADF),
    }
}

impl Kernel {
    fn poll(&mut self, poll: usize) -> Result<&mut Poll, c_int> {
        match self.kind(poll) {
            Kind::Poll(poll) => Ok(poll),
            _ => Err(libc::EINVAL),
        }
    }

    /// `epoll_ctl`
    pub(crate) fn watch(
        &mut self,
        poll: usize,
        how: c_int,
        fd: c_int,
        event: Option<libc::epoll_event>,
    ) -> Result<(), c_int> {
        let Some(&socket) = self.net.fds.get(&fd) else { return of_another_world(fd) };
        let interests = &mut self.poll(poll)?.interests;
        match (how, event) {
            (libc::EPOLL_CTL_DEL, _) => {
                return interests.remove(&fd).map(drop).ok_or(libc::ENOENT);
            }
            (libc::EPOLL_CTL_ADD, _) if interests.get(&fd).is_some_and(|i| i.socket == socket) => {
                return Err(libc::EEXIST);
            }
            (libc::EPOLL_CTL_MOD, _) if !interests.contains_key(&fd) => return Err(libc::ENOENT),
            (_, Some(libc::epoll_event { events, u64: data })) => {
                interests.insert(fd, Interest { socket, events, data, news: true });
            }
            (_, None) => return Err(libc::EFAULT),
        }
        self.wake(Wait::Socket(poll), usize::MAX);
        Ok(())
    }

    /// Something is different at a socket.
    pub(crate) fn tell_polls(&mut self, socket: usize) {
        let mut told = Vec::new();
        for (poll, there) in self.net.sockets.iter_mut().enumerate() {
            let Kind::Poll(watched) = &mut there.kind else { continue };
            for interest in watched.interests.values_mut().filter(|i| i.socket == socket) {
                interest.news = true;
                told.push(poll);
            }
        }
        for poll in told {
            self.wake(Wait::Socket(poll), usize::MAX);
        }
    }

    /// `epoll_wait`, for what is there now.
    pub(crate) fn polled(
        &mut self,
        poll: usize,
        most: usize,
    ) -> Result<Vec<libc::epoll_event>, c_int> {
        let mut interests = std::mem::take(&mut self.poll(poll)?.interests);
        // A socket that nobody has any more is watched by nobody.
        interests.retain(|_, interest| self.net.sockets[interest.socket].fds > 0);
        let mut found = Vec::new();
        for interest in interests.values_mut().filter(|i| i.news || i.events & EDGE == 0) {
            let ready = self.ready(interest.socket) & (interest.events | ERR | HUP);
            if ready == 0 || interest.events & !(EDGE | ONCE) == 0 {
                continue;
            }
            if found.len() == most {
                break;
            }
            interest.news = false;
            if interest.events & ONCE > 0 {
                interest.events = 0;
            }
            found.push(libc::epoll_event { events: ready, u64: interest.data });
        }
        self.poll(poll)?.interests = interests;
        Ok(found)
    }
}
