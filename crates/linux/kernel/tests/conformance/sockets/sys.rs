//! Safe wrappers for the calls under test. They return raw error numbers.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::ptr::null_mut;

pub type Result<T> = std::result::Result<T, i32>;
/// The level, type and data of a control message.
pub type Control = (i32, i32, Vec<u8>);

/// Makes a system call through the C library. Pointers must be cast to `usize`, and be valid for
/// what the call does with them.
macro_rules! call {
    ($number:ident $(, $argument:expr)*) => {{
        let mut arguments = [0_usize; 6];
        let given = [$($argument as usize),*];
        arguments[..given.len()].copy_from_slice(&given);
        let [a, b, c, d, e, f] = arguments;
        // SAFETY: each use in this file passes pointers to live buffers, with their true lengths.
        match unsafe { libc::syscall(libc::$number, a, b, c, d, e, f) } {
            -1 => Err(std::io::Error::last_os_error().raw_os_error().unwrap()),
            value => Ok(value as usize),
        }
    }};
}

/// The bytes of a socket address.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Name(pub Vec<u8>);

impl Name {
    pub fn inet(ip: &str, port: u16) -> Self {
        let (v4, v6) =
            ((libc::AF_INET as u16).to_ne_bytes(), (libc::AF_INET6 as u16).to_ne_bytes());
        Self(match ip.parse().unwrap() {
            IpAddr::V4(ip) => [&v4[..], &port.to_be_bytes(), &ip.octets(), &[0; 8]].concat(),
            IpAddr::V6(ip) => {
                [&v6[..], &port.to_be_bytes(), &[0; 4], &ip.octets(), &[0; 4]].concat()
            }
        })
    }

    /// Returns a Unix socket address. An empty path requests a new abstract name.
    pub fn unix(path: &Path) -> Self {
        Self([&(libc::AF_UNIX as u16).to_ne_bytes(), path.as_os_str().as_bytes()].concat())
    }

    pub fn unspecified() -> Self {
        Self(vec![0; 16])
    }

    pub fn port(&self) -> u16 {
        self.address().map_or(0, |address| address.port())
    }

    fn address(&self) -> Option<SocketAddr> {
        let ip = match i32::from(u16::from_ne_bytes(*self.0.first_chunk()?)) {
            libc::AF_INET => IpAddr::from(*self.0[4..].first_chunk::<4>()?),
            libc::AF_INET6 => IpAddr::from(*self.0[8..].first_chunk::<16>()?),
            _ => return None,
        };
        Some((ip, u16::from_be_bytes([self.0[2], self.0[3]])).into())
    }
}

/// Leaves out what the kernel or the test run chooses: ports, abstract names and directories.
impl std::fmt::Debug for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.address(), self.0.rsplit(|byte| *byte == b'/').next()) {
            (Some(at), _) => write!(f, "{}:{}", at.ip(), if at.port() == 0 { "0" } else { "*" }),
            (_, Some(file)) if file.len() < self.0.len() => write!(f, "{}", file.escape_ascii()),
            _ => write!(f, "{} bytes", self.0.len()),
        }
    }
}

#[derive(Debug)]
pub struct Message {
    pub len: usize,
    pub bytes: Vec<u8>,
    #[expect(dead_code, reason = "it is compared through `Debug`")]
    pub flags: i32,
    pub from: Name,
    pub control: Vec<Control>,
}

pub struct Fd(OwnedFd);

impl std::fmt::Debug for Fd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Fd")
    }
}

/// Takes ownership of a descriptor that the kernel has just opened.
pub fn own(fd: usize) -> Fd {
    // SAFETY: the descriptor is new, so nothing else owns it.
    Fd(unsafe { OwnedFd::from_raw_fd(fd as i32) })
}

pub fn socket(family: i32, kind: i32) -> Result<Fd> {
    socket_with(family, kind, 0)
}

pub fn socket_with(family: i32, kind: i32, protocol: i32) -> Result<Fd> {
    call!(SYS_socket, family, kind, protocol).map(own)
}

