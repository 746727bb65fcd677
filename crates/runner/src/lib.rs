//! Runs drills: commands go in, and events come out.
//!
//! A [`Runner`] has the targets that its program was built with. [`Runner::prepare`] reads and plans a scenario, and
//! [`Runner::run`] drills it and returns the report. Meanwhile, a [`Controller`] sends [`Command`]s to the drill, and
//! each [`Subscriber`] gets its [`Event`]s. This crate never prints, and depends on no target.
//!
//! | module | content |
//! |---|---|
//! | `scenario_folders`, `scenario_file`, [`config`] | find and read the files |
//! | `prepare`, [`secrets`], [`consent`], [`programs`], [`traffic`] | from a file to a planned scenario |
//! | [`assemble`] | converts the scenario into the options of a drill; only this module knows both |
//! | `run`, [`folder`], [`judge`], [`metrics`] | one run: its folder, its drill, its report |
//! | [`reports`], [`live`], [`operator`] | the page and the result in a run's folder |
//! | `diagnosis`, `node_logs`, [`exchanges`] | the logs and answers that show the cause of a failure |
//! | [`runs`], [`source_folder`], [`baseline`] | several runs: their list and projects, and figures to compare with |
//! | [`shared`] | whether a drill may run: stop switch, windows, locks, preflight; what dead drills have left |
//! | [`reuse`], [`owner`] | what outlasts a drill for the next ones of its suite |
//! | [`tryout`] | the stages before the first fault, without a run |
//! | [`drill`] | stages, schedule, reconciler, guards |
//! | `control`, `events`, [`record`], [`notify`] | commands, events, and two subscribers |
//! | [`journal`], [`watchdog`], [`takeover`], `leftovers` | heal when the runner cannot |
//! | `other_target` | a target without a drill: a restored copy |
//!
//! # Nothing is left behind
//!
//! Four mechanisms, each sufficient for its part:
//!
//! 1. The kernel. firedrill starts each node and each command of the user through a guard that sets a parent-death
//!    signal. If the runner dies, the kernel kills them.
//! 2. The [`watchdog`] outlives the runner, and applies the [`journal`] when the runner is dead or silent.
//! 3. `firedrill heal` applies the journal by hand.
//! 4. The drill's entry at the target has the journal's changes ([`shared`]). Without the run's folder, the watchdog,
//!    `firedrill heal` or the next drill reverts them from there.
//!
//! In the released binary and in `make drill`, a panic ends the process, and 1 and 2 apply as for any other death. In
//! other builds, a client that panics is an unknown outcome.

pub mod api_description;
pub mod assemble;
pub mod baseline;
pub mod config;
pub mod consent;
mod control;
pub mod decryption;
mod diagnosis;
pub mod drill;
pub mod early_judgement;
pub mod error;
mod events;
pub mod exchanges;
pub mod folder;
pub mod generators;
pub mod journal;
pub mod judge;
mod leftover_removal;
mod leftovers;
pub mod live;
mod machine_folder;
pub mod metrics;
mod node_logs;
pub mod notify;
pub mod operator;
mod optional_file;
mod other_target;
pub mod owner;
mod prepare;
mod private_folder;
pub mod programs;
mod providers;
mod public_text;
pub mod record;
pub mod refused;
pub mod reports;
mod restore_nodes;
pub mod reuse;
mod run;
mod runbook_notes;
pub mod runs;
mod scenario_file;
mod scenario_folders;
pub mod secrets;
pub mod shared;
pub mod source_folder;
pub mod takeover;
pub mod traffic;
pub mod tryout;
pub mod watchdog;

pub use control::{Command, Commands, Controller, Demand, Injection, Steering, channel};
pub use error::{Error, InvalidScenario, Rejection};
pub use events::{Subscriber, subscribe};
pub use firedrill_core::event::{Event, EventKind};
pub use firedrill_platform::provider::Prepared;
pub use prepare::{check_unread_rules, missing_program, read_for_cleanup, read_scenario};
pub use providers::Providers;
pub use run::{RunOptions, not_run, not_tried, skipped};
pub use scenario_file::{Overrides, read_outline};
pub use scenario_folders::{find_scenarios, is_searched, scenario_files, skipped_subfolders};

/// Prepares and runs drills.
#[derive(Debug, Clone)]
pub struct Runner {
    /// The firedrill binary. A drill starts it as its watchdog, guards, agents and demo store.
    pub binary: std::path::PathBuf,
    /// The targets.
    pub providers: Providers,
}
