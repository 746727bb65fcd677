//! What the terminal shows: results, logs, and the events of a drill.

pub mod event_text;
mod lines;
pub mod live;
pub mod logs;
pub mod output;
pub mod state;
mod view;
