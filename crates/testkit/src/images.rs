//! Builds images from the real binary, and runs a registry for them.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::{Home, eventually};

/// A local registry from Debian's package docker-registry; stops on drop.
pub struct Registry {
    process: Child,
    pub port: u16,
}

impl Registry {
    /// `lines`: additional configuration. Returns `None` and prints a message if the registry is not installed.
    pub fn start(home: &Home, lines: &str) -> Option<Registry> {
        Registry::serve(home, "", lines)
    }

    /// `http`: additional options of its HTTP server.
    pub fn serve(home: &Home, http: &str, lines: &str) -> Option<Registry> {
        let port = crate::ports::one();
        let blobs = home.path("registry");
        let config = home.write(
            "registry.yml",
            &format!(
                "version: 0.1\nlog: {{level: error}}\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp: \
                 {{addr: '127.0.0.1:{port}'{http}}}\n{lines}",
                blobs.display()
            ),
        );
        let program = std::env::var("FIREDRILL_TEST_REGISTRY").unwrap_or("docker-registry".into());
        let mut command = Command::new(&program);
        command.arg("serve").arg(config).stdin(Stdio::null()).stdout(Stdio::null());
        let process = match command.stderr(Stdio::null()).spawn() {
            Ok(process) => process,
            Err(e) => {
                let ci = std::env::var("CI").as_deref() == Ok("true");
                assert!(!ci, "CI must have a registry: {program}: {e} (Debian: docker-registry)");
                println!("skipped: no registry: {program}: {e} (Debian: docker-registry)");
                return None;
            }
        };
        let registry = Registry { process, port };
        eventually("the registry accepts connections", || {
            TcpStream::connect(("127.0.0.1", port)).map(drop).map_err(|e| e.to_string())
        });
        Some(registry)
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The binary without debug information, to keep the image small. Random bytes at its end give each test an image of
/// its own: when a test removes its image, Docker also removes the names that others are just giving to it.
pub fn stripped_binary(home: &Home) -> PathBuf {
    let stripped = home.path("firedrill");
    let mut strip = Command::new("strip");
    strip.arg("-o").args([&stripped, crate::binary()]);
    assert!(strip.status().is_ok_and(|status| status.success()), "strip (Debian: binutils)");
    let mut file = fs::File::options().append(true).open(&stripped).unwrap();
    file.write_all(&rand::random::<[u8; 8]>()).unwrap();
    stripped
}

/// The same binary, marked as an arm64 program. It would not run on arm64.
pub fn for_arm64(home: &Home, binary: &Path) -> PathBuf {
    let mut bytes = fs::read(binary).unwrap();
    bytes[18..20].copy_from_slice(&183u16.to_le_bytes());
    let other = home.path("firedrill-arm64");
    fs::write(&other, bytes).unwrap();
    other
}

/// A unique image name.
pub fn name(repository: &str) -> String {
    format!("lab.local/{repository}:{:08x}", rand::random::<u32>())
}
