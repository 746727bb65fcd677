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
const MIN_DURATION: Duration = Duration::from_millis(20);
/// Minimum number of writes, however slow they are.
const MIN_WRITES: u32 = 2000;

/// Writes a word repeatedly while another thread reads it. Returns false if the reader saw a partial write.
pub fn are_word_writes_atomic() -> io::Result<bool> {
    test_writes(WORD)
}

/// Runs the same test with writes of this many bytes.
fn test_writes(chunk_size: usize) -> io::Result<bool> {
    let memory = File::options().write(true).open("/proc/self/mem")?;
    let word = AtomicU64::new(ONE);
    let is_done = AtomicBool::new(false);
    let address = (&raw const word).addr() as u64;
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut is_atomic = true;
            while !is_done.load(Ordering::Relaxed) {
                is_atomic &= [ONE, OTHER].contains(&word.load(Ordering::Relaxed));
            }
            is_atomic
        });
        let started_at = Instant::now();
        let mut written = Ok(());
        for n in 0.. {
            if n >= MIN_WRITES && started_at.elapsed() >= MIN_DURATION || written.is_err() {
                break;
            }
            let value = if n % 2 == 0 { OTHER } else { ONE }.to_ne_bytes();
            let mut parts = value.chunks(chunk_size).zip((address..).step_by(chunk_size));
            written = parts.try_for_each(|(part, at)| memory.write_all_at(part, at));
        }
        is_done.store(true, Ordering::Relaxed);
        let is_atomic = reader.join().map_err(|_| io::Error::other("a thread was lost"))?;
        written.map(|()| is_atomic)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_writes_are_detected() {
        // With a single processor, the reader must be scheduled between two writes, so retry.
        assert!((0..100).any(|_| !test_writes(WORD / 2).unwrap()));
    }
}
