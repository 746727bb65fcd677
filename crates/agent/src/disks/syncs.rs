//! A FUSE layer that passes all requests on to the folder below it, and holds back the syncs. The kernel sends the same
//! request for `fsync`, `fdatasync`, `msync`, `O_DSYNC` and io_uring.

use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use fuse_backend_rs::abi::fuse_abi::Opcode;
use fuse_backend_rs::api::server::Server;
use fuse_backend_rs::passthrough::{Config, PassthroughFs};
use fuse_backend_rs::transport::{FuseBuf, FuseDevWriter, Reader};
use parking_lot::{Condvar, Mutex};
use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount};

use super::files::Root;
use super::mounts::FUSE_TYPE;
use firedrill_core::condition::Stall;

/// The size of the buffers: that of the largest message, and its headers.
const BUFFER: usize = (1 << 20) + 2 * PAGE;
const PAGE: usize = 4096;
/// The lengths of the headers before the data of a request, of a write, and of an answer.
const REQUEST_HEADER: usize = 40;
const WRITE_HEADER: usize = 80;
const ANSWER_HEADER: usize = 16;
/// How often a waiting sync checks whether its process was killed. The kernel does not end it without an answer.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Decides on the syncs of one node.
#[derive(Debug, Default)]
pub(super) struct Gate {
    state: Mutex<GateState>,
    changed: Condvar,
}

#[derive(Debug, Default, Clone, Copy)]
pub(super) struct GateState {
    stall: Stall,
    pub affected: u64,
    pub waiting: u64,
}

impl Gate {
    pub fn set(&self, stall: Stall) {
        self.state.lock().stall = stall;
        self.changed.notify_all();
    }

    pub fn state(&self) -> GateState {
        *self.state.lock()
    }

    /// Returns when a sync may continue, or has to fail.
    fn pass(&self, is_killed: impl Fn() -> bool) -> Result<(), Errno> {
        let mut state = self.state.lock();
        let started_at = Instant::now();
        state.affected += u64::from(!state.stall.is_healthy());
        state.waiting += 1;
        let result = loop {
            let Stall { latency, blocks, fails } = state.stall;
            let left = latency.map(|span| span.0.saturating_sub(started_at.elapsed()));
            let left = if blocks { Duration::MAX } else { left.unwrap_or_default() };
            if left.is_zero() {
                break if fails { Err(Errno::IO) } else { Ok(()) };
            } else if is_killed() {
                break Err(Errno::INTR);
            }
            self.changed.wait_for(&mut state, left.min(POLL_INTERVAL));
        };
        state.waiting -= 1;
        result
    }
}

/// Whether SIGKILL is pending for a thread.
fn is_killed(thread: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default();
    let pending = status.lines().filter_map(|line| {
        let mask = line.strip_prefix("SigPnd:").or(line.strip_prefix("ShdPnd:"))?;
        u64::from_str_radix(mask.trim(), 16).ok()
    });
    pending.fold(0, |all, mask| all | mask) & (1 << 8) != 0
}

struct Session {
    device: File,
    server: Server<PassthroughFs>,
    gate: Arc<Gate>,
    _lower: Root,
}

/// Mounts the layer on a folder. Its thread ends with the last user of the mount.
pub(super) fn cover(path: &Path, gate: Arc<Gate>) -> io::Result<()> {
    let lower = Root::open(path)?;
    let root_dir = lower.path().display().to_string();
    let config = Config { root_dir, xattr: true, ..Config::default() };
    let server = Server::new(PassthroughFs::new(config)?);
    let device = File::options().read(true).write(true).open("/dev/fuse")?;
    let options = CString::new(format!(
        "fd={},rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions",
        device.as_raw_fd()
    ))?;
    mount("firedrill", path, FUSE_TYPE, MountFlags::NODEV | MountFlags::NOSUID, &*options)?;
    let session = Arc::new(Session { device, server, gate, _lower: lower });
    thread::Builder::new().name("fuse".into()).spawn(move || session.run()).map(drop)
}

/// The part of a buffer in which the data after a header starts at a page, as `O_DIRECT` requires.
fn aligned(buffer: &mut [u8], header: usize) -> &mut [u8] {
    let start = buffer[header..].as_ptr().addr().wrapping_neg() % PAGE;
    &mut buffer[start..]
}

fn field(request: &[u8], offset: usize) -> u32 {
    let bytes = request.get(offset..).and_then(|rest| rest.first_chunk());
    bytes.map_or(0, |bytes| u32::from_ne_bytes(*bytes))
}

impl Session {
    fn run(self: Arc<Self>) {
        let mut input = vec![0; BUFFER];
        let mut output = vec![0; BUFFER];
        let input = aligned(&mut input, WRITE_HEADER);
        let output = aligned(&mut output, ANSWER_HEADER);
        loop {
            let request = match (&self.device).read(input).map_err(|e| Errno::from_io_error(&e)) {
                Ok(length) => &mut input[..length],
                Err(Some(Errno::NOENT | Errno::INTR | Errno::AGAIN)) => continue,
                Err(_) => return,
            };
            match Opcode::from(field(request, 4)) {
                Opcode::Fsync | Opcode::Fsyncdir => {
                    let session = self.clone();
                    let copy = request.to_vec();
                    if thread::Builder::new().spawn(move || session.sync(copy)).is_err() {
                        self.sync(request.to_vec());
                    }
                }
                Opcode::Open | Opcode::Create => {
                    // A sync follows each write anyway, and only that one passes the gate.
                    let flags = field(request, REQUEST_HEADER) & !OFlags::SYNC.bits();
                    request[REQUEST_HEADER..][..4].copy_from_slice(&flags.to_ne_bytes());
                    self.answer(request, output);
                }
                _ => self.answer(request, output),
            }
        }
    }

    fn sync(&self, mut request: Vec<u8>) {
        let Err(error) = self.gate.pass(|| is_killed(field(&request, 32))) else {
            return self.answer(&mut request, &mut [0; ANSWER_HEADER]);
        };
        let header = [ANSWER_HEADER as i32, -error.raw_os_error()].map(i32::to_ne_bytes).concat();
        // The caller may be gone.
        let _ = (&self.device).write(&[&header, &request[8..16]].concat());
    }

    fn answer(&self, request: &mut [u8], output: &mut [u8]) {
        let reader = Reader::<()>::from_fuse_buffer(FuseBuf::new(request));
        let writer = FuseDevWriter::new(self.device.as_raw_fd(), output);
        if let (Ok(reader), Ok(writer)) = (reader, writer) {
            // The server reports errors to the caller, unless that is gone.
            let _ = self.server.handle_message(reader, writer.into(), None, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    #[test]
    fn gate_delays_fails_and_blocks_syncs() {
        let gate = Gate::default();
        let latency = Some(Span::millis(30));
        assert_eq!((gate.pass(|| false), gate.state().affected), (Ok(()), 0));
        gate.set(Stall { latency, fails: true, blocks: false });
        let started_at = Instant::now();
        assert_eq!(gate.pass(|| false), Err(Errno::IO));
        assert!(started_at.elapsed() >= Duration::from_millis(30));
        gate.set(Stall { blocks: true, ..Stall::default() });
        assert_eq!(gate.pass(|| true), Err(Errno::INTR));
        thread::scope(|scope| {
            let sync = scope.spawn(|| gate.pass(|| false));
            while gate.state().waiting == 0 {
                thread::yield_now();
            }
            gate.set(Stall::default());
            assert_eq!(sync.join().unwrap(), Ok(()));
        });
        assert_eq!((gate.state().affected, gate.state().waiting), (3, 0));
    }
}
