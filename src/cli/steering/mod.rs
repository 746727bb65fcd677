//! Lets people and programs watch and steer a running drill.
//!
//! | module | content |
//! |---|---|
//! | `session` | the actions, which the page, the API and the keys share |
//! | `server`, `access`, `nodes`, `view` | the HTTP API, its access rules, its nodes, and the page |
//! | `improvisation` | the form for a fault that people make up |
//! | `keys` | the keys of the terminal view |
//!
//! Invariant: the drill only appends events to a queue. Nothing here can delay it.
//!
//! The keys, the live page and the API share one `Session`. The page's charts and checks come from the record so far
//! (`runner::live`), with the report's templates.

mod access;
mod improvisation;
pub mod keys;
mod nodes;
mod server;
mod session;
mod view;

pub use server::Server;
pub use session::Session;
