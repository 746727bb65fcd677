//! Many drills: which of them run, in which order, and how many at once. `run` and `explore` both use this crate. It
//! never prints.
//!
//! | module | content |
//! |---|---|
//! | `selection`, `label`, `shard` | which scenarios run |
//! | `queue`, `failed_starts` | which drill of a suite is next, and which ones are not worth a try |
//! | `pool`, `capacity` | drills side by side, while the machine has room |
//! | `copies` | the started systems that drills use in turn |
//! | [`child`] | a drill as a process of its own |
//! | [`files`] | the list of drills and results that a suite stores, and its page |
//! | [`results`], `missing_shards` | what the stored suites and runs say together |

mod capacity;
pub mod child;
mod copies;
mod failed_starts;
pub mod files;
mod label;
mod missing_shards;
mod pool;
mod queue;
pub mod results;
mod selection;
mod shard;

pub use child::{Death, Outcome};
pub use copies::{Copies, LeftBehind};
pub use label::LabelFilter;
pub use pool::{Ended, Pool};
pub use queue::{NOT_REACHED, Queue, Turn};
pub use selection::{LeftOut, Selected, Selection, SelectionError};
pub use shard::Shard;
