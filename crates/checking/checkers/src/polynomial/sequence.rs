//! Checks that an order implied by the results respects real time.

use super::Span;

/// Finds the first operation in `order` that completed before an earlier one was invoked. Returns
/// the earlier operation that was invoked last, and then that one.
pub(crate) fn turned<'a>(order: impl Iterator<Item = &'a Span>) -> Option<(&'a Span, &'a Span)> {
    let mut latest: Option<&Span> = None;
    for span in order {
        match latest {
            Some(last) if span.completed < last.invoked => return Some((last, span)),
            Some(last) if span.invoked < last.invoked => {}
            _ => latest = Some(span),
        }
    }
    None
}