/// Returns a socket that is bound to a loopback address, on a port that the kernel picks.
pub fn bound(ip: &str, kind: i32) -> Fd {
    let fd = socket(if ip.contains(':') { libc::AF_INET6 } else { libc::AF_INET }, kind).unwrap();
    fd.bind(&Name::inet(ip, 0)).unwrap();
    fd
}

pub fn socketpair(kind: i32) -> [Fd; 2] {
    let mut fds = [0_i32; 2];
    call!(SYS_socketpair, libc::AF_UNIX, kind, 0, fds.as_mut_ptr()).unwrap();
    fds.map(|fd| own(fd as usize))
}

pub fn pipe(flags: i32) -> [Fd; 2] {
    let mut fds = [0_i32; 2];
    call!(SYS_pipe2, fds.as_mut_ptr(), flags).unwrap();
    fds.map(|fd| own(fd as usize))
}

pub fn eventfd(count: u32, flags: i32) -> Result<Fd> {
    call!(SYS_eventfd2, count, flags).map(own)
}

pub fn timerfd(clock: i32, flags: i32) -> Result<Fd> {
    call!(SYS_timerfd_create, clock, flags).map(own)
}

pub fn epoll() -> Fd {
    call!(SYS_epoll_create1, 0).map(own).unwrap()
}

fn timespec(millis: u64) -> libc::timespec {
    libc::timespec { tv_sec: (millis / 1000) as i64, tv_nsec: (millis % 1000) as i64 * 1_000_000 }
}

/// Calls `pselect6`. Returns its count, and the indices in `fds` of the readable descriptors and of
/// the writable ones.
pub fn select(fds: &[&Fd], millis: u64) -> Result<(usize, [Vec<usize>; 2])> {
    let count = fds.iter().map(|fd| fd.raw() as usize + 1).max().unwrap_or(0);
    let mut read = vec![0_u64; count.div_ceil(64)];
    fds.iter().for_each(|fd| read[fd.raw() as usize / 64] |= 1 << (fd.raw() % 64));
    let (mut write, mut timeout) = (read.clone(), timespec(millis));
    let (r, w) = (read.as_mut_ptr(), write.as_mut_ptr());
    let ready = call!(SYS_pselect6, count, r, w, 0, &raw mut timeout)?;
    let has = |set: &[u64], fd: &Fd| set[fd.raw() as usize / 64] >> (fd.raw() % 64) & 1 != 0;
    Ok((ready, [read, write].map(|set| (0..fds.len()).filter(|i| has(&set, fds[*i])).collect())))
}

fn iovec(bytes: &mut [u8]) -> libc::iovec {
    libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() }
}

fn header(name: &mut [u8], vector: &mut [libc::iovec], control: &mut [u8]) -> libc::msghdr {
    let pointer = |b: &mut [u8]| if b.is_empty() { null_mut() } else { b.as_mut_ptr().cast() };
    libc::msghdr {
        msg_name: pointer(name),
        msg_namelen: name.len() as u32,
        msg_iov: vector.as_mut_ptr(),
        msg_iovlen: vector.len(),
        msg_control: pointer(control),
        msg_controllen: control.len(),
        msg_flags: 0,
    }
}

impl From<std::fs::File> for Fd {
    fn from(file: std::fs::File) -> Self {
        Self(file.into())
    }
}

impl Fd {
    pub fn raw(&self) -> i32 {
        self.0.as_raw_fd()
    }

    pub fn read(&self, len: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        let count = call!(SYS_read, self.raw(), bytes.as_mut_ptr(), len)?;
        bytes.truncate(count);
        Ok(bytes)
    }

    pub fn write(&self, bytes: &[u8]) -> Result<usize> {
        call!(SYS_write, self.raw(), bytes.as_ptr(), bytes.len())
    }

    /// Calls `fcntl` with a command that takes an integer or nothing.
    pub fn fcntl(&self, command: i32, argument: i32) -> Result<usize> {
        call!(SYS_fcntl, self.raw(), command, argument)
    }

    /// Makes `target` refer to this file.
    pub fn dup_onto(&self, target: &Self, flags: i32) -> Result<()> {
        call!(SYS_dup3, self.raw(), target.raw(), flags).map(drop)
    }

    pub fn close_range(&self, flags: u32) -> Result<usize> {
        call!(SYS_close_range, self.raw(), self.raw(), flags)
    }

