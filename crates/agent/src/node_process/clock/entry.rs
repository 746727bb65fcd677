//! Finds where a function can be diverted while threads execute it: one instruction near the entry that a jump can
//! overwrite.
//!
//! Threads need not be stopped, for two reasons.
//!
//! First, the five bytes of the jump lie *within one instruction*. No thread's next instruction can be inside it, and
//! neither can an address to which a signal handler, a coroutine or a return will jump. A thread before the
//! instruction takes the old path or the new one; a thread after it continues in unchanged code.
//!
//! Second, all bytes change *at once*. They lie within 16 aligned bytes, the unit in which a processor fetches code,
//! and one store of eight bytes writes them. x86 guarantees that such a store is atomic for every reader (Intel's
//! manual, volume 3, "guaranteed atomic operations"). For asynchronous cross-modifying code, AMD's manual (volume 2)
//! guarantees this for an aligned word, which is therefore preferred. Java's HotSpot patches method entries the same
//! way.
//!
//! The kernel copies the eight bytes with `memcpy`, which must be a single store. On processors where it uses `rep
//! movsb`, no manual guarantees that. It was measured instead: 4 billion reads during 1.5 million writes on an AMD
//! EPYC, none mixed. An end-to-end test measures it, and `atomic_write` checks it on each machine before
//! firedrill writes to other processes. Emulated processors do not have this property: QEMU without KVM fetches an
//! instruction in pieces, and a thread there was seen to execute half a jump. Clock skew is not supported on such
//! machines.
//!
//! The entry itself is rarely suitable: it is `push rbp`, a single byte. The instructions before the jump have thus
//! already run when the diversion begins, and the diversion first undoes their effects (`Site::undo`). Functions
//! where that is impossible are rejected: the arguments must be unchanged, and every callee-saved register must be
//! saved before it is overwritten.
//!
//! Invariant: pure. A site is returned only if all code before it was decoded and understood.

use std::ops::Range;

use iced_x86::{
    ConditionCode, Decoder, DecoderOptions, FlowControl, Instruction, InstructionInfoFactory,
    Mnemonic, OpAccess, OpKind, Register,
};

/// Number of aligned code bytes that a processor fetches at once.
const BLOCK: usize = 16;
/// Length of `jmp rel32`.
pub const JUMP: usize = 5;
/// Number of bytes written at once.
pub const WORD: usize = 8;

/// The location where a function is diverted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Site {
    /// Offset of the jump.
    pub at: usize,
    /// Offset of the eight bytes to write. They contain the jump and lie within one fetch block.
    pub word: usize,
    /// End offset of the overwritten instruction.
    pub end: usize,
    /// Code that restores the state at the function's entry.
    pub undo: Vec<u8>,
}

/// Finds a site in `function`, whose code is part of `text` in `image`. Returns `None` if no instruction is suitable.
pub fn site(image: &[u8], text: &Range<usize>, function: &Range<usize>) -> Option<Site> {
    let mut prologue = Prologue::default();
    let mut second_best = None;
    for instruction in decoder(image, function).iter() {
        let at = usize::try_from(instruction.ip()).ok()?;
        let end = at + instruction.len();
        if is_movable(&instruction)
            && instruction.len() >= JUMP
            && let Some(word) = word_offset(at)
            && let Some(undo) = prologue.undo()
            && !is_entered(image, text, function.start, end)
        {
            let site = Site { at, word, end, undo };
            if word % WORD == 0 {
                return Some(site);
            }
            second_best = second_best.or(Some(site));
        }
        if !prologue.record(&instruction) {
            break;
        }
    }
    second_best
}

/// Returns a decoder for a part of the image.
pub fn decoder<'a>(image: &'a [u8], part: &Range<usize>) -> Decoder<'a> {
    let code = image.get(part.clone()).unwrap_or_default();
    Decoder::with_ip(64, code, part.start as u64, DecoderOptions::NONE)
}

/// Returns the position of an instruction's four-byte displacement, relative to its start.
pub fn displacement(image: &[u8], instruction: Range<usize>) -> Option<Range<usize>> {
    let mut decoder = decoder(image, &instruction);
    let decoded = decoder.decode();
    let offsets = decoder.get_constant_offsets(&decoded);
    let start = offsets.displacement_offset();
    (offsets.displacement_size() == 4).then(|| start..start + 4)
}

/// Returns the offset of the eight bytes to write so that the five at `at` change atomically, aligned if possible.
/// `None` if the five bytes cross a fetch block.
fn word_offset(at: usize) -> Option<usize> {
    let aligned = at / WORD * WORD;
    let block = at / BLOCK * BLOCK;
    if at + JUMP <= aligned + WORD {
        return Some(aligned);
    }
    (at + JUMP <= block + BLOCK).then(|| at.min(block + BLOCK - WORD))
}

/// Returns true if the instruction works at another address once its displacement is adjusted (`stub::relocated`).
fn is_movable(instruction: &Instruction) -> bool {
    match instruction.flow_control() {
        FlowControl::Next => true,
        FlowControl::ConditionalBranch => instruction.is_jcc_short_or_near(),
        FlowControl::UnconditionalBranch => instruction.is_jmp_short_or_near(),
        _ => false,
    }
}

