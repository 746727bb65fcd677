//! Compares the checks, event by event, with reference implementations that start over at each event.

mod fixtures;
mod logs;
mod registers;
mod single;
