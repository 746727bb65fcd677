//! What the disk agent needs of its machine.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use rustix::thread::{CapabilitySet, LinkNameSpaceType, capabilities, move_into_link_name_space};

use super::protocol::Missing;
use crate::error::MissingRequirement;

/// Where programs are searched after `PATH`.
const SYSTEM_PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

/// What this machine, with the privileges of this process, lacks.
pub fn missing() -> Missing {
    let power = || {
        check_root()?;
        check_device("/dev/loop-control", "loop")?;
        find_program("mkfs.ext4", "e2fsprogs")?;
        find_program("losetup", "util-linux")?;
        find_program("mount", "util-linux")?;
        check_loop_files()
    };
    let stall = check_root().and_then(|()| check_device("/dev/fuse", "fuse"));
    let describe = |result: Result<(), MissingRequirement>| result.err().map(|e| e.to_string());
    Missing { power: describe(power()), stall: describe(stall) }
}

fn check_root() -> Result<(), MissingRequirement> {
    let may_mount =
        capabilities(None).is_ok_and(|all| all.effective.contains(CapabilitySet::SYS_ADMIN));
    // The root of a user namespace may not mount ext4.
    let map = fs::read_to_string("/proc/self/uid_map");
    let is_initial = map.map_or(true, |map| map.split_whitespace().eq(["0", "0", "4294967295"]));
    if may_mount && is_initial { Ok(()) } else { Err(MissingRequirement::Root) }
}

fn check_device(path: &'static str, module: &'static str) -> Result<(), MissingRequirement> {
    let opened = File::options().read(true).write(true).open(path);
    opened.map(drop).map_err(|cause| MissingRequirement::Device { path, module, cause })
}

pub(super) fn find_program(
    program: &'static str,
    package: &'static str,
) -> Result<PathBuf, MissingRequirement> {
    let in_path = which::which_all(program).into_iter().flatten();
    let in_system = which::which_in_global(program, Some(SYSTEM_PATH)).into_iter().flatten();
    let all: Vec<_> = in_path.chain(in_system).collect();
    let is_busybox = |path: &PathBuf| path.canonicalize().is_ok_and(|to| to.ends_with("busybox"));
    match all.iter().find(|path| !is_busybox(path)) {
        Some(path) => Ok(path.clone()),
        None if all.is_empty() => Err(MissingRequirement::Program { program, package }),
        None => Err(MissingRequirement::BusyBox { program, package }),
    }
}

/// A disk takes two loop devices. The kernel creates their files only in a `devtmpfs`; a container has a copy of
/// `/dev`.
pub(super) fn check_loop_files() -> Result<(), MissingRequirement> {
    let is_free = |number: &u32| !Path::new(&format!("/sys/block/loop{number}/loop")).exists();
    let has_file = |number| Path::new(&format!("/dev/loop{number}")).exists();
    if super::mounts::is_copy_of_dev() && !(0..).filter(is_free).take(2).all(has_file) {
        Err(MissingRequirement::LoopFiles)
    } else {
        Ok(())
    }
}

/// Enters the mount namespace of the parent process. For a container in the host's PID namespace, that is where the
/// engine resolves volumes. The process must have a single thread.
pub fn enter_parent_mounts() -> io::Result<()> {
    let parent = std::os::unix::process::parent_id();
    let namespace = File::open(format!("/proc/{parent}/ns/mnt"))?;
    Ok(move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Mount))?)
}
