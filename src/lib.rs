//! firedrill runs failover drills. It injects faults into a replicated system while clients use it, then checks from
//! the clients' history whether the system kept its promises on data and recovery time.
//!
//! The documented library is [`check`] and [`history`], with the types that they use. The package `firedrill-check` has
//! them without the dependencies of a drill. `ARCHITECTURE.md` describes the other crates.

#[doc(hidden)]
pub mod cli;

#[doc(inline)]
pub use firedrill_check::{catalogue, check, history, inventory, quantity};

/// The runner: commands in, events out.
#[doc(hidden)]
pub use firedrill_runner as runner;

/// Creates a runner with all targets of this build. `binary`: the path of the `firedrill` program.
#[doc(hidden)]
pub fn runner(binary: impl Into<std::path::PathBuf>) -> runner::Runner {
    runner::Runner { binary: binary.into(), providers: providers() }
}

fn providers() -> runner::Providers {
    let providers = runner::Providers::default()
        .with(firedrill_local::LocalProvider)
        .with(firedrill_sites::ExternalProvider);
    #[cfg(feature = "docker")]
    let providers = providers.with(firedrill_docker::DockerProvider);
    #[cfg(feature = "kubernetes")]
    let providers = providers.with(firedrill_kubernetes::KubernetesProvider);
    #[cfg(feature = "agents")]
    let providers = providers.with_composed(firedrill_sites::SitesProvider);
    providers
}

/// The drill, with its events and its means to heal.
#[doc(hidden)]
pub mod drill {
    pub use firedrill_core::event;
    pub use firedrill_record::history::run::HISTORY_FILE;
    pub use firedrill_runner::drill::*;
    pub use firedrill_runner::{journal, watchdog};
}

// These modules are internal, and may change in any release.
#[cfg(feature = "agents")]
#[doc(hidden)]
pub use firedrill_agent::control;
#[cfg(not(feature = "docker"))]
#[doc(hidden)]
pub use firedrill_core::image_reference as image;
#[cfg(feature = "docker")]
#[doc(hidden)]
pub use firedrill_docker::{image, registry};
#[doc(hidden)]
pub use {
    firedrill_agent as agent,
    firedrill_core::{condition, secret},
    firedrill_probe as probe,
    firedrill_report::{self as report, notify},
    firedrill_scenario::{self as scenario, fault, plan},
    firedrill_store as store, firedrill_workload as workload,
};

/// The targets and their interface.
#[doc(hidden)]
pub mod target {
    #[cfg(feature = "docker")]
    pub use firedrill_docker as docker;
    #[cfg(feature = "kubernetes")]
    pub use firedrill_kubernetes as kubernetes;
    pub use firedrill_local as local;
    pub use firedrill_platform::*;
}
