//! The control groups of a process (cgroups(7)), version 1 or 2: their limits, and the processes in them.
//!
//! Limits are kept as the kernel's own text, file by file, so that the original values can be restored exactly.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::error::CgroupError;
use firedrill_core::condition::{Limit, Resources};
use firedrill_text::quantity::{Bytes, Cpus, Throughput};

/// Limits of a control group: file names and contents.
pub type Limits = BTreeMap<String, String>;

/// Default quota period in microseconds, the same as the kernel's.
const PERIOD_US: u64 = 100_000;

const V1_QUOTA: &str = "cpu.cfs_quota_us";
const V1_PERIOD: &str = "cpu.cfs_period_us";
const V1_MEMORY: &str = "memory.limit_in_bytes";
const V1_READ: &str = "blkio.throttle.read_bps_device";
const V1_WRITE: &str = "blkio.throttle.write_bps_device";
/// The same in both versions.
const PROCESSES: &str = "pids.max";
const V2_CPU: &str = "cpu.max";
const V2_MEMORY: &str = "memory.max";
const V2_IO: &str = "io.max";

/// The limit files, each with its controller.
const FILES: [(&str, &str); 9] = [
    ("cpu", V1_PERIOD),
    ("cpu", V1_QUOTA),
    ("memory", V1_MEMORY),
    ("blkio", V1_READ),
    ("blkio", V1_WRITE),
    ("pids", PROCESSES),
    ("cpu", V2_CPU),
    ("memory", V2_MEMORY),
    ("io", V2_IO),
];

/// The files that can contain a limit, in either version.
pub fn files_of(limit: Limit) -> &'static [&'static str] {
    match limit {
        Limit::Cpu => &[V1_QUOTA, V2_CPU],
        Limit::Memory => &[V1_MEMORY, V2_MEMORY],
        Limit::Processes => &[PROCESSES],
        Limit::Reads => &[V1_READ, V2_IO],
        Limit::Writes => &[V1_WRITE, V2_IO],
    }
}

/// Whether these are the limits of version 1, which does not limit the writes that go through the page cache.
pub fn spares_buffered_writes(limits: &Limits) -> bool {
    limits.contains_key(V1_WRITE)
}

/// The control groups of one process.
#[derive(Debug, Clone)]
pub struct Cgroup {
    /// Folder of each available controller.
    folders: BTreeMap<String, PathBuf>,
    /// Device numbers of this machine's disks.
    disks: Vec<String>,
}

impl Cgroup {
    /// Returns the control groups of the process with these `memberships` (its `/proc/PID/cgroup`), below this mount.
    /// `blocks` is the kernel's list of block devices (`/sys/block`).
    pub fn find(memberships: &str, mount: &Path, blocks: &Path) -> Result<Cgroup, CgroupError> {
        let mut folders = BTreeMap::new();
        for line in memberships.lines() {
            let mut parts = line.splitn(3, ':');
            let (_, controllers, path) = (parts.next(), parts.next(), parts.next());
            let (Some(controllers), Some(path)) = (controllers, path) else { continue };
            if path.split('/').any(|part| part == "..") {
                return Err(CgroupError::NotVisible(path.into()));
            }
            let path = path.trim_start_matches('/');
            if controllers.is_empty() {
                let mounts = [mount.to_path_buf(), mount.join("unified")];
                for folder in mounts.map(|mount| mount.join(path)) {
                    for (controller, file) in FILES {
                        if folder.join(file).exists() {
                            folders.entry(controller.to_string()).or_insert(folder.clone());
                        }
                    }
                }
            }
            for controller in controllers.split(',').filter(|name| !name.is_empty()) {
                let folder = mount.join(controller).join(path);
                if folder.is_dir() {
                    folders.insert(controller.to_string(), folder);
                }
            }
        }
        if folders.values().any(|folder| folder == mount) {
            return Err(CgroupError::RootGroup);
        }
        if folders.is_empty() {
            Err(CgroupError::NotFound(mount.into()))
        } else {
            Ok(Cgroup { folders, disks: disks(blocks) })
        }
    }

    fn file(&self, name: &str) -> Option<PathBuf> {
        let files = FILES.iter().filter(|(_, file)| *file == name);
        let mut paths =
            files.filter_map(|(controller, file)| Some(self.folders.get(*controller)?.join(file)));
        paths.find(|path| path.exists())
    }

    /// Returns the folder of a controller.
    pub(super) fn folder(&self, controller: &str) -> Option<&Path> {
        self.folders.get(controller).map(PathBuf::as_path)
    }

    /// Returns the device numbers of the disks that can be limited.
    pub(super) fn disks(&self) -> &[String] {
        &self.disks
    }