    /// Calls `ioctl` with a request that takes a pointer to an integer, or nothing.
    pub fn ioctl(&self, request: u64, mut value: i32) -> Result<i32> {
        call!(SYS_ioctl, self.raw(), request, &raw mut value).map(|_| value)
    }

    /// Calls `SIOCGARP`, and returns the hardware address.
    pub fn neighbor(&self, name: &Name, device: &str) -> Result<Vec<u8>> {
        let mut request = [&name.0[..16], &[0; 36], device.as_bytes(), &[0; 16]].concat();
        call!(SYS_ioctl, self.raw(), libc::SIOCGARP, request.as_mut_ptr())?;
        Ok(request[18..24].to_vec())
    }

    pub fn bind(&self, name: &Name) -> Result<usize> {
        call!(SYS_bind, self.raw(), name.0.as_ptr(), name.0.len())
    }

    pub fn connect(&self, name: &Name) -> Result<usize> {
        call!(SYS_connect, self.raw(), name.0.as_ptr(), name.0.len())
    }

    pub fn listen(&self, backlog: i32) -> Result<usize> {
        call!(SYS_listen, self.raw(), backlog)
    }

    pub fn shutdown(&self, how: i32) -> Result<usize> {
        call!(SYS_shutdown, self.raw(), how)
    }

    pub fn accept(&self, flags: i32) -> Result<(Self, Name)> {
        let (mut name, mut len) = ([0_u8; 128], 128_u32);
        let fd = call!(SYS_accept4, self.raw(), name.as_mut_ptr(), &raw mut len, flags)?;
        Ok((own(fd), Name(name[..len as usize].to_vec())))
    }

    pub fn local(&self) -> Result<Name> {
        let (mut name, mut len) = ([0_u8; 128], 128_u32);
        call!(SYS_getsockname, self.raw(), name.as_mut_ptr(), &raw mut len)?;
        Ok(Name(name[..len as usize].to_vec()))
    }

    pub fn name(&self) -> Name {
        self.local().unwrap()
    }

    pub fn peer(&self) -> Result<Name> {
        let (mut name, mut len) = ([0_u8; 128], 128_u32);
        call!(SYS_getpeername, self.raw(), name.as_mut_ptr(), &raw mut len)?;
        Ok(Name(name[..len as usize].to_vec()))
    }

    pub fn get_words(&self, level: i32, name: i32) -> Result<Vec<i32>> {
        let (mut value, mut len) = ([0_i32; 4], 16_u32);
        call!(SYS_getsockopt, self.raw(), level, name, value.as_mut_ptr(), &raw mut len)?;
        Ok(value[..len as usize / 4].to_vec())
    }

    pub fn get(&self, level: i32, name: i32) -> Result<i32> {
        self.get_words(level, name).map(|words| words[0])
    }

    pub fn set(&self, level: i32, name: i32, words: &[i32]) -> Result<usize> {
        call!(SYS_setsockopt, self.raw(), level, name, words.as_ptr(), size_of_val(words))
    }

    pub fn error(&self) -> Result<i32> {
        self.get(libc::SOL_SOCKET, libc::SO_ERROR)
    }

    pub fn send(&self, bytes: &[u8], to: Option<&Name>, control: &[Control]) -> Result<usize> {
        self.send_with(bytes, to, control, 0)
    }

    /// Sends from two buffers.
    pub fn send_with(
        &self,
        bytes: &[u8],
        to: Option<&Name>,
        control: &[Control],
        flags: i32,
    ) -> Result<usize> {
        let (mut bytes, mut name) = (bytes.to_vec(), to.cloned().unwrap_or_default());
        let mut encoded = Vec::new();
        for (level, kind, data) in control {
            encoded.extend((16 + data.len()).to_ne_bytes());
            encoded.extend([&level.to_ne_bytes()[..], &kind.to_ne_bytes(), data].concat());
            encoded.resize(encoded.len().next_multiple_of(8), 0);
        }
        let middle = bytes.len() / 2;
        let (front, back) = bytes.split_at_mut(middle);
        let mut vector = [iovec(front), iovec(back)];
        let header = header(&mut name.0, &mut vector, &mut encoded);
        call!(SYS_sendmsg, self.raw(), &raw const header, flags | libc::MSG_NOSIGNAL)
    }

