//! Checks that the listing matches its bytes, that functions of real kernels are diverted at safe places, and that a
//! broken stub is detected.

use std::process::Command;

use iced_x86::{Formatter, IntelFormatter};

use super::entry::{Site, site};
use super::stub::columns;
use super::*;
use firedrill_core::condition::ClockSkew;

const ROLE: &str = "FIREDRILL_CLOCK_ROLE";

/// Returns whether clocks can be skewed here. If not, prints a message; in CI it panics.
fn is_supported() -> bool {
    let is_x86_64 = cfg!(target_arch = "x86_64");
    assert!(is_x86_64 || std::env::var("CI").as_deref() != Ok("true"), "CI must be x86_64");
    if !is_x86_64 {
        println!("skipped: clocks can be skewed on x86_64 only");
    }
    is_x86_64
}

/// Returns each line of the listing together with its disassembled bytes.
fn decoded() -> Vec<(String, String)> {
    let mut formatter = IntelFormatter::new();
    let mut at = 0xb0;
    let options = formatter.options_mut();
    options.set_hex_prefix("0x");
    options.set_hex_suffix("");
    options.set_uppercase_hex(false);
    options.set_branch_leading_zeros(false);
    options.set_show_branch_size(false);
    options.set_space_after_operand_separator(true);
    let mut lines = vec![];
    for line in include_str!("stub.lst").lines() {
        let Some((bytes, _)) = columns(line) else { continue };
        let bytes: Vec<u8> = bytes
            .split(' ')
            .filter(|b| !b.is_empty())
            .map(|b| u8::from_str_radix(b, 16).unwrap())
            .collect();
        let range = 0..bytes.len();
        let mut decoder = iced_x86::Decoder::with_ip(64, &bytes[range], at, 0);
        let mut text = String::new();
        formatter.format(&decoder.decode(), &mut text);
        assert!(!decoder.can_decode(), "more than one instruction: {line}");
        at += bytes.len() as u64;
        lines.push((line.to_string(), text));
    }
    lines
}

#[test]
fn listing_matches_its_bytes() {
    let mut at = 0xb0;
    for (line, text) in decoded() {
        assert!(line.trim_start().starts_with(&format!("{at:x}  ")), "not at {at:x}: {line}");
        let (bytes, mnemonic) = columns(&line).unwrap();
        assert_eq!(mnemonic, text, "{line}");
        at += bytes.split(' ').filter(|b| !b.is_empty()).count();
    }
    assert!(at <= 0x1d0, "the listing runs into what follows it");
}

/// Returns an image with a function at `start` that consists of these bytes and a return.
fn image(start: usize, code: &[u8]) -> (Vec<u8>, std::ops::Range<usize>) {
    let mut image = vec![0xcc; start];
    image.extend(code);
    image.push(0xc3);
    let function = start..image.len();
    image.resize(start + 256, 0xcc);
    (image, function)
}

fn site_of(start: usize, hex: &str) -> Option<Site> {
    let code: Vec<u8> =
        hex.split_whitespace().map(|b| u8::from_str_radix(b, 16).unwrap()).collect();
    let (image, function) = image(start, &code);
    site(&image, &(0..image.len()), &function)
}

/// First instructions of the time functions in Linux 6.18 (gcc 14) and Debian's 6.1 and 6.12 (gcc 12).
const CLOCK_GETTIME_6_18: &str =
    "55 48 89 e5 41 56 53 48 83 e4 f0 48 83 ec 10 83 ff 17 0f 87 d2 00 00 00 b8 01 00 00 00";
const GETTIMEOFDAY_6_18: &str =
    "55 4c 8d 15 e8 97 ff ff 48 89 e5 48 83 e4 f0 48 83 ec 10 48 85 ff 0f 84 91 00 00 00";
const TIME_6_18: &str = "81 3d 3a 95 ff ff ff ff ff 7f 48 8d 05 2f a5 ff ff";
const CLOCK_GETTIME_6_12: &str = "f3 0f 1e fa 55 48 89 e5 41 57 41 56 41 55 41 54 53 48 63 df 48 83 e4 f0 48 83 ec 10 83 fb 0f 0f 87 cc 00 00 00 b8 01 00 00 00 89 d9 4c 8d 15 6d b4 ff ff d3 e0";
const TIME_6_12: &str =
    "f3 0f 1e fa 48 8d 05 c5 e4 ff ff 48 8d 15 be b4 ff ff 81 3d b8 b4 ff ff ff ff ff 7f";