    /// Reads the current limits.
    pub fn limits(&self) -> Limits {
        let read = |(_, name): &(&str, &str)| {
            let text = fs::read_to_string(self.file(name)?).ok()?;
            let mut lines: Vec<&str> = text.trim_end().lines().map(str::trim_end).collect();
            if [V1_READ, V1_WRITE, V2_IO].contains(name) {
                lines.sort_unstable(); // the kernel's order depends on when the limits were set
            }
            Some((name.to_string(), lines.join("\n")))
        };
        FILES.iter().filter_map(read).collect()
    }

    /// Returns the limits under this load: for each, the stricter of its own and the requested one. Fails if the
    /// kernel lacks such a limit.
    pub fn limits_under(&self, original: &Limits, load: &Resources) -> Result<Limits, CgroupError> {
        // Without `..`: a new limit must be set here.
        let Resources {
            cpu_workers: _,
            cpu_share: _,
            memory: _,
            cpu_limit,
            memory_limit,
            process_limit,
            read_limit,
            write_limit,
        } = *load;
        let mut limits = original.clone();
        if let Some(cpus) = cpu_limit {
            limit_cpu(&mut limits, cpus)?;
        }
        if let Some(memory) = memory_limit {
            limit_memory(&mut limits, memory)?;
        }
        if let Some(limit) = process_limit {
            let original = limits.get(PROCESSES).ok_or_else(|| missing("processes", "pids"))?;
            let stricter = original.parse::<u32>().map_or(limit, |original| original.min(limit));
            limits.insert(PROCESSES.into(), stricter.to_string());
        }
        let disk = [("rbps", V1_READ, read_limit), ("wbps", V1_WRITE, write_limit)];
        for (key, file, limit) in disk {
            let Some(limit) = limit else { continue };
            self.limit_disks(&mut limits, key, file, limit)?;
        }
        Ok(limits)
    }

    fn limit_disks(
        &self,
        limits: &mut Limits,
        key: &str,
        v1: &str,
        limit: Throughput,
    ) -> Result<(), CgroupError> {
        let limit = limit.bytes_per_second();
        let (file, is_v1) = match (limits.contains_key(v1), limits.contains_key(V2_IO)) {
            (true, _) => (v1, true),
            (false, true) => (V2_IO, false),
            _ => return Err(missing("disk throughput", "blkio or io")),
        };
        if self.disks.is_empty() {
            return Err(CgroupError::NoDisk);
        }
        let mut lines = devices(limits.get(file).map_or("", String::as_str));
        for disk in &self.disks {
            let settings = lines.entry(disk.clone()).or_default();
            if is_v1 {
                let original = settings.parse::<u64>().ok().filter(|original| *original > 0);
                *settings = original.map_or(limit, |original| original.min(limit)).to_string();
            } else {
                *settings = with_setting(settings, key, limit);
            }
        }
        let text = lines.iter().map(|(disk, settings)| format!("{disk} {settings}"));
        let mut text: Vec<String> = text.collect();
        text.sort_unstable();
        limits.insert(file.to_string(), text.join("\n"));
        Ok(())
    }

    /// Applies these limits. Other limits stay unchanged. The error names the file that the kernel rejected.
    pub fn set(&self, limits: &Limits) -> Result<(), CgroupError> {
        let current = self.limits();
        for (_, name) in FILES {
            let (Some(requested), Some(path)) = (limits.get(name), self.file(name)) else {
                continue;
            };
            let present = current.get(name).map_or("", String::as_str);
            if present == requested {
                continue;
            }
            let write = |value: &str| {
                let rejected =
                    |cause| CgroupError::Rejected { file: name, value: value.into(), cause };
                fs::write(&path, value).map_err(rejected)
            };
            if ![V1_READ, V1_WRITE, V2_IO].contains(&name) {
                write(requested)?;
                continue;
            }
            let requested = devices(requested);
            let present = devices(present);
            for removed in present.keys().filter(|disk| !requested.contains_key(*disk)) {
                let none =
                    if name == V2_IO { "rbps=max wbps=max riops=max wiops=max" } else { "0" };
                write(&format!("{removed} {none}"))?;
            }
            for (disk, settings) in requested.iter().filter(|(d, s)| present.get(*d) != Some(*s)) {
                write(&format!("{disk} {settings}"))?;
            }
        }
        Ok(())
    }

    /// Restores the original limits, except in files that no longer contain the value in `set`, because another
    /// program has written to them since. Returns these files.
    pub fn restore(&self, original: &Limits, set: &Limits) -> Result<Vec<String>, CgroupError> {
        let current = self.limits();
        let is_original = |file: &String| current.get(file) == original.get(file);
        let (restorable, others): (Limits, Limits) =
            original.clone().into_iter().partition(|(file, _)| current.get(file) == set.get(file));
        self.set(&restorable)?;
        Ok(others.into_keys().filter(|file| !is_original(file)).collect())
    }

