//! Runs the shaping tests again on a kernel with netem, and the cgroup v2 tests (`cgroups`). Boots Debian's cloud
//! kernel in QEMU with this test executable in the initramfs. Its output, with the measured values, comes back over
//! the serial console.
//!
//! Needs QEMU, busybox-static, and the kernel from `tests/lab/fetch-guest-kernel`. Without them, the test is skipped
//! and prints the reason; in CI, it fails instead. CI may skip the test with an older kernel
//! (`tests/lab/fetch-guest-kernel bullseye`), because that release may leave Debian's archive.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// A guest that prints nothing for this long hangs. QEMU emulates every instruction, and the host may be busy.
const WAIT_TIMEOUT: Duration = Duration::from_secs(600);
const QEMU: &str = "qemu-system-x86_64";
/// Programs that the tests call, copied from the host.
const PROGRAMS: [&str; 2] = ["ip", "nft"];
/// The size of the guest's disk, in bytes.
const DISK: u64 = 256 << 20;
/// The line that the guest prints at the end of the tests.
const END: &str = "guest: the tests ended with ";

/// The guest's init script. The guest powers off after it.
const INIT: &str = "#!/bin/busybox sh
/bin/busybox mkdir -p /proc /sys /dev /run /tmp /sbin /usr/bin /cgroup /disk
/bin/busybox --install -s /bin
export PATH=/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t tmpfs run /run
mkdir -p /dev/net
for module in /modules/*; do insmod $module || echo \"guest: no $module\"; done
ip link set lo up
mount -t cgroup2 groups /cgroup
echo +cpu +memory +io > /cgroup/cgroup.subtree_control
mke2fs -q /dev/vda && mount -t ext4 /dev/vda /disk && cp $(cat /agent) /disk/firedrill
echo \"guest: up after $(cut -d ' ' -f 1 /proc/uptime) s\"
export CI=true FIREDRILL_TESTS_SHAPING=netem FIREDRILL_TESTS_GROUPS=2 RUST_BACKTRACE=0
/tests THESE --test-threads=2 --show-output
echo \"GUEST_END$?\"
poweroff -f
";

/// Runs these tests in a guest. Returns how many passed; none may fail.
fn passed_in_guest((kernel, busybox): (PathBuf, PathBuf), tests: &str) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let memory = folder.path().join("initramfs");
    std::fs::write(&memory, contents(&kernel, &busybox, folder.path(), tests)).unwrap();
    let disk = folder.path().join("disk");
    std::fs::File::create(&disk).unwrap().set_len(DISK).unwrap();
    let console = boot(&kernel.join("vmlinuz"), &memory, &disk);
    for (at, line) in &console {
        println!("[{:6.1}] {line}", at.as_secs_f64());
    }
    let ended = console.iter().find_map(|(_, line)| line.strip_prefix(END));
    assert_eq!(ended, Some("0"), "the guest's tests fail; its console is above");
    let result = console.iter().find(|(_, line)| line.starts_with("test result: ok."));
    let (_, result) = result.expect("no result");
    result.split_whitespace().nth(3).and_then(|n| n.parse().ok()).expect(result)
}

/// The folder of the kernel and the path of busybox, or the reason why one is missing.
fn guest_files(kernel: &str) -> Result<(PathBuf, PathBuf), String> {
    if !cfg!(target_arch = "x86_64") {
        return Err("there is a guest for x86_64 only".into());
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folder = kernel;
    let kernel = root.join(folder);
    if !kernel.join("vmlinuz").is_file() {
        return Err(format!("there is no {folder}: run tests/lab/fetch-guest-kernel"));
    }
    let busybox = find_program("busybox").filter(|path| libraries(path).is_empty());
    let busybox = busybox.ok_or("busybox-static is not installed")?;
    for program in PROGRAMS.iter().chain(&[QEMU]) {
        find_program(program).ok_or(format!("{program} is not installed"))?;
    }
    Ok((kernel, busybox))
}

fn find_program(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    folders.map(|folder| folder.join(program)).find(|file| file.is_file())
}

/// The shared libraries and the loader of a program.
fn libraries(program: &Path) -> BTreeSet<PathBuf> {
    let output = Command::new("ldd").arg(program).output().unwrap();
    let output = String::from_utf8_lossy(&output.stdout).into_owned();
    output.split_whitespace().filter(|word| word.starts_with('/')).map(PathBuf::from).collect()
}

/// Builds the guest's initramfs.
fn contents(kernel: &Path, busybox: &Path, scratch: &Path, tests: &str) -> Vec<u8> {
    let mut archive = Archive::default();
    let init = INIT.replace("GUEST_END", END).replace("THESE", tests);
    archive.file(Path::new("init"), init.as_bytes());
    archive.copy(busybox, Path::new("bin/busybox"));
    for program in PROGRAMS.map(|program| find_program(program).unwrap()) {
        for library in libraries(&program) {
            archive.copy(&library, &library);
        }
        archive.copy(&program, &Path::new("bin").join(program.file_name().unwrap()));
    }
    let agent = Path::new(env!("CARGO_BIN_EXE_firedrill"));
    archive.copy(&stripped(agent, scratch), agent);
    archive.file(Path::new("agent"), agent.to_str().unwrap().as_bytes());
    let tests = std::env::current_exe().unwrap();
    archive.copy(&stripped(&tests, scratch), Path::new("tests"));
    let modules = std::fs::read_dir(kernel.join("modules")).unwrap().map(|e| e.unwrap().path());
    for module in modules {
        archive.copy(&module, &Path::new("modules").join(module.file_name().unwrap()));
    }
    archive.end()
}

/// Returns a copy without debug information if `strip` is available, because the guest keeps it in memory.
fn stripped(program: &Path, scratch: &Path) -> PathBuf {
    let copy = scratch.join(program.file_name().unwrap());
    let strip = Command::new("strip").arg("-o").arg(&copy).arg(program).status();
    if strip.is_ok_and(|status| status.success()) { copy } else { program.into() }
}

/// Boots the guest and returns the lines of its console, each with its time since boot.
fn boot(kernel: &Path, memory: &Path, disk: &Path) -> Vec<(Duration, String)> {
    let mut command = Command::new(QEMU);
    command.args("-M q35 -accel tcg,thread=multi -cpu max -smp 1 -m 1024".split(' '));
    command.args("-nodefaults -no-user-config -display none -serial stdio -no-reboot".split(' '));
    command.arg("-kernel").arg(kernel).arg("-initrd").arg(memory);
    command.arg("-drive").arg(format!("if=virtio,format=raw,file={}", disk.display()));
    // On a busy host, a timer's first interrupts come late. The kernel would conclude that the timer does not work.
    let timer = "no_timer_check nowatchdog";
    let kernel = "console=ttyS0 panic=-1 quiet rcupdate.rcu_expedited=1 mitigations=off";
    command.args(["-append", &format!("{kernel} {timer}")]);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::inherit());
    let started_at = Instant::now();
    let mut guest = command.spawn().unwrap();
    let output = BufReader::new(guest.stdout.take().unwrap());
    let (sender, lines) = mpsc::channel();
    std::thread::spawn(move || {
        for line in output.split(b'\n').map_while(Result::ok) {
            let text = String::from_utf8_lossy(&line).trim_end().to_string();
            let _ = sender.send((started_at.elapsed(), text)); // fails after the time limit
        }
    });
    let console = std::iter::from_fn(|| lines.recv_timeout(WAIT_TIMEOUT).ok()).collect();
    let _ = guest.kill();
    guest.wait().unwrap();
    console
}

/// A cpio archive in the kernel's `newc` format (see `driver-api/early-userspace/buffer-format` in its documentation).
#[derive(Default)]
struct Archive {
    bytes: Vec<u8>,
    folders: BTreeSet<PathBuf>,
    count: usize,
}

impl Archive {
    fn copy(&mut self, from: &Path, to: &Path) {
        let bytes = std::fs::read(from).unwrap_or_else(|e| panic!("{}: {e}", from.display()));
        self.file(to, &bytes);
    }

    fn file(&mut self, path: &Path, bytes: &[u8]) {
        let path = path.strip_prefix("/").unwrap_or(path);
        let parents: Vec<&Path> = path.ancestors().skip(1).collect();
        for folder in parents.iter().rev().filter(|folder| !folder.as_os_str().is_empty()) {
            if self.folders.insert(folder.to_path_buf()) {
                self.entry(folder.as_os_str().into(), 0o040_755, &[]);
            }
        }
        self.entry(path.into(), 0o100_755, bytes);
    }

    fn entry(&mut self, name: OsString, mode: u32, bytes: &[u8]) {
        self.count += 1;
        let name = name.to_str().unwrap();
        let number = self.count;
        let size = bytes.len();
        let length = name.len() + 1;
        let fields = [number, mode as usize, 0, 0, 1, 0, size, 0, 0, 0, 0, length, 0];
        let fields: String = fields.iter().map(|field| format!("{field:08x}")).collect();
        self.put(format!("070701{fields}{name}\0").as_bytes());
        self.put(bytes);
    }

    fn put(&mut self, bytes: &[u8]) {
        self.bytes.extend(bytes);
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
    }

    fn end(mut self) -> Vec<u8> {
        self.entry("TRAILER!!!".into(), 0, &[]);
        self.bytes
    }
}

mod long {
    use super::*;

    #[test]
    fn shaping_and_cgroup_tests_pass_on_a_netem_kernel() {
        match guest_files("target/guest-kernel") {
            Ok(parts) => {
                let tests =
                    "shaping:: devices:: shaping_accuracy:: lifecycle::unsupported_fault cgroups::";
                let passed = passed_in_guest(parts, tests);
                assert!(passed >= 25, "too few ran: {passed}");
            }
            Err(reason) => {
                println!("skipped: {reason}");
                assert_ne!(std::env::var("CI").as_deref(), Ok("true"), "CI has QEMU and a kernel");
            }
        }
    }

    #[test]
    fn old_kernel_is_recognized() {
        match guest_files("target/guest-kernel-bullseye") {
            Ok(parts) => {
                assert_eq!(passed_in_guest(parts, "old_kernels::kernel_without --ignored"), 1)
            }
            Err(reason) => println!("skipped: {reason}"),
        }
    }
}