const CLOCK_GETTIME_6_1: &str =
    "55 48 89 e5 41 55 41 54 49 89 f4 53 48 63 df 83 fb 0f 0f 87 a5 00 00 00 b8 01 00 00 00";
const GETTIMEOFDAY_6_1: &str =
    "55 49 89 fa 49 89 f3 48 89 e5 41 54 4c 8d 25 ed b8 ff ff 53 48 85 ff 0f 84 93 00 00 00";

#[test]
fn real_kernels_are_diverted_within_one_instruction_and_block() {
    // Site, written word and end of the instruction, determined by hand with objdump.
    let found = |start, code| site_of(start, code).map(|s| (s.at, s.word, s.end));
    assert_eq!(found(0xaf0, CLOCK_GETTIME_6_18), Some((0xb02, 0xb00, 0xb08)));
    assert_eq!(found(0x810, GETTIMEOFDAY_6_18), Some((0x811, 0x810, 0x818)));
    assert_eq!(found(0xac0, TIME_6_18), Some((0xac0, 0xac0, 0xaca)));
    // The branch at 0xbff crosses a fetch block. The next instruction does not, but it crosses an aligned word.
    assert_eq!(found(0xbe0, CLOCK_GETTIME_6_12), Some((0xc05, 0xc05, 0xc0a)));
    assert_eq!(found(0xbb0, TIME_6_12), Some((0xbbb, 0xbb8, 0xbc2)));
    assert_eq!(found(0x960, CLOCK_GETTIME_6_1), Some((0x972, 0x970, 0x978)));
    assert_eq!(found(0x780, GETTIMEOFDAY_6_1), Some((0x797, 0x797, 0x79d)));
}

#[test]
fn effects_before_the_jump_are_undone() {
    let undo = |start, code| site_of(start, code).unwrap().undo;
    assert!(undo(0xac0, TIME_6_18).is_empty());
    assert_eq!(undo(0x810, GETTIMEOFDAY_6_18), [0x5d]); // pop rbp
    // mov r14, [rbp-8]; mov rbx, [rbp-16]; leave
    let frame = [0x4c, 0x8b, 0x75, 0xf8, 0x48, 0x8b, 0x5d, 0xf0, 0xc9];
    assert_eq!(undo(0xaf0, CLOCK_GETTIME_6_18), frame);
    // push r12; push rbp; mov rbp, rsp; push rbx; mov eax, 1: registers pushed before the frame are above it.
    let above = undo(0x100, "41 54 55 48 89 e5 53 90 b8 01 00 00 00");
    assert_eq!(
        above,
        [0x4c, 0x8b, 0x65, 8, 0x48, 0x8b, 0x5d, 0xf8, 0xc9, 0x48, 0x8d, 0x64, 0x24, 8]
    );
}

#[test]
fn irreversible_instructions_are_refused() {
    let mov = "b8 01 00 00 00"; // mov eax, 1: suitable by itself
    let refused = |before: &str| site_of(0x100, &format!("{before} {mov}")).is_none();
    assert!(!refused("90"));
    assert!(refused("89 f7"), "an argument is overwritten: mov edi, esi");
    assert!(refused("48 89 f3"), "a register of the caller's is lost: mov rbx, rsi");
    assert!(!refused("53 48 89 f3"), "it is saved");
    assert!(refused("48 83 ec 08"), "the stack is moved without a frame: sub rsp, 8");
    assert!(refused("48 89 06"), "memory is changed: mov [rsi], rax");
    assert!(refused("c3"), "behind a return");
    assert!(
        refused("83 ff 01 74 10"),
        "behind a branch that only some clocks take: cmp edi, 1; je"
    );
    assert!(refused("83 ff 05 77 10"), "so too: cmp edi, 5; ja");
    assert!(!refused("83 ff 17 77 10"), "behind one that no wall clock takes: cmp edi, 23; ja");
    assert!(refused("0f 05"), "behind a system call");
    assert!(site_of(0x100, "90 90 90 90 89 d0 90").is_none(), "no instruction is long enough");
    assert!(site_of(0x13e, mov).is_none(), "in two blocks");
    assert!(site_of(0x12e, mov).is_none(), "so too, though in one cache line");
    assert!(site_of(0x13b, mov).is_some());
}

#[test]
fn branch_targets_are_refused() {
    assert!(site_of(0x100, "90 b8 01 00 00 00 90 90").is_some());
    assert!(site_of(0x100, "90 b8 01 00 00 00 eb f9").is_none(), "a loop's head: jmp to the mov");
    assert!(
        site_of(0x100, "90 b8 01 00 00 00 eb f7").is_some(),
        "a jump to the entry itself is one more call"
    );
}

