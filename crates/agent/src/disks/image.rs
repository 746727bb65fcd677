//! An ext4 file system on two loop devices, one on top of the other. The page cache of the lower device keeps writes
//! until the file system asks for a flush, as the cache of a disk does. So a copy of that device's file is what a loss
//! of power leaves.
//!
//! The file has no name once it is mounted, and both devices are marked for removal. All three vanish with the mount.

use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::fs::{SeekFrom, major, minor, seek};
use rustix::io::Errno;

use super::mounts::{IMAGE_PREFIX, lower_device};
use super::requirements::{check_loop_files, find_program};
use crate::error::DriveError;

/// The size of each file system. Its file is sparse.
const SIZE: u64 = 32 << 30;
/// By default, ext4 would sync a file that replaces another, which other file systems do not.
const MOUNT_OPTIONS: &str = "loop,noauto_da_alloc,noinit_itable,nodev,nosuid";
/// `losetup --detach` only marks a device that is open for removal. The arguments are `losetup`, the image, and the
/// command that mounts the device.
const MOUNT_SCRIPT: &str = r#"device=$("$0" --find --show "$1") && exec 3<"$device" &&
    "$0" --detach "$device" && shift && exec "$@" --source "$device""#;

/// The file of a file system that is not mounted.
#[derive(Debug)]
pub(super) struct Image {
    file: File,
    path: PathBuf,
}

/// A mounted image.
#[derive(Debug)]
pub(super) struct Device {
    file: File,
    /// The folder of its lower device in `/sys`.
    counters: PathBuf,
}

impl Image {
    /// Creates an empty file next to a folder.
    fn create(folder: &Path) -> io::Result<Image> {
        let path = folder.with_file_name(format!("{IMAGE_PREFIX}{:016x}", rand::random::<u64>()));
        let file =
            File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        let image = Image { file, path };
        image.file.set_len(SIZE)?;
        Ok(image)
    }

    /// Mounts a new file system on a folder, with the folder's content, owner and mode.
    pub fn replace_folder(folder: &Path) -> Result<Device, DriveError> {
        let image = Image::create(folder)?;
        let before = folder.metadata()?;
        // The small journal and the lack of reserves keep the file short, and so its copies fast.
        let options = "-q -F -b 4096 -m 0 -J size=32 -O ^resize_inode,sparse_super2 \
                       -E nodiscard,lazy_itable_init=1,lazy_journal_init=1 -d";
        let arguments = options.split(' ').map(Path::new).chain([folder, &image.path]);
        run("mkfs.ext4", Command::new(locate("mkfs.ext4", "e2fsprogs")?).args(arguments))?;
        let device = image.mount(folder)?;
        // Databases want an empty folder.
        fs::remove_dir(folder.join("lost+found"))?;
        std::os::unix::fs::chown(folder, Some(before.uid()), Some(before.gid()))?;
        fs::set_permissions(folder, before.permissions())?;
        Ok(device)
    }

    /// Mounts it, which replays its journal.
    pub fn mount(self, folder: &Path) -> Result<Device, DriveError> {
        check_loop_files().map_err(io::Error::other)?;
        let mut command = Command::new("/bin/sh");
        command.args(["-c", MOUNT_SCRIPT]).arg(locate("losetup", "util-linux")?).arg(&self.path);
        command.arg(locate("mount", "util-linux")?);
        command.args(["-n", "-t", "ext4", "-o", MOUNT_OPTIONS, "--target"]).arg(folder);
        // If it were killed with the agent, a device without the mark could remain.
        run("mount", command.process_group(0))?;
        let number = folder.metadata()?.dev();
        let counters = lower_device(&format!("{}:{}", major(number), minor(number)))?;
        let queue = counters.join("queue");
        if fs::read_to_string(queue.join("iostats"))?.trim() != "1" {
            return Err(DriveError::NoCounters(queue.display().to_string()));
        }
        Ok(Device { file: self.file.try_clone()?, counters })
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path); // it is in a folder that the run removes
    }
}

impl Device {
    /// The number of writes that have left its cache, and whether requests are in flight.
    pub fn writes(&self) -> io::Result<(u64, bool)> {
        let text = fs::read_to_string(self.counters.join("stat"))?;
        let field = |index| text.split_whitespace().nth(index)?.parse::<u64>().ok();
        let (writes, in_flight) = field(4).zip(field(8)).ok_or(io::ErrorKind::InvalidData)?;
        Ok((writes, in_flight > 0))
    }

    /// Copies its file next to a folder. The copy is of one instant only if nothing was written meanwhile.
    pub fn copy(&self, folder: &Path) -> io::Result<Image> {
        let mut image = Image::create(folder)?;
        let mut source = &self.file;
        let mut end = 0;
        loop {
            let start = match seek(source, SeekFrom::Data(end)) {
                Err(Errno::NXIO) => return Ok(image),
                start => start?,
            };
            end = seek(source, SeekFrom::Hole(start))?;
            source.seek(io::SeekFrom::Start(start))?;
            image.file.seek(io::SeekFrom::Start(start))?;
            io::copy(&mut source.take(end - start), &mut image.file)?;
        }
    }
}

fn locate(program: &'static str, package: &'static str) -> io::Result<PathBuf> {
    find_program(program, package).map_err(io::Error::other)
}

fn run(program: &'static str, command: &mut Command) -> Result<(), DriveError> {
    let output = command.stdin(Stdio::null()).output()?;
    if output.status.success() {
        return Ok(());
    }
    let output = String::from_utf8_lossy(&output.stderr).trim().into();
    Err(DriveError::Program { program, output })
}
