//! Socket options, and the values that a socket has for them.

mod table;

pub(crate) use table::Opt;

use crate::errno::{Errno, fail};
use table::TABLE;

/// The default buffer size of UDP and Unix sockets (`net.core.rmem_default` and `wmem_default`). It
/// is also the largest buffer size that a program can request for any socket.
pub(crate) const DEFAULT_BUFFER: usize = 212_992;

/// How the model treats an option.
#[derive(Clone, Copy)]
pub(crate) enum Decision {
    /// An integer that takes effect, with its default.
    Modeled(i32, Rule),
    /// An integer that is only read back, because it cannot change what a program observes.
    Stored(i32, Rule),
    /// A value that `getsockopt` and `setsockopt` handle themselves.
    Custom,
    /// Reading returns these integers, or else fails with `ENOPROTOOPT`. Setting changes nothing,
    /// and fails with this error unless it is 0.
    Fixed(Option<&'static [i32]>, i32),
    /// Any use makes the verdict unknown.
    Unknown,
}

/// The values that an integer option accepts.
#[derive(Clone, Copy)]
pub(crate) enum Rule {
    Any,
    /// Any value, stored as 0 or 1.
    Flag,
    Range(i32, i32),
    /// A value in the range, or -1 for the default.
    RangeOrDefault(i32, i32),
    /// A value from 0 to this maximum. Any other fails with this error.
    Permitted(i32, i32),
    /// Any value, of which the low byte is stored.
    Byte,
}

impl Opt {
    pub(crate) fn find(level: i32, number: i32) -> Option<Self> {
        // IPv6 shares the `MCAST_*` options with IPv4.
        let is_shared = level == libc::IPPROTO_IPV6 && (42..=48).contains(&number);
        let level = if is_shared { libc::IPPROTO_IP } else { level };
        TABLE.iter().find(|row| row.level == level && row.number == number).map(|row| row.option)
    }

    pub(crate) fn name(self) -> &'static str {
        TABLE[self as usize].name
    }

    pub(crate) fn decision(self) -> Decision {
        TABLE[self as usize].decision
    }

    fn default_and_rule(self) -> (i32, Rule) {
        match self.decision() {
            Decision::Modeled(default, rule) | Decision::Stored(default, rule) => (default, rule),
            _ => (0, Rule::Any),
        }
    }
}

/// The options of a socket. An accepted TCP socket starts with those of its listener.
#[derive(Clone, Default)]
pub(crate) struct Options {
    /// The value of each integer option that has been set.
    values: Vec<(Opt, i32)>,
    /// `SO_SNDBUF` and `SO_RCVBUF`, after Linux's doubling.
    pub(crate) send_buffer: Option<usize>,
    pub(crate) receive_buffer: Option<usize>,
    /// `SO_SNDTIMEO` and `SO_RCVTIMEO`, in nanoseconds.
    pub(crate) send_timeout: Option<u64>,
    pub(crate) receive_timeout: Option<u64>,
    /// Whether `SO_LINGER` is on, and its most recent timeout in seconds.
    pub(crate) linger: (bool, i32),
}

impl Options {
    pub(crate) fn get(&self, option: Opt) -> i32 {
        let value = self.values.iter().find(|set| set.0 == option);
        value.map_or_else(|| option.default_and_rule().0, |set| set.1)
    }

    pub(crate) fn is_set(&self, option: Opt) -> bool {
        self.get(option) != 0
    }

    /// Sets an option, if its rule accepts the value.
    pub(crate) fn set(&mut self, option: Opt, value: i32) -> Result<(), Errno> {
        let (default, rule) = option.default_and_rule();
        let within = |min, max, errno| match value {
            value if (min..=max).contains(&value) => Ok(value),
            _ => fail::<_, Errno>(errno),
        };
        let value = match rule {
            Rule::Any => value,
            Rule::Flag => i32::from(value != 0),
            Rule::Byte => value & 0xff,
            Rule::RangeOrDefault(..) if value == -1 => default,
            Rule::Range(min, max) | Rule::RangeOrDefault(min, max) => {
                within(min, max, libc::EINVAL)?
            }
            Rule::Permitted(max, errno) => within(0, max, errno)?,
        };
        self.store(option, value);
        Ok(())
    }

    pub(crate) fn store(&mut self, option: Opt, value: i32) {
        self.reset(option);
        self.values.push((option, value));
    }

    /// Restores an option's default.
    pub(crate) fn reset(&mut self, option: Opt) {
        self.values.retain(|set| set.0 != option);
    }
}
