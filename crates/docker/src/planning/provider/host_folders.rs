//! Relates the paths in a scenario to the folders of the host that its Compose project mounts: `share_folders`, the
//! placeholder `{folder:PATH}`, and commands that name an original although the drill uses a copy.
//!
//! `setup` and `teardown` may name originals, because they run while no copy exists.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::compose::isolate::folders::{HostFolders, Sharing, resolve};
use crate::{Compose, Error};
use firedrill_platform::Refused;
use firedrill_platform::provider::display_path;
use firedrill_scenario::fault::{Place, Spec as Fault};
use firedrill_scenario::{
    self as scenario, ClientSpec, Diagnostic, LeaderQuery, Scenario, folders_in,
    replace_placeholders,
};

/// Programs whose arguments are files, even without a slash.
const FILE_TOOLS: &str = "cat cd cmp cp dd diff du find grep head ls md5sum mkdir mv rm rsync sed \
    sha256sum stat tail tar test touch truncate wc";
/// The extensions of files that a system writes.
const DATA_EXTENSIONS: &str = "aof db log pid rdb sqlite sqlite3";
/// The extensions of programs, which are the same in the original and in its copy.
const CODE_EXTENSIONS: &str = "cjs go jar java js jsx mjs php py rb rs sh sql ts tsx";

/// A command that runs on this machine after the copies are made.
struct HostCommand {
    place: Place,
    /// Its arguments and the values of its variables.
    texts: Vec<String>,
    /// Whether `{folder:PATH}` works in it.
    has_placeholders: bool,
}

fn host_commands(scenario: &Scenario) -> Vec<HostCommand> {
    let mut all = vec![];
    let mut add = |place, texts: &[String], has_placeholders| {
        all.push(HostCommand { place, texts: texts.to_vec(), has_placeholders });
    };
    for command in scenario.all_commands().iter().filter(|command| command.nodes.is_none()) {
        add(command.run.place, &command.texts(), true);
    }
    for (_, fault) in scenario.all_faults() {
        if let Fault::Command(command) = &fault.value
            && command.inside.is_none()
        {
            let argvs = [&command.inject].into_iter().chain(&command.prove).chain(&command.heal);
            argvs.for_each(|argv| add(fault.place, argv, true));
        }
    }
    for command in scenario.probes.iter().filter_map(|probe| probe.command.as_ref()) {
        add(command.place, &command.run, true);
    }
    for query in scenario.groups.values().filter_map(|group| group.leader.as_ref()) {
        if let LeaderQuery::Command(argv) = &query.value {
            add(query.place, argv, true);
        }
    }
    for (_, client) in scenario.all_clients() {
        if let ClientSpec::Exec(exec) = &client.value {
            add(client.place, &exec.command, false);
        }
    }
    for check in &scenario.checks {
        if let firedrill_judge::Spec::Exec(exec) = &check.value {
            add(check.place, &exec.command, false);
        }
    }
    all
}

/// The paths of a scenario and of its project.
pub(super) struct Paths {
    /// The folders at which a relative path may start: that of the scenario, the current one, that of the project.
    bases: [PathBuf; 3],
    /// The paths that the services mount.
    mounted: Vec<PathBuf>,
}

impl Paths {
    /// `file`: the path of the scenario.
    pub fn new(compose: &Compose, file: &Path) -> Result<Paths, Error> {
        let bases = [file.with_file_name(""), ".".into(), compose.folder().into()];
        Ok(Paths { bases, mounted: compose.mounted_paths()? })
    }

    /// The path that a text stands for: one that the project mounts, or else one that exists, or else one in the
    /// project.
    fn find(&self, written: &str) -> PathBuf {
        let candidates = self.bases.each_ref().map(|base| resolve(&base.join(written)));
        let mounted = candidates.iter().find(|path| self.mounted.contains(path));
        let [.., in_project] = &candidates;
        mounted
            .or_else(|| candidates.iter().find(|path| path.exists()))
            .unwrap_or(in_project)
            .clone()
    }

    /// What a scenario says about the folders.
    pub fn sharing(&self, spec: &scenario::Docker, scenario: &Scenario) -> Sharing {
        let shared = spec.share_folders.iter().map(|written| self.find(written)).collect();
        let commands = host_commands(scenario);
        let needs_paths =
            commands.iter().any(|command| folders_in(&command.texts).next().is_some());
        Sharing { shared, needs_paths }
    }

