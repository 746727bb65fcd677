//! Reads the state of a container that faults can change, without Docker.

use std::process::Command;

/// The network settings, limits and disk space of a container, read through its first process.
pub(super) fn node_state(pid: &str, state: &str) -> String {
    let inside = |command: &str| {
        let argv = format!("--target {pid} --net {command}");
        let out = Command::new("nsenter").args(argv.split_whitespace()).output().unwrap();
        String::from_utf8(out.stdout).unwrap()
    };
    let rules = inside("nft --stateless list ruleset");
    let queues = inside("tc qdisc show");
    let links = inside("ip -o link show");
    // The numbers of interfaces change with each start.
    let names: Vec<&str> = links.lines().filter_map(|l| l.split(": ").nth(1)).collect();
    let names: Vec<&str> = names.iter().filter_map(|n| n.split('@').next()).collect();
    // So do the ports of Docker's embedded resolver.
    let word = |word: &str| match word.rsplit(':').next().and_then(|n| n.parse::<u16>().ok()) {
        Some(port) if port >= 10_000 => word.replace(&port.to_string(), "PORT"),
        _ => word.to_string(),
    };
    let rules: Vec<String> = rules.split([' ', '\n']).map(word).collect();
    // The free space of the file system at /full, if the node has one.
    let free_space = Command::new("stat")
        .args(["--file-system", "--format", "%a"])
        .arg(std::path::Path::new("/proc").join(pid).join("root").join("full"))
        .output()
        .unwrap();
    let free_space = String::from_utf8(free_space.stdout).unwrap();
    let limits = limits(pid);
    assert!(pid == "0" || !limits.is_empty(), "no control group of process {pid} can be read");
    format!("{state}\n{limits}\n{free_space}{}\n{queues}\n{names:?}", rules.join(" "))
}

/// The cgroup limits of a process, with cgroup v1 or v2.
pub fn limits(pid: &str) -> String {
    const FILES: [(&str, &[&str]); 5] = [
        ("blkio", &["blkio.throttle.read_bps_device", "blkio.throttle.write_bps_device"]),
        ("cpu", &["cpu.cfs_quota_us", "cpu.cfs_period_us", "cpu.shares"]),
        ("memory", &["memory.limit_in_bytes"]),
        ("freezer", &["freezer.state"]),
        ("", &["cpu.max", "memory.max", "memory.high", "io.max", "cgroup.freeze"]),
    ];
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    let mut found = vec![];
    for line in groups.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(group)) = (parts.next(), parts.next()) else { continue };
        for (controller, files) in FILES {
            if !controllers.split(',').any(|c| c == controller) {
                continue;
            }
            for file in files {
                let path = format!("/sys/fs/cgroup/{controllers}/{group}/{file}");
                if let Ok(value) = std::fs::read_to_string(path) {
                    found.push(format!("{file} {}", value.trim()));
                }
            }
        }
    }
    found.sort();
    found.join(", ")
}
