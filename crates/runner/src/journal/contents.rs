//! Reads a journal, and determines whether its runner is alive and whether its files are trusted.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::{FILE, JournalError, Line, PrivateChange, Undo, run_of_mark};
use crate::journal::origin::{self, Origin};
use crate::private_folder::PrivateFolder;
use firedrill_core::secret;
use firedrill_host::process;

/// The start time of a live process, in clock ticks since boot. Together with the PID, it identifies the process
/// uniquely.
pub(crate) fn start_time(pid: u32) -> Option<u64> {
    let pid = rustix::process::Pid::from_raw(i32::try_from(pid).ok()?)?;
    process::stat(pid).ok()?.filter(|stat| !stat.is_dead()).map(|stat| stat.started)
}

/// The state of a process in this PID namespace. With `hidepid`, `/proc` lacks those of other users.
pub(crate) fn process_state(pid: u32, started: u64) -> Runner {
    let Some(pid) = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw) else {
        return Runner::Dead;
    };
    let is_hidden = || rustix::process::test_kill_process(pid) == Err(rustix::io::Errno::PERM);
    match process::stat(pid) {
        Ok(Some(stat)) if stat.started == started && !stat.is_dead() => Runner::Alive,
        Ok(None) if is_hidden() => Runner::Unknown,
        Err(_) => Runner::Unknown,
        _ => Runner::Dead,
    }
}

/// The host name of this machine or pod.
pub(super) fn host() -> Option<String> {
    let name = rustix::system::uname().nodename().to_str().ok().map(String::from);
    name.filter(|name| !name.is_empty())
}

/// The contents of a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contents {
    /// The run's name.
    pub run: String,
    /// The runner's PID.
    pub pid: u32,
    pub(super) started: u64,
    pub(super) started_in: Option<PathBuf>,
    pub(crate) host: Option<String>,
    /// The machine and namespace in which the run took place.
    pub origin: Origin,
    /// The run's folder.
    folder: PathBuf,
    /// `None`: the journal names none.
    pub(crate) private: Option<PrivateFolder>,
    /// Offset of the end of the last complete line.
    pub(super) valid_length: u64,
    /// Whether the run was completed and reverted.
    pub closed: bool,
    /// The changes that are not reverted, latest first.
    pub open: Vec<(u32, Undo)>,
}

/// State of the process that wrote the journal, as far as this process can tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runner {
    /// It is running.
    Alive,
    /// It has ended.
    Dead,
    /// It was on another machine or in another container, and may still be running.
    Unknown,
}

impl Contents {
    /// The state of the runner. A different process with the same PID does not count.
    pub fn runner(&self) -> Runner {
        let same_host = self.host.is_none() || self.is_of_this_host();
        // Cloned machines have the same machine ID, but usually different host names.
        let rebooted = self.origin.is_this_machine() == Some(true)
            && self.origin.is_this_boot() == Some(false)
            && same_host;
        let in_sight = match self.origin.is_this_machine() {
            Some(_) => self.origin.shares_processes() == Some(true),
            None => same_host, // a journal of an older release
        };
        match (rebooted, in_sight) {
            (true, _) => Runner::Dead,
            (false, true) => process_state(self.pid, self.started),
            (false, false) => Runner::Unknown,
        }
    }

    /// Whether all its changes are reverted. A runner that was taken for dead may continue a closed journal.
    pub fn is_restored(&self) -> bool {
        self.closed && self.open.is_empty()
    }

    /// Whether the runner's host name was the same as here.
    pub fn is_of_this_host(&self) -> bool {
        self.host.is_some() && self.host == host()
    }

    /// Describes where the runner was.
    pub fn place(&self) -> String {
        match (self.origin.is_this_boot(), &self.host) {
            (Some(true), Some(host)) => format!("another container on this machine, {host}"),
            (_, Some(host)) => format!("machine {host}"),
            (_, None) => "an unknown machine".into(),
        }
    }