    /// Fails if an entry of `share_folders` has no effect, which suggests a mistake in it.
    pub fn check_shared(&self, spec: &scenario::Docker) -> Result<(), Refused> {
        for written in spec.share_folders.iter() {
            let path = self.find(written);
            if !self.mounted.iter().any(|it| it.starts_with(&path) || path.starts_with(it)) {
                let why = format!(
                    "`share_folders` has {written}, but no service mounts {}",
                    path.display()
                );
                let mounted: Vec<String> = self.mounted.iter().map(|it| display_path(it)).collect();
                let help = format!("remove it, or name one of these: [{}]", mounted.join(", "));
                return Err(Refused::for_want(why, help));
            }
        }
        Ok(())
    }

    /// Returns the originals of the placeholders in a scenario's commands. Fails if one has no copy, or if a command
    /// names an original.
    pub fn placeholders(
        &self,
        scenario: &Scenario,
        folders: &HostFolders,
    ) -> Result<BTreeMap<String, PathBuf>, Vec<Diagnostic>> {
        let mut originals = BTreeMap::new();
        for command in host_commands(scenario) {
            let refuse = |why: String, help: String| {
                Err(vec![scenario.sources.diagnose(command.place, why, Some(help))])
            };
            for (name, written) in folders_in(&command.texts) {
                let original = self.find(written);
                if !command.has_placeholders {
                    let why = format!("{{{name}}} does not work in clients and checks");
                    return refuse(why, format!("write {written}, and {}", share(written)));
                }
                if !folders.has_copy(&original) {
                    let why = format!("the drill has no copy of {}", original.display());
                    let help = "only the writable mounts outside `share_folders` are copied";
                    return refuse(why, format!("{help}; write {written} without the placeholder"));
                }
                originals.insert(name.to_string(), original);
            }
            if let Some(written) = self.named_original(&command.texts, folders) {
                let why = format!(
                    "this command names {written}, but the drill's services use a copy of it, so \
                     the command would miss the system"
                );
                let placeholder = format!("write \"{{folder:{written}}}\" for the copy, or ");
                let placeholder = if command.has_placeholders { &placeholder } else { "" };
                return refuse(why, format!("{placeholder}{}", share(&written)));
            }
        }
        Ok(originals)
    }

    /// The first word of a command that is the path of data in a folder which the drill replaces.
    ///
    /// A word may only look like a path, as `postgres` does next to `./postgres`. And a project that mounts its whole
    /// source tree has the programs of the tests there.
    fn named_original(&self, texts: &[String], folders: &HostFolders) -> Option<String> {
        let of_copies: Vec<_> = folders_in(texts).map(|(name, _)| (name, "/dev/null")).collect();
        let line = replace_placeholders(texts, &of_copies).join(" ");
        let words: Vec<&str> =
            line.split(|c: char| c.is_whitespace() || "\"'=:,;<>|&()".contains(c)).collect();
        // `npm test` has no file tool, so only the start of a command or of a script counts.
        let starts = texts
            .iter()
            .enumerate()
            .filter(|(position, text)| *position == 0 || text.contains(' '));
        let commands = starts.flat_map(|(_, text)| text.split([';', '|', '&', '(', '\n']));
        let mut programs = commands.filter_map(|command| command.split_whitespace().next());
        let has_file_tool = programs.any(|program| is_listed(program, FILE_TOOLS));

        let current = resolve(Path::new("."));
        let names_data = |word: &&&str| {
            let path = resolve(Path::new(word));
            let Some(mount) = path.ancestors().find(|it| folders.replaced.contains_key(*it)) else {
                return false;
            };
            if folders.is_shared(&path) || is_program(&path) {
                return false;
            }
            let is_data = has_extension(&path, DATA_EXTENSIONS);
            if current.starts_with(mount) {
                let is_in_folder = word.contains('/') && path.parent().is_some_and(Path::is_dir);
                let is_path = path != current && (path.exists() || is_in_folder);
                is_data && path.parent().is_some_and(Path::is_dir) || has_file_tool && is_path
            } else {
                has_file_tool || word.contains('/') || path.is_file()
            }
        };
        words
            .iter()
            .skip(1)
            .filter(|word| !word.is_empty())
            .find(names_data)
            .map(ToString::to_string)
    }
}

/// The advice to share a path.
fn share(written: &str) -> String {
    format!("let the drill change the original with `share_folders: [{written}]` in the target")
}

fn is_program(path: &Path) -> bool {
    let is_executable =
        |found: std::fs::Metadata| found.is_file() && found.permissions().mode() & 0o100 != 0;
    has_extension(path, CODE_EXTENSIONS) || path.metadata().is_ok_and(is_executable)
}

fn has_extension(path: &Path, extensions: &str) -> bool {
    path.extension().is_some_and(|extension| is_listed(&extension.to_string_lossy(), extensions))
}

fn is_listed(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|listed| listed == word)
}
