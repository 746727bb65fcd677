//! The code that is written into the unused space after a vDSO. It calls the kernel's own function, and adds an
//! offset to the wall clock until the monotonic clock reaches a deadline. `stub.lst` is its listing.
//!
//! The skew therefore reverts without the holder, which only extends the deadline. Monotonic clocks, errors and null
//! arguments are passed through unchanged. The stub calls the original function through a trampoline: a copy of the
//! overwritten instruction and those before it. Precision, clock sources and fallbacks thus remain those of the
//! kernel.
//!
//! The offset and the deadline are in one of four slots; the generation byte selects the current one. A writer fills
//! the next slot and then increments the byte. A reader repeats its read if the byte has changed, so it never mixes two
//! updates. This relies only on single bytes being written atomically.
//!
//! Invariant: the code is the same for all processes of a machine; only the offset and the deadline differ. Pure.

use std::ops::Range;

use iced_x86::{FlowControl, Instruction};

use super::entry::{self, JUMP, Site, WORD};
use super::vdso::Vdso;
use crate::error::VdsoError;
use firedrill_core::condition::ClockSkew;

const LISTING: &str = include_str!("stub.lst");

/// Marks a complete stub. Its last byte changes with the listing.
const MAGIC: &[u8; 8] = b"fdskew\0\x01";
/// Offset of the generation byte, which selects the current slot.
const GENERATION: usize = 0x08;
const SLOTS: usize = 0x20;
const SLOT: usize = 0x20;
const SLOT_COUNT: usize = 4;
const MUTABLE: Range<usize> = GENERATION..SLOTS + SLOT_COUNT * SLOT;
/// Offsets of the listing and of its functions, to which the gates lead.
const CODE: usize = 0xb0;
const CLOCK_GETTIME: usize = 0xb0;
const GETTIMEOFDAY: usize = 0x155;
const TIME: usize = 0x19f;
/// Offsets and size of the trampolines, which the listing calls.
const ORIGINAL_CLOCK_GETTIME: usize = 0x1d0;
const ORIGINAL_GETTIMEOFDAY: usize = 0x230;
const TRAMPOLINE: usize = 0x60;
/// Offset and size of the gates. Each undoes the effects of its function's instructions before the jump.
const GATES: usize = 0x290;
const GATE: usize = 0x28;
const SIZE: usize = GATES + 3 * GATE;

/// A word of a function, in its original form and with the jump.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Patch {
    /// Offset in the image.
    pub at: usize,
    /// Original bytes.
    pub original: [u8; WORD],
    /// Bytes with the jump.
    pub diverted: [u8; WORD],
}

/// The stub for the vDSO of one machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stub {
    /// Offset in the image.
    pub base: usize,
    /// Contents, with an offset of zero.
    pub bytes: Vec<u8>,
    /// The words to overwrite in the time functions.
    pub patches: Vec<Patch>,
}

/// State of a process's vDSO.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// Unmodified.
    Pristine,
    /// No function leads to the stub, and the stub is incomplete: its writer was killed.
    Unfinished,
    /// The stub is complete.
    Patched {
        /// Number of diverted functions.
        diverted: usize,
        /// Value of the generation byte.
        generation: u8,
        /// Offset of the clock.
        offset: ClockSkew,
        /// Deadline in nanoseconds of the monotonic clock.
        deadline: u64,
    },
    /// Modified by another program, or a different image.
    Foreign,
}

impl Stub {
    /// Creates the stub for this image. The error says which function was not understood.
    pub fn new(vdso: &Vdso) -> Result<Stub, VdsoError> {
        Stub::from_listing(vdso, LISTING)
    }

    /// Creates a stub from another listing, so that tests can check that they detect a broken one.
    pub(super) fn from_listing(vdso: &Vdso, listing: &str) -> Result<Stub, VdsoError> {
        let room = [&vdso.room, &vdso.wider_room].into_iter().find(|room| room.len() >= SIZE);
        let base = room.ok_or(VdsoError::NoSpace(SIZE))?.start;
        let mut stub = Stub { base, bytes: vec![0; SIZE], patches: vec![] };
        stub.put(0, SIZE, MAGIC)
            .and(stub.put(CODE, SIZE, &assemble(listing)?))
            .ok_or(VdsoError::StubTooLong)?;
        let functions = [
            (
                "clock_gettime",
                Some(&vdso.clock_gettime),
                CLOCK_GETTIME,
                Some(ORIGINAL_CLOCK_GETTIME),
            ),
            ("gettimeofday", vdso.gettimeofday.as_ref(), GETTIMEOFDAY, Some(ORIGINAL_GETTIMEOFDAY)),
            ("time", vdso.time.as_ref(), TIME, None),
        ];
        for (n, (name, function, to, trampoline)) in functions.into_iter().enumerate() {
            let Some(function) = function else { continue };
            let unsupported = || VdsoError::UnsupportedFunction(name);
            let site = entry::site(&vdso.bytes, &vdso.text, function).ok_or_else(unsupported)?;
            stub.divert(vdso, function, &site, (GATES + n * GATE, to, trampoline))
                .ok_or_else(unsupported)?;
        }
        Ok(stub)
    }