    /// Moves a process of this namespace into these control groups, so that its resource use counts there.
    pub fn add_process(&self, pid: u32) -> Result<(), CgroupError> {
        for (controller, folder) in &self.folders {
            if controller == "freezer" {
                continue; // a process in a frozen group (cgroup v1) cannot be killed
            }
            if fs::read_to_string(folder.join("cgroup.freeze")).is_ok_and(|t| t.trim() == "1") {
                return Err(CgroupError::Frozen);
            }
            fs::write(folder.join("cgroup.procs"), pid.to_string())
                .map_err(|cause| CgroupError::AddProcess { folder: folder.clone(), cause })?;
        }
        Ok(())
    }
}

fn missing(resource: &'static str, controller: &'static str) -> CgroupError {
    CgroupError::MissingController { resource, controller }
}

fn limit_cpu(limits: &mut Limits, cpus: Cpus) -> Result<(), CgroupError> {
    let quota = |period: u64| (u64::from(cpus.thousandths()) * period / 1000).max(1000);
    if let Some(original) = limits.get(V1_QUOTA).cloned() {
        let period = limits.get(V1_PERIOD).and_then(|p| p.parse().ok()).unwrap_or(PERIOD_US);
        let original = original.parse::<u64>().ok();
        let quota = original.map_or(quota(period), |original| original.min(quota(period)));
        limits.insert(V1_QUOTA.into(), quota.to_string());
        return Ok(());
    }
    let original = limits.get(V2_CPU).ok_or_else(|| missing("CPUs", "cpu"))?;
    let (original, period) = original.split_once(' ').unwrap_or((original, ""));
    let period = period.parse().unwrap_or(PERIOD_US);
    let quota =
        original.parse::<u64>().map_or(quota(period), |original| original.min(quota(period)));
    limits.insert(V2_CPU.into(), format!("{quota} {period}"));
    Ok(())
}

fn limit_memory(limits: &mut Limits, limit: Bytes) -> Result<(), CgroupError> {
    let files = [V1_MEMORY, V2_MEMORY];
    let file = files.into_iter().find(|file| limits.contains_key(*file));
    let file = file.ok_or_else(|| missing("memory", "memory"))?;
    // The kernel counts in pages.
    let limit = (limit.count() / 4096 * 4096).max(4096);
    let original = limits.get(file).and_then(|original| original.parse::<u64>().ok());
    limits.insert(file.into(), original.map_or(limit, |original| original.min(limit)).to_string());
    Ok(())
}

/// Parses a file with one line per device.
fn devices(text: &str) -> BTreeMap<String, String> {
    let line = |line: &str| line.split_once(' ').map(|(d, s)| (d.to_string(), s.to_string()));
    text.lines().filter_map(line).collect()
}

/// Returns a line of `io.max` with this setting capped at `limit`.
fn with_setting(settings: &str, key: &str, limit: u64) -> String {
    let mut all: BTreeMap<&str, String> = ["rbps", "wbps", "riops", "wiops"]
        .into_iter()
        .map(|name| (name, "max".to_string()))
        .collect();
    for (name, value) in settings.split(' ').filter_map(|part| part.split_once('=')) {
        all.insert(name, value.to_string());
    }
    let original = all.get(key).and_then(|original| original.parse::<u64>().ok());
    all.insert(key, original.map_or(limit, |original| original.min(limit)).to_string());
    let order = ["rbps", "wbps", "riops", "wiops"];
    let settings = order.iter().filter_map(|name| Some(format!("{name}={}", all.get(name)?)));
    settings.collect::<Vec<_>>().join(" ")
}

