//! Evaluation of a request's preconditions, as specified in RFC 9110, section 13. Parsing and
//! comparing entity tags is left to the `headers` crate.

use super::{Method, Request};
use headers::{ETag, Header, HeaderValue, IfMatch, IfNoneMatch};
use std::iter;

/// 304 Not Modified: the cached copy is still valid.
pub const NOT_MODIFIED: u16 = 304;
/// 400 Bad Request: a condition is malformed.
pub const BAD_REQUEST: u16 = 400;
/// 412 Precondition Failed: nothing was done.
pub const PRECONDITION_FAILED: u16 = 412;
/// 428 Precondition Required (RFC 6585): a write has no condition.
pub const PRECONDITION_REQUIRED: u16 = 428;

/// Evaluates a request's preconditions against the `current` entity tag.
///
/// # Errors
/// Returns the status to respond with if the request must not be executed.
pub fn evaluate(request: &Request, current: Option<&ETag>) -> Result<(), u16> {
    let Request { method, if_match, if_none_match, .. } = request;
    if *method == Method::Put && if_match.is_none() && if_none_match.is_none() {
        return Err(PRECONDITION_REQUIRED);
    }
    // If-Match comes first and uses strong comparison. `*` matches any existing record.
    if let Some(condition) = if_match {
        let condition: IfMatch = decode(condition)?;
        if !current.is_some_and(|tag| condition.precondition_passes(tag)) {
            return Err(PRECONDITION_FAILED);
        }
    }
    // If-None-Match uses weak comparison. `*` matches any existing record.
    if let Some(condition) = if_none_match {
        let condition: IfNoneMatch = decode(condition)?;
        if !current.is_none_or(|tag| condition.precondition_passes(tag)) {
            return Err(match method {
                Method::Get => NOT_MODIFIED,
                Method::Put => PRECONDITION_FAILED,
            });
        }
    }
    Ok(())
}

fn decode<H: Header>(value: &str) -> Result<H, u16> {
    let value = HeaderValue::from_str(value).map_err(|_| BAD_REQUEST)?;
    H::decode(&mut iter::once(&value)).map_err(|_| BAD_REQUEST)
}
