//! The lock server.

use super::*;

/// Stores expiring keys in memory.
#[derive(Debug)]
pub struct LockServer {
    config: Config,
    /// When the server starts answering again after a restart, on the monotonic clock.
    silent_until: Duration,
    /// Each key's token and expiry time, on the wall clock.
    keys: BTreeMap<Object, (Token, Duration)>,
}

impl LockServer {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), silent_until: Duration::ZERO, keys: BTreeMap::new() }
    }

    pub(super) fn view(&self) -> View {
        let key = |(object, (token, expires)): (&Object, &(Token, Duration))| Key {
            object: *object,
            token: *token,
            expires: *expires,
        };
        View::LockServer(self.keys.iter().map(key).collect())
    }

    pub(super) fn on_start(&mut self, cx: &mut Context) {
        // Only a restarted server can have lost keys, so the first start needs no delay.
        if cx.incarnation() > 1 {
            self.silent_until = cx.now() + self.config.silence;
        }
    }

    fn is_silent(&self, cx: &mut Context) -> bool {
        let silent = cx.now() < self.silent_until;
        if silent {
            cx.mark("a restarted lock server stayed silent");
        }
        silent
    }

    pub(super) fn on_set(&mut self, from: NodeId, object: Object, token: Token, cx: &mut Context) {
        if self.is_silent(cx) {
            return;
        }
        let now = cx.wall();
        let free = match self.keys.get(&object) {
            None => true,
            Some((_, expires)) if *expires <= now => {
                cx.mark("a key had run out");
                true
            }
            Some(_) => false,
        };
        if free {
            self.keys.insert(object, (token, now + self.config.ttl));
        }
        cx.send(from, Msg::Answer { token, round: 0, done: free });
    }

    pub(super) fn on_extend(
        &mut self,
        from: NodeId,
        object: Object,
        token: Token,
        round: u32,
        cx: &mut Context,
    ) {
        if self.is_silent(cx) {
            return;
        }
        let now = cx.wall();
        let done = match self.keys.get_mut(&object) {
            Some((value, expires)) if *value == token && now < *expires => {
                *expires = now + self.config.ttl;
                true
            }
            _ => false,
        };
        cx.send(from, Msg::Answer { token, round, done });
    }

    pub(super) fn on_release(&mut self, object: Object, token: Token, cx: &mut Context) {
        match self.keys.get(&object) {
            Some((value, _)) if *value == token => {
                self.keys.remove(&object);
            }
            Some(_) => cx.mark("a Release met another's key"),
            None => {}
        }
    }
}