/// Returns the device numbers of the machine's disks, without empty ones and those backed by memory.
fn disks(blocks: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(blocks) else { return vec![] };
    let mut disks = vec![];
    for entry in entries.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let memory = ["loop", "ram", "zram", "fd", "sr"].iter().any(|p| name.starts_with(p));
        let read = |file: &str| fs::read_to_string(entry.path().join(file)).unwrap_or_default();
        if !memory && read("size").trim() != "0" {
            disks.push(read("dev").trim().to_string());
        }
    }
    disks.retain(|dev| !dev.is_empty());
    disks.sort();
    disks
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates the control group `/docker/x` in a version 1 tree, and one in a version 2 tree.
    fn trees(folder: &Path) -> [Cgroup; 2] {
        let write = |path: &str, text: &str| {
            let path = folder.join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        for (file, text) in [
            ("v1/cpu/docker/x/cpu.cfs_quota_us", "-1\n"),
            ("v1/cpu/docker/x/cpu.cfs_period_us", "100000\n"),
            ("v1/memory/docker/x/memory.limit_in_bytes", "209715200\n"),
            ("v1/pids/docker/x/pids.max", "max\n"),
            ("v1/blkio/docker/x/blkio.throttle.read_bps_device", "8:0 5000\n"),
            ("v1/blkio/docker/x/blkio.throttle.write_bps_device", ""),
            ("v2/system.slice/docker-x.scope/cpu.max", "max 100000\n"),
            ("v2/system.slice/docker-x.scope/memory.max", "max\n"),
            ("v2/system.slice/docker-x.scope/pids.max", "90\n"),
            ("v2/system.slice/docker-x.scope/io.max", ""),
            ("block/sda/size", "100\n"),
            ("block/sda/dev", "8:0\n"),
            ("block/loop0/size", "100\n"),
            ("block/loop0/dev", "7:0\n"),
            ("block/sdb/size", "0\n"),
            ("block/sdb/dev", "8:16\n"),
        ] {
            write(file, text);
        }
        let find = |memberships: &str, mount: &str| {
            Cgroup::find(memberships, &folder.join(mount), &folder.join("block")).unwrap()
        };
        let v1 = "7:blkio:/docker/x\n4:memory:/docker/x\n2:pids:/docker/x\n1:cpu:/docker/x\n0::/\n";
        [find(v1, "v1"), find("0::/system.slice/docker-x.scope\n", "v2")]
    }

    fn load() -> Resources {
        Resources {
            cpu_limit: Some("0.5".parse().unwrap()),
            memory_limit: Some("100MiB".parse().unwrap()),
            process_limit: Some(100),
            read_limit: Some("1kB/s".parse().unwrap()),
            write_limit: Some("2kB/s".parse().unwrap()),
            ..Resources::default()
        }
    }

    #[test]
    fn limits_use_kernel_format_and_restore_exactly() {
        let folder = tempfile::tempdir().unwrap();
        let expected = [
            [
                (V1_QUOTA, "50000"),
                (V1_PERIOD, "100000"),
                (V1_MEMORY, "104857600"),
                (PROCESSES, "100"),
                (V1_READ, "8:0 1000"),
                (V1_WRITE, "8:0 2000"),
            ]
            .to_vec(),
            [
                (V2_CPU, "50000 100000"),
                (V2_MEMORY, "104857600"),
                (PROCESSES, "90"),
                (V2_IO, "8:0 rbps=1000 wbps=2000 riops=max wiops=max"),
            ]
            .to_vec(),
        ];
        for (group, expected) in trees(folder.path()).iter().zip(expected) {
            let original = group.limits();
            let limits = group.limits_under(&original, &load()).unwrap();
            let expected: Limits =
                expected.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
            assert_eq!(limits, expected);
            group.set(&limits).unwrap();
            assert_eq!(group.limits(), limits);
        }
    }

    #[test]
    fn stricter_existing_limit_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let [group, _] = trees(folder.path());
        let wide = Resources {
            memory_limit: Some("1GiB".parse().unwrap()),
            read_limit: Some("1GB/s".parse().unwrap()),
            ..Resources::default()
        };
        let original = group.limits();
        assert_eq!(group.limits_under(&original, &wide).unwrap(), original);
    }

    /// The kernel lists devices in an order of its own, which must not look like a change.
    #[test]
    fn disk_limits_compare_equal_in_any_order() {
        let folder = tempfile::tempdir().unwrap();
        let block = folder.path().join("block/vda");
        fs::create_dir_all(&block).unwrap();
        fs::write(block.join("size"), "100\n").unwrap();
        fs::write(block.join("dev"), "254:0\n").unwrap();
        let [group, _] = trees(folder.path());
        let limits = group.limits_under(&group.limits(), &load()).unwrap();
        assert_eq!(limits[V1_READ], "254:0 1000\n8:0 1000");
        let file = folder.path().join("v1/blkio/docker/x").join(V1_READ);
        for printed in ["8:0 1000\n254:0 1000\n", "254:0 1000\n8:0 1000\n"] {
            fs::write(&file, printed).unwrap();
            assert_eq!(group.limits()[V1_READ], limits[V1_READ], "{printed}");
        }
    }

    #[test]
    fn missing_group_or_controller_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let [group, _] = trees(folder.path());
        let find =
            |text: &str| Cgroup::find(text, folder.path(), folder.path()).unwrap_err().to_string();
        assert!(find("1:cpu:/elsewhere\n").contains("no separate control group"), "not found");
        assert!(find("1:cpu:/../x\n").contains("not visible"));
        let mut original = group.limits();
        original.remove(V1_QUOTA);
        assert!(
            group
                .limits_under(&original, &load())
                .unwrap_err()
                .to_string()
                .contains("controller cpu")
        );
    }
}