    pub fn recv(&self, len: usize, flags: i32) -> Result<Message> {
        self.recv_control(len, flags, 256)
    }

    /// Receives into two buffers, with `room` bytes for control messages.
    pub fn recv_control(&self, len: usize, flags: i32, room: usize) -> Result<Message> {
        let (mut bytes, mut name, mut encoded) = (vec![0; len], [0; 128], vec![0; room]);
        let (front, back) = bytes.split_at_mut(len / 2);
        let mut vector = [iovec(front), iovec(back)];
        let mut header = header(&mut name, &mut vector, &mut encoded);
        let len = call!(SYS_recvmsg, self.raw(), &raw mut header, flags)?;
        bytes.truncate(len);
        let (mut rest, mut control) = (&encoded[..header.msg_controllen], Vec::new());
        while rest.len() >= 16 {
            let word = |at: usize| i32::from_ne_bytes(*rest[at..].first_chunk().unwrap());
            let end = usize::from_ne_bytes(*rest.first_chunk().unwrap());
            control.push((word(8), word(12), rest[16..end].to_vec()));
            rest = &rest[end.next_multiple_of(8).min(rest.len())..];
        }
        let from = Name(name[..header.msg_namelen as usize].to_vec());
        Ok(Message { len, bytes, flags: header.msg_flags, from, control })
    }

    /// Calls `sendmmsg` or `recvmmsg` with one message for each buffer, and returns their lengths.
    pub fn batch(&self, sends: bool, buffers: &mut [Vec<u8>], flags: i32) -> Result<Vec<u32>> {
        let mut vectors: Vec<_> = buffers.iter_mut().map(|buffer| [iovec(buffer)]).collect();
        let mut headers: Vec<_> = (vectors.iter_mut())
            .map(|vector| libc::mmsghdr { msg_hdr: header(&mut [], vector, &mut []), msg_len: 0 })
            .collect();
        let count = match sends {
            true => call!(SYS_sendmmsg, self.raw(), headers.as_mut_ptr(), headers.len(), flags)?,
            false => call!(SYS_recvmmsg, self.raw(), headers.as_mut_ptr(), headers.len(), flags)?,
        };
        Ok(headers[..count].iter().map(|header| header.msg_len).collect())
    }

    /// Waits for one of `events`, and returns those that are ready.
    pub fn wait(&self, events: i16, millis: u64) -> i16 {
        let mut entry = libc::pollfd { fd: self.raw(), events, revents: 0 };
        let mut timeout = timespec(millis);
        call!(SYS_ppoll, &raw mut entry, 1, &raw mut timeout).unwrap();
        entry.revents
    }

    /// Returns all events that are ready now.
    pub fn poll(&self) -> i16 {
        self.wait(0x23ff, 0)
    }

    pub fn control(&self, operation: i32, target: &Self, events: i32, data: u64) -> Result<usize> {
        let event = libc::epoll_event { events: events as u32, u64: data };
        call!(SYS_epoll_ctl, self.raw(), operation, target.raw(), &raw const event)
    }

    /// Returns the data and the events of each registration that is reported.
    pub fn events(&self, limit: usize, millis: i32) -> Result<Vec<(u64, u32)>> {
        let mut events = vec![libc::epoll_event { events: 0, u64: 0 }; limit];
        let count = call!(SYS_epoll_pwait, self.raw(), events.as_mut_ptr(), limit, millis)?;
        Ok(events[..count].iter().map(|event| (event.u64, event.events)).collect())
    }

    /// Sets a timer in milliseconds, and returns the whole seconds of its old value and interval.
    pub fn set_timer(&self, flags: i32, value: u64, interval: u64) -> Result<(i64, i64)> {
        let new = libc::itimerspec { it_interval: timespec(interval), it_value: timespec(value) };
        let mut old = new;
        call!(SYS_timerfd_settime, self.raw(), flags, &raw const new, &raw mut old)?;
        Ok((old.it_value.tv_sec, old.it_interval.tv_sec))
    }
}
