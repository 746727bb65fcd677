//! A TAP device in front of an interface (see the kernel's `networking/tuntap`). The kernel removes it when its file
//! descriptor closes.

use std::fs::create_dir_all;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;

use rustix::fs::{CWD, FileType, Mode, makedev, mknodat};
use tappers::Interface as Name;

use super::queue::InterfaceId;
use crate::network::devices::{allow_asymmetric_routing, bring_up, index_of};
use crate::network::interfaces::{DEVICE_PREFIX, Interface};
use crate::network::netfilter::Device;

/// Queue length of the device in frames: enough for a burst of a few milliseconds.
const QUEUE: u32 = 10_000;
/// The folder and path of the device file, and its device number (the kernel's `admin-guide/devices`).
const TUN: (&str, &str) = ("/dev/net", "/dev/net/tun");
const TUN_NUMBER: (u32, u32) = (10, 200);

pub(super) struct Tap {
    device: tappers::linux::Tap,
    name: String,
    index: u32,
    interface_id: InterfaceId,
}

impl std::fmt::Debug for Tap {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Tap").field("name", &self.name).field("line", &self.interface_id).finish()
    }
}

/// A TAP device for feature tests. The kernel removes it when this value is dropped or the process exits.
pub(in crate::network) struct TestTap {
    _device: tappers::linux::Tap,
    name: String,
}

impl TestTap {
    pub fn open() -> io::Result<TestTap> {
        create_tun_file();
        let name = format!("{DEVICE_PREFIX}-try");
        Ok(TestTap { _device: open(&name)?, name })
    }

    pub fn name(&self) -> &str {
        &self.name
    }
}

impl Tap {
    pub(super) fn attach(interface: &Interface, hardware: [u8; 6]) -> io::Result<Tap> {
        let name = format!("{DEVICE_PREFIX}{}", interface.index);
        let device = open(&name)?;
        device.set_nonblocking(true)?;
        let index = index_of(&name)?;
        bring_up(index, interface.mtu, QUEUE)?;
        allow_asymmetric_routing(index)?;
        Ok(Tap {
            device,
            name,
            index,
            interface_id: InterfaceId { interface: interface.index, hardware },
        })
    }

    pub(super) fn is_attached_to(&self, interface: &Interface) -> bool {
        self.interface_id.interface == interface.index
            && Some(self.interface_id.hardware) == interface.ethernet
    }

    pub(super) fn device(&self) -> Device {
        Device { index: self.index, name: self.name.clone() }
    }

    pub(super) fn interface_id(&self) -> InterfaceId {
        self.interface_id
    }
}

impl AsFd for Tap {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.device.as_fd()
    }
}

/// Creates the device file for TAP devices if the container lacks it. If that is not allowed, the later `open`
/// reports the error.
fn create_tun_file() {
    let (folder, file) = TUN;
    if Path::new(file).exists() || create_dir_all(folder).is_err() {
        return;
    }
    let mode = Mode::RUSR | Mode::WUSR;
    let made =
        mknodat(CWD, file, FileType::CharacterDevice, mode, makedev(TUN_NUMBER.0, TUN_NUMBER.1));
    if let Err(cause) = made {
        tracing::debug!("cannot create {file}: {cause}");
    }
}

fn open(name: &str) -> io::Result<tappers::linux::Tap> {
    tappers::linux::Tap::new_named(Name::new(name)?)
}
