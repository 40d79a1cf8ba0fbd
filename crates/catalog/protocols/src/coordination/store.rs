//! The store: the resource that the locks protect.

use super::{Access, Context, INITIAL, Msg, Record, Write, Zxid};
use node::{NodeId, RequestId};
use std::collections::BTreeMap;

/// Stores the items, and the highest fencing token seen for each.
#[derive(Debug, Default)]
pub struct Store {
    items: BTreeMap<u8, Item>,
    /// Each client's last write: the request's call number, and the previous value that was
    /// returned for it.
    last: BTreeMap<NodeId, (u32, u32)>,
}

#[derive(Clone, Copy, Debug)]
struct Item {
    fence: Zxid,
    value: u32,
}

impl Default for Item {
    fn default() -> Self {
        Self { fence: 0, value: INITIAL }
    }
}

impl Store {
    pub(super) fn on_start(&mut self, log: &[Access]) {
        log.iter().for_each(|access| self.apply(access));
    }

    fn apply(&mut self, access: &Access) {
        let item = self.items.entry(access.item).or_default();
        item.fence = access.fence;
        if let Some(Write { request, before, value }) = access.write {
            item.value = value;
            self.last.insert(request.client, (request.call, before));
        }
    }

    /// Handles a read or write. Rejects a stale fencing token, and otherwise records the token.
    pub(super) fn on_access(
        &mut self,
        worker: NodeId,
        request: RequestId,
        access: Access,
        cx: &mut Context,
    ) {
        let Access { item, fence, write } = access;
        let known = self.items.get(&item).copied().unwrap_or_default();
        if fence < known.fence {
            return cx.send(worker, Msg::Stale { fence });
        }
        // Do not repeat a client's last write. Nobody waits for earlier ones.
        if let Some((call, before)) = self.last.get(&request.client).copied()
            && call >= request.call
        {
            let before = (call == request.call).then_some(before);
            return cx.send(worker, Msg::Written { fence, before });
        }
        if fence > known.fence || write.is_some() {
            self.apply(&access);
            cx.force(Record::Accessed(access));
        }
        cx.send(
            worker,
            match write {
                Some(Write { before, .. }) => Msg::Written { fence, before: Some(before) },
                None => Msg::Holds { fence, value: known.value },
            },
        );
    }
}
