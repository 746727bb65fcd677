//! Measures how long containers wait for a processor, if they run on this machine.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

use bollard::Docker as Api;

use super::member::Member;
use crate::api::engine;
use firedrill_host::process::starvation::{Meter, Usage, find_cgroup};

/// The measurements of all nodes so far.
#[derive(Debug, Default)]
pub(crate) struct Starvation {
    /// The control group of each container that has been seen running. `None`: this process cannot see it.
    cgroups: HashMap<String, Option<PathBuf>>,
    meter: Meter,
}

impl Starvation {
    /// See [`Target::starvation`](firedrill_platform::Target::starvation).
    pub async fn measure(&mut self, api: &Api, members: Vec<&Member>) -> Duration {
        for member in &members {
            self.locate(api, member.container()).await;
        }
        let read = |member: &&Member| {
            Usage::of_cgroup(&member.id, self.cgroups.get(&member.container())?.as_ref()?)
        };
        let parts = members.iter().filter_map(read).collect();
        self.meter.measure(parts)
    }

    /// Finds the control group of a container once. It stays the same across restarts.
    async fn locate(&mut self, api: &Api, container: String) {
        if self.cgroups.contains_key(&container) {
            return;
        }
        let Ok(Some(found)) = engine::inspect(api, &container).await else { return };
        if let Some(pid @ 1..) = found.state.and_then(|state| i32::try_from(state.pid?).ok()) {
            let cgroup = find_cgroup(pid, &container);
            self.cgroups.insert(container, cgroup);
        }
    }
}
