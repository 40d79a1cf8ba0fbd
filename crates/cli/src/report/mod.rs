//! A campaign's results as text, JSON and HTML.

pub(crate) mod html;
pub(crate) mod json;
pub(crate) mod junit;
pub(crate) mod results;
pub(crate) mod searched;
pub(crate) mod shards;
pub(crate) mod summary;
pub(crate) mod text;
