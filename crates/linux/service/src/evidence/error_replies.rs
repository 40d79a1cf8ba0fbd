//! Reports whether the fault `error_reply`, which works only on plain HTTP/1, suits a test.
//!
//! That fault forges an answer such as 503 to a request. It cannot do so inside TLS or another
//! protocol. So if a test lists the fault but has no plain HTTP/1 connection, its verdict is
//! unknown. A test that has the fault only by default is not expected to use HTTP, but its
//! pass names each dependency that was out of reach.

use super::rules::{Reason, Searched};
use super::{Fact, Totals};
use crate::kinds::is_dependency;
use serde::{Deserialize, Serialize};
use world::parts::{DEPENDENCY_ERRORS, lists_error_reply};
use world::{FaultKind, Faults};

/// The connections from one group of machines to another that use one protocol.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct HttpLink {
    /// The group that has connected, or `None` for the clients.
    pub(crate) caller: Option<String>,
    /// The group that has accepted the connections, or `None` for the clients.
    pub(crate) server: Option<String>,
    /// The name of a protocol in which no error can be forged, or `None` for HTTP/1.
    pub(crate) obstacle: Option<String>,
}

impl HttpLink {
    fn is_to_dependency(&self) -> bool {
        let ends = self.caller.as_ref().zip(self.server.as_ref());
        ends.is_some_and(|(caller, server)| is_dependency(caller, server))
    }

    fn ends(&self) -> String {
        let [caller, server] =
            [&self.caller, &self.server].map(|group| group.as_deref().unwrap_or("the clients"));
        format!("from {caller} to {server}")
    }
}

fn http_links(totals: &Totals) -> impl Iterator<Item = &HttpLink> {
    totals.facts.keys().filter_map(|fact| match fact {
        Fact::Http(link) => Some(link),
        _ => None,
    })
}

/// Returns a test's kinds of faults, without a default `error_reply` that has no call to answer.
/// The test has not asked for that fault, so its report does not miss it.
pub(crate) fn applicable_kinds(kinds: Faults, totals: &Totals) -> Faults {
    let is_answerable = |link: &HttpLink| link.is_to_dependency() && link.obstacle.is_none();
    if lists_error_reply(kinds) || http_links(totals).any(is_answerable) {
        kinds
    } else {
        kinds.without(DEPENDENCY_ERRORS)
    }
}

impl Searched<'_> {
    /// Returns a reason for an unknown verdict if the test lists `error_reply`, and no connection
    /// speaks plain HTTP/1.
    pub(super) fn nothing_to_answer(&self) -> Option<Reason> {
        let kind = FaultKind::ErrorReply;
        let has_http1 = http_links(self.totals).any(|link| link.obstacle.is_none());
        let has_ended_cases = self.report.cases > self.report.unknown;
        if !lists_error_reply(self.kinds)
            || has_http1
            || !has_ended_cases
            || self.allows(kind.name())
        {
            return None;
        }

        Some(Reason::from(format!(
            "{kind} has tested nothing, because no connection between two machines speaks plain \
             HTTP/1: use an http:// endpoint, or leave {kind} out of `faults`"
        )))
    }

    /// Names the connections that should get errors with the test's `faults`, but cannot.
    pub(crate) fn unanswerable_links(&self, faults: Faults) -> Vec<String> {
        let has_default = !faults.only(DEPENDENCY_ERRORS).is_empty();
        let is_wanted =
            |link: &&HttpLink| lists_error_reply(faults) || has_default && link.is_to_dependency();

        let describe = |link: &HttpLink| {
            let obstacle = link.obstacle.as_ref()?;
            let ends = link.ends();
            Some(format!("connections {ends} get no error_reply, because they use {obstacle}"))
        };
        http_links(self.totals).filter(is_wanted).filter_map(describe).collect()
    }
}
