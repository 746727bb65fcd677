//! One data folder of a node, with the layers that its faults need: an image for power losses, and above that a FUSE
//! layer for stalls. Damage needs neither.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{AtFlags, CWD, StatxFlags, fsync, makedev, statx, syncfs};

use super::files::{Listing, Root};
use super::image::{Device, Image};
use super::mounts;
use super::protocol::Folder;
use super::syncs::{self, Gate};
use crate::error::DriveError;
use firedrill_host::tree;

/// A file that exists only while the node is stopped.
const CANARY: &str = ".firedrill-canary";
const CANARY_TEXT: &[u8] = b"never synced\n";

#[derive(Debug)]
pub(super) struct Disk {
    pub folder: Folder,
    /// Its files when the load began.
    pub before_load: Listing,
    /// How much of each was used then, if one may be damaged.
    pub used_before_load: BTreeMap<PathBuf, u64>,
    pub device: Option<Device>,
    /// What a power loss has left, until it replaces the device.
    pub copy: Option<Image>,
    gate: Arc<Gate>,
    /// The folder below the FUSE layer, if there is one.
    lower: Option<Root>,
    /// The ID of the mount at its path.
    mount: u64,
}

impl Disk {
    pub fn attach(folder: Folder, gate: Arc<Gate>) -> Result<Disk, DriveError> {
        let path = &folder.path;
        if folder.faults.needs_mount() && tree::check_no_mounts(path).is_err() || path.is_symlink()
        {
            return Err(DriveError::Foreign(folder.path));
        }
        let device = folder.faults.is_off.then(|| Image::replace_folder(path)).transpose()?;
        let (before_load, used_before_load, copy, lower) = Default::default();
        let mut disk =
            Disk { folder, before_load, used_before_load, device, copy, gate, lower, mount: 0 };
        disk.cover()?;
        Ok(disk)
    }

    /// Adds the FUSE layer, if its faults need that.
    fn cover(&mut self) -> Result<(), DriveError> {
        let path = &self.folder.path;
        if !self.folder.faults.stall.is_healthy() {
            self.lower = Some(Root::open(path)?);
            syncs::cover(path, self.gate.clone())?;
        }
        self.mount = tree::mount_of(path)?;
        Ok(())
    }

    /// Opens the folder, below the FUSE layer. Fails if its path now leads elsewhere.
    pub fn root(&self) -> Result<Root, DriveError> {
        let path = &self.folder.path;
        let is_own = !self.folder.faults.needs_mount() || mounts::are_own(path);
        if tree::mount_of(path)? != self.mount || !is_own {
            return Err(DriveError::Foreign(path.clone()));
        }
        Ok(Root::open(&self.lower.as_ref().map_or(path.clone(), Root::path))?)
    }

    /// The device that the node sees.
    pub fn device_number(&self) -> Result<u64, DriveError> {
        let found = statx(CWD, &self.folder.path, AtFlags::STATX_DONT_SYNC, StatxFlags::empty())?;
        Ok(makedev(found.stx_dev_major, found.stx_dev_minor))
    }

    pub fn sync(&mut self) -> Result<(), DriveError> {
        let root = self.root()?;
        self.before_load = root.list();
        self.used_before_load = if self.folder.faults.is_damaged {
            let used = |path: &PathBuf| Some((path.clone(), root.used_length(path).ok()?));
            self.before_load.keys().filter_map(used).collect()
        } else {
            BTreeMap::new()
        };
        Ok(self.device.as_ref().map_or(Ok(()), |_| syncfs(&root.0))?)
    }

    /// Makes the kernel forget what it knows through the FUSE layer, after a change below it.
    pub fn renew_layer(&mut self) -> Result<(), DriveError> {
        if self.lower.is_some() {
            self.root()?;
            mounts::detach(&self.folder.path)?;
            self.cover()?;
        }
        Ok(())
    }

    /// Saves the lengths and names of the files, but not their new content, as ext4 does every few seconds. A file that
    /// is being rewritten is then empty. Otherwise the cut is worse without this, because it loses renames.
    pub fn commit_journal(&self) -> Result<(), DriveError> {
        let root = self.root()?;
        let path = root.path().join(CANARY);
        fs::File::create_new(&path)?;
        fs::remove_file(path)?;
        Ok(fsync(&root.0)?)
    }

    /// Writes the canary, and copies the device.
    pub fn copy(&self, device: &Device) -> Result<Image, DriveError> {
        let root = self.root()?;
        let canary = root.path().join(CANARY);
        fs::File::create_new(&canary)?.write_all(CANARY_TEXT)?;
        let copy = device.copy(&self.folder.path);
        fs::remove_file(canary)?;
        Ok(copy?)
    }

    /// Mounts the copy in place of the device. Returns how many bytes each file has lost.
    pub fn replace(&mut self, copy: Image) -> Result<Vec<(String, u64)>, DriveError> {
        let old = self.root()?;
        let path = self.folder.path.clone();
        mounts::release(&path)?;
        self.device = Some(copy.mount(&path)?);
        let new = Root::open(&path)?;
        let canary = new.path().join(CANARY);
        let has_survived = fs::read(&canary).is_ok_and(|text| text == CANARY_TEXT);
        let _ = fs::remove_file(canary); // usually its name is lost, too
        self.cover()?;
        if has_survived {
            return Err(DriveError::CanarySurvived(self.name()));
        }
        let mut files = vec![];
        for file in old.changed_since(&self.before_load).into_keys() {
            let name = Path::new(&self.folder.name).join(&file).display().to_string();
            files.push((name, old.lost_in(&new, &file)?));
        }
        files.retain(|(_, bytes)| *bytes > 0);
        Ok(files)
    }

    /// Its name in messages.
    pub fn name(&self) -> String {
        if self.folder.name.is_empty() { "{data}".into() } else { self.folder.name.clone() }
    }
}
