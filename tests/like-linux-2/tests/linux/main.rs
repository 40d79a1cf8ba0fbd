//! A test passes when its result is the right one.

#[macro_use]
mod frames;
mod listing;
mod programs;
mod sweep;
mod wall;
