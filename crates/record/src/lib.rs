//! What a drill records, and the types that all other crates share. A record has facts only, and no verdicts.

pub mod abilities;
pub mod backlog;
pub mod history;
pub mod inventory;
pub mod parallel;