    fn divert(
        &mut self,
        vdso: &Vdso,
        function: &Range<usize>,
        site: &Site,
        (gate, to, trampoline): (usize, usize, Option<usize>),
    ) -> Option<()> {
        if let Some(trampoline) = trampoline {
            let mut code = vec![];
            for instruction in entry::decoder(&vdso.bytes, &(function.start..site.end)).iter() {
                code.extend(relocated(
                    &vdso.bytes,
                    &instruction,
                    self.base + trampoline + code.len(),
                )?);
            }
            code.extend(jump(self.base + trampoline + code.len(), site.end)?);
            self.put(trampoline, TRAMPOLINE, &code)?;
        }
        let mut code = site.undo.clone();
        code.extend(jump(gate + code.len(), to)?);
        self.put(gate, GATE, &code)?;
        let original: [u8; WORD] = vdso.bytes.get(site.word..site.word + WORD)?.try_into().ok()?;
        let mut diverted = original;
        let within = site.at - site.word;
        diverted.get_mut(within..within + JUMP)?.copy_from_slice(&jump(site.at, self.base + gate)?);
        self.patches.push(Patch { at: site.word, original, diverted });
        Some(())
    }

    fn put(&mut self, at: usize, max_length: usize, code: &[u8]) -> Option<()> {
        if code.len() > max_length {
            return None;
        }
        let place = self.bytes.get_mut(at..at + code.len())?;
        place.copy_from_slice(code);
        Some(())
    }

    /// Returns the part of the image that contains the stub.
    pub fn place(&self) -> Range<usize> {
        self.base..self.base + self.bytes.len()
    }

    /// Returns the offset and contents of the bytes that mark the stub as complete.
    pub fn magic(&self) -> (usize, &'static [u8]) {
        (self.base, MAGIC)
    }

    /// Returns the writes that set an offset and a deadline, in order: first the slot, then the generation byte.
    pub fn offset_writes(
        &self,
        generation: u8,
        offset: ClockSkew,
        deadline: u64,
    ) -> [(usize, Vec<u8>); 2] {
        let generation = generation.wrapping_add(1);
        let nanoseconds = offset.nanoseconds();
        let seconds = nanoseconds.div_euclid(1_000_000_000);
        let rest = nanoseconds.rem_euclid(1_000_000_000);
        let slot = [seconds.to_le_bytes(), rest.to_le_bytes(), deadline.to_le_bytes()].concat();
        [(self.base + slot_of(generation), slot), (self.base + GENERATION, vec![generation])]
    }

    /// Returns true if the image was not modified since its functions were restored. `generation` is the value of the
    /// generation byte at that time.
    pub fn is_unchanged(&self, image: &[u8], generation: u8) -> bool {
        let restored = |s: &Patch| image.get(s.at..s.at + WORD) == Some(&s.original[..]);
        image.get(self.base + GENERATION) == Some(&generation) && self.patches.iter().all(restored)
    }

    /// Compares a process's image with the machine's vDSO.
    pub fn state(&self, vdso: &Vdso, image: &[u8]) -> State {
        if image == vdso.bytes {
            return State::Pristine;
        }
        let place = self.place();
        let mut unpatched = image.to_vec();
        let mut diverted = 0;
        for patch in &self.patches {
            let Some(word) = unpatched.get_mut(patch.at..patch.at + WORD) else {
                return State::Foreign;
            };
            diverted += usize::from(word == patch.diverted);
            if word == patch.diverted {
                word.copy_from_slice(&patch.original);
            }
        }
        let Some(stub) = image.get(place.clone()) else { return State::Foreign };
        let (Some(room), Some(original)) =
            (unpatched.get_mut(place.clone()), vdso.bytes.get(place))
        else {
            return State::Foreign;
        };
        room.copy_from_slice(original);
        if unpatched != vdso.bytes {
            return State::Foreign;
        }
        let same = |part: Range<usize>| stub.get(part.clone()) == self.bytes.get(part);
        match (same(0..MAGIC.len()), same(MUTABLE.end..SIZE)) {
            (true, true) => read_state(stub, diverted).unwrap_or(State::Foreign),
            (false, _) if diverted == 0 => State::Unfinished,
            _ => State::Foreign,
        }
    }
}