/// Returns true if any code branches to an address between `start` and `end`. Calls can then reach the site without
/// the instructions before it.
fn is_entered(image: &[u8], text: &Range<usize>, start: usize, end: usize) -> bool {
    decoder(image, text).iter().any(|i| {
        let branch = i.is_jcc_short_or_near() || i.is_jmp_short_or_near() || i.is_call_near();
        let to = i.near_branch_target();
        branch && to > start as u64 && to < end as u64
    })
}

/// Effects of the instructions since the entry.
#[derive(Debug, Default)]
struct Prologue {
    /// Registers on the stack, in the order in which they were pushed.
    pushed: Vec<Register>,
    /// Number of pushed registers when `rbp` became the frame pointer.
    frame: Option<usize>,
    /// Whether the stack pointer has moved since the last push. This is accepted only with a frame pointer.
    moved: bool,
    /// The comparison that the next branch depends on.
    compared: Option<Instruction>,
}

impl Prologue {
    /// Records the effects of an instruction. Returns false if they cannot be undone, or if some calls do not reach
    /// the code after it.
    fn record(&mut self, instruction: &Instruction) -> bool {
        let i = instruction;
        let is = |n: u32, register: Register| {
            i.op_count() > n && i.op_kind(n) == OpKind::Register && i.op_register(n) == register
        };
        let compared = std::mem::take(&mut self.compared);
        match i.mnemonic() {
            Mnemonic::Endbr64 | Mnemonic::Nop => true,
            Mnemonic::Push if i.op0_kind() == OpKind::Register && !self.moved => {
                self.pushed.push(i.op0_register());
                i.op0_register().is_gpr64()
            }
            Mnemonic::Mov if is(0, Register::RBP) && is(1, Register::RSP) => {
                self.frame = Some(self.pushed.len());
                self.pushed.last() == Some(&Register::RBP)
            }
            Mnemonic::Sub | Mnemonic::And if is(0, Register::RSP) => {
                self.moved = true;
                self.frame.is_some()
            }
            _ if i.is_jcc_short_or_near() => compared.is_some_and(|c| skips_no_wall_clock(&c, i)),
            _ if i.flow_control() != FlowControl::Next => false,
            mnemonic => {
                if matches!(mnemonic, Mnemonic::Cmp | Mnemonic::Test) {
                    self.compared = Some(*i);
                }
                self.changes_only_what_is_saved(i)
            }
        }
    }

    /// Returns true if the instruction changes neither memory, the stack nor the arguments, and only callee-saved
    /// registers that are already saved.
    fn changes_only_what_is_saved(&self, instruction: &Instruction) -> bool {
        use Register::{R12, R13, R14, R15, RBX, RDI, RSI};
        let mut factory = InstructionInfoFactory::new();
        let info = factory.info(instruction);
        let writes = |access: OpAccess| {
            !matches!(
                access,
                OpAccess::Read | OpAccess::CondRead | OpAccess::NoMemAccess | OpAccess::None
            )
        };
        let registers = info.used_registers().iter().filter(|used| writes(used.access()));
        let mut changed = registers.map(|used| used.register().full_register());
        let harmless = changed.all(|register| match register {
            RDI | RSI | Register::RSP | Register::RBP => false,
            RBX | R12 | R13 | R14 | R15 => self.pushed.contains(&register),
            register => register.is_gpr64(),
        });
        harmless && !info.used_memory().iter().any(|used| writes(used.access()))
    }

    /// Returns code that restores the stack and all callee-saved registers; `None` if that is impossible.
    fn undo(&self) -> Option<Vec<u8>> {
        let number = |register: Register| u8::try_from(register.number()).ok();
        let mut code = vec![];
        let Some(frame) = self.frame else {
            for register in self.pushed.iter().rev() {
                let n = number(*register)?;
                code.extend((n >= 8).then_some(0x41)); // pop r64
                code.push(0x58 + n % 8);
            }
            return Some(code);
        };
        for (i, register) in self.pushed.iter().enumerate().filter(|(i, _)| *i + 1 != frame) {
            // mov r64, [rbp + distance]
            let distance = i8::try_from((frame as i64 - 1 - i as i64) * 8).ok()?;
            let n = number(*register)?;
            code.extend([0x48 | (n / 8) << 2, 0x8b, 0x45 | (n % 8) << 3, distance.cast_unsigned()]);
        }
        code.push(0xc9); // leave
        let below = u8::try_from(frame - 1).ok().filter(|below| *below < 16)?;
        if below > 0 {
            code.extend([0x48, 0x8d, 0x64, 0x24, below * 8]); // lea rsp, [rsp + below]
        }
        Some(code)
    }
}

/// Returns true if no call that concerns the wall clock takes this branch. Two such branches are known: for a clock
/// ID out of range (the highest wall clock is 11, CLOCK_TAI), and for a null `struct timeval` pointer, where there is
/// no time to change.
fn skips_no_wall_clock(compared: &Instruction, branch: &Instruction) -> bool {
    let first = |register: Register| {
        compared.op0_kind() == OpKind::Register && compared.op0_register() == register
    };
    match (compared.mnemonic(), branch.condition_code()) {
        (Mnemonic::Cmp, ConditionCode::a) => {
            let immediate =
                matches!(compared.op1_kind(), OpKind::Immediate8to32 | OpKind::Immediate8to64);
            immediate
                && compared.op0_kind() == OpKind::Register
                && (11..64).contains(&compared.immediate(1))
        }
        (Mnemonic::Test, ConditionCode::e) => {
            first(Register::RDI) && compared.op1_register() == Register::RDI
        }
        _ => false,
    }
}
