//! Finds the cookies that a request would have had at an earlier moment of the journey.
//!
//! A scene also sends the reads and writes that follow it. But many servers replace their session
//! cookie in each response, so such a request has a cookie that does not exist yet. Its
//! *predecessor* stands in: the one with its name in the request whose response has set it. That
//! follows each of the script's cookie jars back in time, without knowing about jars.

use super::Journey;
use super::message::{Field, Request};

/// A value that a cookie has had.
struct Version {
    cookie: Field,
    /// The step whose response has set it, or `None` if the script has.
    set_by: Option<usize>,
}

impl Journey {
    /// Returns a step's request, with only the cookies that exist before the step `position`.
    pub(super) fn request_before(&self, step: usize, position: usize) -> Request {
        let mut request = self.exchange(step).request.clone();

        let mut cookies = Vec::new();
        for cookie in request.cookies() {
            let mut versions = self.versions(step, cookie).into_iter();
            let existing = versions.find(|version| version.set_by < Some(position));
            cookies
                .extend(existing.map(|Version { cookie, .. }| cookie.name + "=" + &cookie.value));
        }

        request.headers.0.retain(|header| !header.is("cookie"));
        if !cookies.is_empty() {
            request.headers.0.push(Field::new("Cookie", &cookies.join("; ")));
        }
        request
    }

    /// Returns the first version of each of a step's cookies. Together, they identify its visitor.
    pub(super) fn first_cookies(&self, step: usize) -> Vec<Field> {
        let cookies = self.exchange(step).request.cookies();
        let oldest = cookies.filter_map(|cookie| self.versions(step, cookie).pop());

        let mut first = Vec::from_iter(oldest.map(|version| version.cookie));
        first.sort();
        first
    }

    /// Lists a cookie that a step sends, and then its predecessors.
    fn versions(&self, mut step: usize, cookie: Field) -> Vec<Version> {
        let mut versions = Vec::new();
        let mut next = Some(cookie);

        while let Some(cookie) = next.take() {
            let set_by = self.cookie_setters.get(&cookie.value).copied().filter(|by| *by < step);
            if let Some(setter) = set_by {
                next = self.exchange(setter).request.cookies().find(|old| old.name == cookie.name);
                step = setter;
            }
            versions.push(Version { cookie, set_by });
        }
        versions
    }

    /// Notes which step first sets each value of a cookie.
    pub(super) fn index_cookies(&mut self) {
        for (index, step) in self.steps.iter().enumerate() {
            for cookie in step.exchange.response.cookies() {
                self.cookie_setters.entry(cookie.value).or_insert(index);
            }
        }
    }
}
