//! The versions of local nodes: another command or environment on the same data folder and addresses.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::error::NodeError;
use crate::node::State;
use crate::placeholders::Values;
use crate::{Local, RunningTarget};
use firedrill_core::condition::measurement::{Measurement, confirmed, refuted};
use firedrill_core::condition::{Condition, Release};
use firedrill_host::process::Launch;
use firedrill_platform::TargetError;
use firedrill_platform::versions::{RunningVersion, fingerprint};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Template;

/// The hashes of files by device, inode and time of change, so that a replacement does not wait for them.
static HASHES: Mutex<BTreeMap<(u64, u64, i64, i64), String>> = Mutex::new(BTreeMap::new());

impl Local {
    /// How a node starts with this release.
    pub(super) fn launch(
        &self,
        target: &RunningTarget,
        id: &NodeId,
        release: &Release,
    ) -> Result<Launch, TargetError> {
        let mut launch = target.node(id)?.launch.clone();
        let data = &self.options.data.join(id.as_str());
        let values = Values {
            options: &self.options,
            addresses: &target.addresses,
            hosts: &target.hosts,
            data,
        };
        for (.., group) in self.options.nodes().filter(|(other, ..)| *other == id) {
            let fill = |text: &String| {
                let filled =
                    text.parse::<Template>().and_then(|text| values.fill(&text, id, group));
                filled.map_err(|error| TargetError::of_node(id, error))
            };
            if let Some(command) = &release.command {
                launch.argv = command.iter().map(fill).collect::<Result<_, _>>()?;
            }
            for (name, value) in &release.env {
                launch.env.insert(name.clone(), fill(value)?);
            }
        }
        Ok(launch)
    }

    /// Fails if the program of a coming version does not exist.
    pub(super) async fn find_programs(
        &self,
        upcoming: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), TargetError> {
        let target = self.handle.up()?;
        for (id, Condition { version, .. }) in upcoming {
            for release in version.releases().flat_map(|new| [new.clone(), Release::default()]) {
                let launch = self.launch(&target, id, &release)?;
                if program(&launch).is_none() {
                    let name = launch.argv.first().cloned().unwrap_or_default();
                    return Err(TargetError::of_node(id, NodeError::NoProgram(name)));
                }
                self.fingerprint(launch).await;
            }
        }
        Ok(())
    }

    pub(super) async fn running_version(&self, id: &NodeId) -> Option<RunningVersion> {
        let target = self.handle.up().ok()?;
        let node = target.node(id).ok()?;
        let state = node.state.lock().await.clone();
        state.process.as_ref()?;
        let launch = node.launch_of(&state).clone();
        let release = state.version.combined();
        let files = launch.argv.iter().skip(1).filter(|text| self.is_program_file(text.as_ref()));
        let words: Vec<_> = launch.argv.iter().take(1).chain(files).map(String::as_str).collect();
        Some(RunningVersion {
            name: release.label(&words.join(" ")),
            is_deployed: !state.version.is_original(),
            fingerprint: self.fingerprint(launch).await,
        })
    }

    fn is_program_file(&self, path: &Path) -> bool {
        path.is_file() && !path.starts_with(&self.options.data)
    }

    /// Files among the arguments count by their content, because two builds of the same code have different paths.
    async fn fingerprint(&self, launch: Launch) -> String {
        let arguments = launch.argv.iter().skip(1).map(PathBuf::from);
        let all = program(&launch).into_iter().chain(arguments);
        let all: Vec<_> = all.map(|path| (self.is_program_file(&path), path)).collect();
        let work = move || {
            let parts =
                all.iter().map(|(is_file, path)| is_file.then(|| hash(path)).flatten().ok_or(path));
            fingerprint(
                format!("{:?} {:?}", parts.into_iter().collect::<Vec<_>>(), launch.env).as_bytes(),
            )
        };
        tokio::task::spawn_blocking(work).await.unwrap_or_default()
    }
}

fn hash(path: &Path) -> Option<String> {
    let file = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    let key = (file.dev(), file.ino(), file.ctime(), file.ctime_nsec());
    let content = File::open(path).ok()?;
    Some(HASHES.lock().entry(key).or_insert_with(|| fingerprint(content)).clone())
}

fn program(launch: &Launch) -> Option<PathBuf> {
    which::which(launch.argv.first()?).ok()
}

/// Reads the program and the environment of a replaced node from the kernel.
pub(super) fn prove(state: &State) -> Option<Measurement> {
    let launch = state.deployed.as_ref()?;
    let pid = state.root()?.as_raw_nonzero();
    // Servers that set their title overwrite the environment, so only another value refutes.
    let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
    let environment = String::from_utf8_lossy(&environment);
    let release = state.version.combined();
    let changed = environment
        .split_terminator('\0')
        .filter_map(|entry| entry.split_once('='))
        .find(|(name, value)| {
            release.env.contains_key(*name)
                && launch.env.get(*name).is_some_and(|set| !value.contains(set.as_str()))
        });
    if let Some((name, _)) = changed {
        return Some(refuted(format!(
            "process {pid} has another value of {name}; its command overrides it"
        )));
    }
    let command = launch.argv.join(" ");
    let program = fs::read_link(format!("/proc/{pid}/exe")).ok().or_else(|| program(launch))?;
    Some(confirmed(format!(
        "process {pid} runs {}, started as {}",
        program.display(),
        release.label(&format!("`{command}`"))
    )))
}
