//! The data folders of local nodes, and the traffic of their proxies.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use futures::future::BoxFuture;

use crate::Local;
use crate::placeholders::Values;
use firedrill_agent::folders::{self, Examined};
use firedrill_agent::plaintext::{Marks, Scan, log_files};
use firedrill_platform::{Storage, TargetError};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Variable;

/// How deep below the folder of a process its logs may be.
const DEPTH_MAX: usize = 2;

/// Searches the logs that these processes have open, and those next to them. `output`: the folder of the run.
fn search_logs_of(pids: &[i32], output: &Path, marks: &Marks) -> Scan {
    let own = log_files::held_by(std::process::id().cast_signed());
    let output = output.canonicalize().unwrap_or_default();
    let is_of_node = |path: &PathBuf| !path.starts_with(&output) && !own.contains(path);
    let held: BTreeSet<_> =
        pids.iter().flat_map(|pid| log_files::held_by(*pid)).filter(is_of_node).collect();
    // A program may open its log for each line, or have rotated it.
    let current = pids.iter().filter_map(|pid| fs::read_link(format!("/proc/{pid}/cwd")).ok());
    let folders = held.iter().filter_map(|path| Some((path.parent()?.to_path_buf(), 0)));
    let folders: BTreeSet<_> = folders.chain(current.map(|folder| (folder, DEPTH_MAX))).collect();
    let near = folders.iter().flat_map(|(folder, depth)| log_files::near(folder, *depth));
    let search = |paths: &BTreeSet<PathBuf>| {
        let mut scan = Scan::default();
        paths.iter().for_each(|path| scan.search_file(marks, &path.display().to_string(), path));
        scan
    };
    let mut scan = search(&held);
    // These may belong to other programs.
    scan.found.extend(
        search(&near.filter(|path| is_of_node(path) && !held.contains(path)).collect()).found,
    );
    scan
}

impl Storage for Local {
    fn placeholder<'a>(
        &'a self,
        node: &'a NodeId,
        variable: &'a Variable,
        _: bool,
    ) -> BoxFuture<'a, Result<Option<String>, TargetError>> {
        // The nodes of a copy have no addresses while it is restored.
        let options = &self.options;
        let target = self.handle.up().ok();
        let none = Default::default();
        let addresses = target.as_ref().map_or(&none, |target| &target.addresses);
        let hosts = &target.as_ref().map(|target| target.hosts.clone()).unwrap_or_default();
        let values = Values { options, addresses, hosts, data: &options.data.join(node.as_str()) };
        let group = options.nodes().find(|(id, ..)| *id == node).map(|(.., group)| group);
        Box::pin(std::future::ready(Ok(group.and_then(|group| values.get(variable, node, group)))))
    }

    fn examine<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
        destroys: Option<&'a [String]>,
    ) -> BoxFuture<'a, Result<Examined, TargetError>> {
        Box::pin(async move {
            self.handle.up()?.node(node)?;
            let folders = [(format!("{node}/{{data}}"), self.options.data.join(node.as_str()))];
            let marks = marks.clone();
            let destroys = destroys.is_some();
            let task = tokio::task::spawn_blocking(move || {
                if destroys {
                    folders[0].1.ancestors().take(2).try_for_each(folders::refuse_mount)?;
                }
                folders::examine(&folders, &marks, destroys)
            });
            task.await.map_err(TargetError::platform)?.map_err(|e| TargetError::of_node(node, e))
        })
    }

    fn search_log_files<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
    ) -> BoxFuture<'a, Result<Scan, TargetError>> {
        Box::pin(async move {
            let mut scan = self.examine(node, marks, None).await?.scan;
            let members = self.handle.up()?.node(node)?.roster.members_of(node);
            let pids: Vec<_> =
                members.iter().map(|member| member.pid.as_raw_nonzero().get()).collect();
            let output = self.options.folder.clone();
            let marks = marks.clone();
            let task = tokio::task::spawn_blocking(move || search_logs_of(&pids, &output, &marks));
            let mut others = task.await.map_err(TargetError::platform)?;
            // The first search has named those in the data folder.
            others.found.retain(|path| {
                scan.found.is_empty() || !Path::new(path).starts_with(&self.options.data)
            });
            scan.add(others);
            Ok(scan)
        })
    }

    fn search_links<'a>(&'a self, marks: &'a Marks) -> BoxFuture<'a, Scan> {
        let take = self.handle.up().map(|target| {
            let tap = &target.switchboard.tap;
            tap.marks.get_or_init(|| marks.clone());
            std::mem::take(&mut *tap.scan.lock())
        });
        Box::pin(std::future::ready(take.unwrap_or_default()))
    }
}