#[test]
fn any_changed_byte_makes_the_image_foreign() {
    if !is_supported() {
        return;
    }
    let vdso = read_agent_vdso().unwrap();
    let stub = Stub::new(&vdso).unwrap();
    let skew: ClockSkew = "-1h 1ns".parse().unwrap();
    let mut image = vdso.bytes.clone();
    assert_eq!(stub.state(&vdso, &image), State::Pristine);
    let mut put = |at: usize, bytes: &[u8]| image[at..at + bytes.len()].copy_from_slice(bytes);
    put(stub.base, &stub.bytes);
    for (at, bytes) in stub.offset_writes(0, skew, 7) {
        put(at, &bytes);
    }
    for patch in &stub.patches {
        put(patch.at, &patch.diverted);
    }
    let patched = State::Patched { diverted: 3, generation: 1, offset: skew, deadline: 7 };
    assert_eq!(stub.state(&vdso, &image), patched);
    let mutable = stub.base + 8..stub.base + 0xa0;
    for at in (0..image.len()).filter(|at| !mutable.contains(at)) {
        let mut changed = image.clone();
        changed[at] ^= 1;
        assert_eq!(stub.state(&vdso, &changed), State::Foreign, "byte {at:#x}");
    }
    let mut unfinished = vdso.bytes.clone();
    unfinished[stub.base + 20] = 1;
    assert_eq!(stub.state(&vdso, &unfinished), State::Unfinished);
}

/// Runs a witness in this process, as `firedrill clock-witness` does.
#[test]
fn role() {
    if std::env::var(ROLE).is_ok() {
        run_witness(std::io::stdin().lock(), std::io::stdout().lock()).unwrap();
    }
}

fn witness() -> Witness {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let arguments = ["--exact", "node_process::clock::tests::role", "--nocapture", "--quiet"];
    Witness::start({
        command.args(arguments).env(ROLE, "witness");
        command
    })
    .unwrap()
}

/// Returns the first error in the clock of a process with the stub from this listing: a wrong offset, or a time that
/// is not normalised.
fn first_clock_error(listing: &str) -> Option<String> {
    let mut witness = witness();
    witness.measure().unwrap(); // waits until the process has started
    let pid = witness.pid();
    let vdso = read_agent_vdso().unwrap();
    let stub = Stub::from_listing(&vdso, listing).unwrap();
    let skewer = ClockSkewer {
        proc: "/proc".into(),
        is_selected: Box::new(move |other| other == pid),
        vdso,
        stub,
    };
    // The closer the fraction is to one second, the more often the sum exceeds it.
    for text in ["+1h 999ms 999us 999ns", "-1h 1ns"] {
        let skew: ClockSkew = text.parse().unwrap();
        let held = skewer.hold(skew, Duration::from_secs(60)).unwrap();
        assert_eq!((held.skewed, held.refused), (1, vec![]));
        for _ in 0..20 {
            let measured = match witness.measure() {
                Ok(measured) => measured,
                Err(e) => return Some(e.to_string()),
            };
            let off = measured.wall - skew.nanoseconds();
            if Duration::from_nanos(off.unsigned_abs()) > measured.width {
                return Some(format!("off by {off} ns of {text}"));
            }
        }
    }
    None
}

#[test]
fn correct_stub_passes_and_broken_stub_is_detected() {
    if !is_supported() {
        return;
    }
    let listing = include_str!("stub.lst");
    assert_eq!(first_clock_error(listing), None);
    let broken = [
        ("nanoseconds are not carried", "72 0b ", "eb 0b "),
        ("the seconds are not added", "48 03 13", "48 8b 13"),
        ("the deadline is turned round", "73 2b ", "72 2b "),
    ];
    for (defect, original, replacement) in broken {
        assert_eq!(listing.matches(original).count(), 1, "{original}");
        let error = first_clock_error(&listing.replace(original, replacement));
        assert!(error.is_some(), "a stub was let pass in which {defect}");
        println!("{defect}: {}", error.unwrap());
    }
}

#[test]
fn unreadable_proc_is_reported() {
    if !is_supported() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let skewer = ClockSkewer::new(folder.path().join("none"), |_| true).unwrap();
    let error = skewer.hold("1s".parse().unwrap(), Duration::from_secs(1)).unwrap_err().to_string();
    assert!(error.contains("none: ") && error.contains("procfs"), "{error}");
}