fn slot_of(generation: u8) -> usize {
    SLOTS + usize::from(generation) % SLOT_COUNT * SLOT
}

fn read_state(stub: &[u8], diverted: usize) -> Option<State> {
    let generation = *stub.get(GENERATION)?;
    let word = |n: usize| {
        let at = slot_of(generation) + n * 8;
        Some(i64::from_le_bytes(stub.get(at..at + 8)?.try_into().ok()?))
    };
    let offset = word(0)?.checked_mul(1_000_000_000)?.checked_add(word(1)?)?;
    let by = std::time::Duration::from_nanos(offset.unsigned_abs());
    let offset = if offset < 0 { ClockSkew::behind(by) } else { ClockSkew::ahead(by) }?;
    Some(State::Patched { diverted, generation, offset, deadline: word(2)?.cast_unsigned() })
}

/// Assembles a listing: the bytes are in the second column of each line that begins with an address.
fn assemble(listing: &str) -> Result<Vec<u8>, VdsoError> {
    let mut code = vec![];
    for line in listing.lines() {
        let (bytes, _) = columns(line).unwrap_or_default();
        for byte in bytes.split(' ').filter(|byte| !byte.is_empty()) {
            let invalid = |cause| VdsoError::InvalidListing { line: line.into(), cause };
            code.push(u8::from_str_radix(byte, 16).map_err(invalid)?);
        }
    }
    Ok(code)
}

/// Returns the bytes and the mnemonic in a line of a listing: `  b2  74 0e    je short 00c2h    ; ...`.
pub(super) fn columns(line: &str) -> Option<(&str, &str)> {
    let line = line.strip_prefix("  ")?;
    let (_, rest) = line.trim_start().split_once("  ")?;
    let (bytes, text) = rest.split_once("  ")?;
    Some((bytes, text.split(';').next().unwrap_or_default().trim()))
}

fn jump(from: usize, to: usize) -> Option<[u8; JUMP]> {
    let [a, b, c, d] = distance(from + JUMP, to)?;
    Some([0xe9, a, b, c, d])
}

fn distance(from: usize, to: usize) -> Option<[u8; 4]> {
    let distance = i64::try_from(to).ok()?.checked_sub(i64::try_from(from).ok()?)?;
    Some(i32::try_from(distance).ok()?.to_le_bytes())
}

/// Returns an instruction's bytes for the address `at`, with the same effect. Supports only the instructions that
/// `entry` selects.
fn relocated(image: &[u8], instruction: &Instruction, at: usize) -> Option<Vec<u8>> {
    let ip = usize::try_from(instruction.ip()).ok()?;
    let mut code = image.get(ip..ip + instruction.len())?.to_vec();
    let branch_to = || usize::try_from(instruction.near_branch_target()).ok();
    match instruction.flow_control() {
        FlowControl::ConditionalBranch => {
            // In `7x rel8` and `0f 8x rel32`, the last four bits of the opcode are the condition.
            let opcode = code.iter().find(|byte| !matches!(byte, 0x0f | 0x2e | 0x3e))?;
            let mut long = vec![0x0f, 0x80 | opcode & 0x0f];
            long.extend(distance(at + 6, branch_to()?)?);
            Some(long)
        }
        FlowControl::UnconditionalBranch => Some(jump(at, branch_to()?)?.to_vec()),
        _ if instruction.is_ip_rel_memory_operand() => {
            // The vDSO's data is mapped before the image, so addresses wrap.
            let target = instruction.ip_rel_memory_address();
            let by = target.wrapping_sub((at + code.len()) as u64).cast_signed();
            let by = i32::try_from(by).ok()?.to_le_bytes();
            let end = code.len();
            let part = entry::displacement(image, ip..ip + end)?;
            code.get_mut(part)?.copy_from_slice(&by);
            Some(code)
        }
        _ => Some(code),
    }
}
