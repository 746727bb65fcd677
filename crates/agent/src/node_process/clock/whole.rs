//! Tests whether this machine writes a word of another process's memory in a single store, which `entry` relies on.
//! Real processors do; emulated ones may copy byte by byte.
//!
//! Invariant: the test writes only to this process's own memory. It can prove that writes are split, but can only
//! make it likely that they are not.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::entry::WORD;

/// The two values differ in every byte.
const ONE: u64 = 0x0123_4567_89ab_cdef;
const OTHER: u64 = !ONE;
const TRIAL: Duration = Duration::from_millis(20);
/// Minimum number of writes, however slow they are.
const WRITINGS: u32 = 2000;

/// Writes a word repeatedly while another thread reads it. Returns false if the reader saw a partial write.
pub fn words_are_written_whole() -> io::Result<bool> {
    trial(WORD)
}

/// Runs the same test with writes of this many bytes.
fn trial(at_once: usize) -> io::Result<bool> {
    let memory = File::options().write(true).open("/proc/self/mem")?;
    let (word, over) = (AtomicU64::new(ONE), AtomicBool::new(false));
    let address = (&raw const word).addr() as u64;
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut whole = true;
            while !over.load(Ordering::Relaxed) {
                whole &= [ONE, OTHER].contains(&word.load(Ordering::Relaxed));
            }
            whole
        });
        let began = Instant::now();
        let mut written = Ok(());
        for n in 0.. {
            if n >= WRITINGS && began.elapsed() >= TRIAL || written.is_err() {
                break;
            }
            let value = if n % 2 == 0 { OTHER } else { ONE }.to_ne_bytes();
            let mut parts = value.chunks(at_once).zip((address..).step_by(at_once));
            written = parts.try_for_each(|(part, at)| memory.write_all_at(part, at));
        }
        over.store(true, Ordering::Relaxed);
        let whole = reader.join().map_err(|_| io::Error::other("a thread was lost"))?;
        written.map(|()| whole)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_writes_are_detected() {
        // With a single processor, the reader must be scheduled between two writes, so retry.
        assert!((0..100).any(|_| !trial(WORD / 2).unwrap()));
    }
}