    /// Why firedrill must ask before it uses the commands, paths and addresses in this run's files. `None`: this user
    /// created them on this machine.
    pub fn why_untrusted(&self) -> Option<String> {
        let journal = self.folder.join(FILE);
        if let Some(path) =
            [&self.folder, &journal].into_iter().find(|path| !origin::is_owned_by_user(path))
        {
            return Some(format!("{} belongs to another user", path.display()));
        }
        let is_here = self.origin.is_this_machine().unwrap_or_else(|| self.is_of_this_host());
        (!is_here).then(|| format!("it was created elsewhere ({})", self.place()))
    }

    /// Why a replay must not revert this change. `None`: it may.
    pub(super) fn refuses(&self, how: &Undo) -> Option<String> {
        match how {
            Undo::Command(_) | Undo::Teardown { .. } => match &self.started_in {
                Some(folder) if folder.is_dir() => None,
                Some(folder) => Some(format!(
                    "not run: its working folder {} no longer exists",
                    folder.display()
                )),
                None => Some("not run: the journal does not name its working folder".into()),
            },
            _ => why_foreign(&self.run, how),
        }
    }
}

/// Why this folder or these processes are not those of the run. `None`: they are, or the change has neither.
pub(super) fn why_foreign(run: &str, how: &Undo) -> Option<String> {
    match how {
        Undo::RemoveFolder(path) => {
            // The name that `folder::create` gives to the folder of the nodes' data.
            let is_of_run =
                path.file_name().is_some_and(|name| *name == *format!("firedrill-{run}"));
            (!is_of_run).then(|| format!("not removed: it is not a data folder of run {run}"))
        }
        Undo::ReapProcesses { run: mark } => (run_of_mark(mark) != run)
            .then(|| format!("not killed: this is the journal of run {run}")),
        _ => None,
    }
}

/// Reads the journal in a run's folder. Ignores a truncated last line, but fails on any other invalid line. A journal
/// without a complete line belongs to a run that changed nothing.
pub fn find(folder: &Path) -> Result<Contents, JournalError> {
    let path = folder.join(FILE);
    let fail = |why: String| JournalError { path: path.clone(), why };
    let bytes = std::fs::read(&path).map_err(|e| fail(e.to_string()))?;
    let owner = std::fs::metadata(&path).map_err(|e| fail(e.to_string()))?.uid();
    let valid_length = bytes.iter().rposition(|b| *b == b'\n').map_or(0, |end| end + 1);
    let run = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut found = Contents {
        run,
        pid: 0,
        started: 0,
        started_in: None,
        host: None,
        origin: Origin::default(),
        folder: folder.to_path_buf(),
        private: None,
        valid_length: valid_length as u64,
        closed: valid_length == 0,
        open: vec![],
    };
    let mut open = BTreeMap::new();
    for (at, line) in bytes[..valid_length].split_inclusive(|b| *b == b'\n').enumerate() {
        let line =
            serde_json::from_slice(line).map_err(|e| fail(format!("line {}: {e}", at + 1)))?;
        match line {
            Line::Began { run, pid, started, started_in, host, origin, private_in } => {
                let private =
                    private_in.map(|parent| PrivateFolder::owned_by(&parent, &run, owner));
                found = Contents { run, pid, started, started_in, host, origin, private, ..found };
            }
            Line::Undo { how, .. } if deletes_volumes(&how) => {}
            Line::Undo { id, how } => drop(open.insert(id, how)),
            Line::Done { id } => drop(open.remove(&id)),
            Line::Closed => found.closed = true,
        }
    }
    for (id, how) in open.iter_mut().filter(|(_, how)| matches!(how, Undo::Withheld(_))) {
        let file = PrivateChange::file_name(*id);
        let change = found.private.as_ref().and_then(|private| private.read(&file));
        if let Some(PrivateChange { how: whole, secrets }) = change {
            secrets.iter().for_each(|value| secret::remember_guess(value));
            *how = whole;
        }
    }
    found.open = open.into_iter().rev().collect();
    Ok(found)
}

/// Whether this is the command with which older releases removed a drill's Compose project. It also deletes volumes
/// and networks that existed before the drill, so it is skipped. These journals have a separate entry that removes
/// the project by its label.
fn deletes_volumes(how: &Undo) -> bool {
    const DOWN: [&str; 5] = ["down", "--volumes", "--remove-orphans", "--timeout", "2"];
    matches!(how, Undo::Command(argv) if argv.ends_with(&DOWN.map(String::from)))
}
