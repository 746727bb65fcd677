//! Tests a dynamically linked binary, which `cargo install` creates, because the flags for static linking apply only
//! in the project's folder. Such a binary can drill containers too: it adds its shared libraries to the agent's image.

use std::path::{Path, PathBuf};
use std::process::Command;

use firedrill_testkit::containers::{Nodes, Outsider, docker, engine};
use firedrill_testkit::{Home, RunOutput};

fn entries(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// Links the binary without the project's flags, against the library of this test build. This takes seconds, whereas
/// `cargo install` would compile all dependencies again.
fn dynamic(home: &Home) -> PathBuf {
    let built = Path::new(env!("CARGO_BIN_EXE_firedrill")).parent().unwrap();
    // Proc macros are built for the host, without `--target`, so they are in target/debug instead of
    // target/TRIPLE/debug.
    let outputs: Vec<PathBuf> = [built.join("build"), built.join("../../debug/build")]
        .iter()
        .flat_map(|folder| entries(folder))
        .flat_map(|package| entries(&package))
        .map(|unit| unit.join("out"))
        .filter(|folder| folder.is_dir())
        .collect();
    let libraries = outputs.iter().flat_map(|folder| entries(folder));
    let of_library = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.starts_with("libfiredrill-") && name.ends_with(".rlib")
    };
    let newest = libraries
        .filter(of_library)
        .max_by_key(|path| path.metadata().unwrap().modified().unwrap());
    let newest = newest.expect("the library is built");
    let binary = home.path("firedrill");
    let mut rustc = Command::new("rustc");
    rustc.args(["--crate-name", "firedrill", "--edition", "2024", "src/main.rs"]);
    // The library was compiled for a fixed address.
    rustc.args(["-C", "relocation-model=static", "-C", "strip=symbols"]);
    rustc.arg("--extern").arg(format!("firedrill={}", newest.display()));
    for folder in &outputs {
        rustc.arg("-L").arg(format!("dependency={}", folder.display()));
    }
    rustc.arg("-o").arg(&binary);
    let linked = rustc.current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    assert!(linked.status.success(), "{}", String::from_utf8_lossy(&linked.stderr));
    binary
}

/// Like [`Home::run`], with this binary.
fn run(binary: &Path, home: &Home, arguments: &str) -> RunOutput {
    let usual = home.command(arguments);
    let mut command = Command::new(binary);
    command.args(usual.get_args()).current_dir(usual.get_current_dir().unwrap());
    for (name, value) in usual.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    home.run_command(command)
}

mod long {
    use super::*;

    #[test]
    fn dynamic_binary_drills_containers() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        let binary = dynamic(&nodes.home);
        let libraries = Command::new("ldd").arg(&binary).output().unwrap();
        let libraries = String::from_utf8_lossy(&libraries.stdout).into_owned();
        assert!(libraries.contains("libc.so.6 => /"), "it is linked dynamically: {libraries}");

        let outside = Outsider::next_to(&nodes);
        // The agent resolves the outside host with the C library.
        nodes.brief_scenario(&format!(
            "  - {{at: 1s, for: 1s, inject: {{partition: {{isolate: n3}}}}}}\n  - {{at: 4s, for: 1s, inject: {{latency: \
             {{nodes: n2, latency: 40ms}}}}}}\n  - {{at: 7s, for: 1s, inject: {{partition: {{isolate: n3, outside: \
             [{}], ports: [9999]}}}}}}\n",
            outside.0
        ));
        let cut = format!("n3 -> {} (", outside.0);
        let proven = ["n3 -> n1: none of 3 datagrams arrived", "answered after", &cut, "no answer"];
        run(&binary, &nodes.home, "run s.yaml -v").expect(0, &proven);
        nodes.assert_no_run_containers();

        let name = format!("lab.local/dynamic:{:08x}", rand::random::<u32>());
        let image = format!("image --tag {name} --docker --binary {}", binary.display());
        nodes.home.run(&image).expect(0, &["loaded into the Docker engine"]);
        let version = docker(&format!("run --rm --network none {name} -V"));
        docker(&format!("image rm {name}"));
        assert_eq!(version, format!("firedrill {}", env!("CARGO_PKG_VERSION")));
    }
}
