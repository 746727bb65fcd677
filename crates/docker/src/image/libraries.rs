//! Collects the dynamic loader and the shared libraries that a dynamic binary needs in an image. The binary's own
//! loader lists them, so they are the ones that the binary uses on this machine, wherever they are installed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::error::{ImageError, LoaderError};

/// Libraries that glibc before 2.34 loads at run time for name lookups, and that its loader therefore does not list.
const RESOLVER_LIBRARIES: &[&str] = &["libnss_files.so.2", "libnss_dns.so.2", "libresolv.so.2"];
/// Makes older C libraries read /etc/hosts before they query DNS. By default they read it only if no server answers.
const NSSWITCH: &[u8] = b"hosts: files dns\n";

/// Files for an image, and the folders in which the loader searches for libraries.
#[derive(Debug, Default)]
pub(super) struct Libraries {
    /// File contents by absolute path.
    pub files: BTreeMap<PathBuf, Vec<u8>>,
    /// Value of `LD_LIBRARY_PATH`, because the image has no /etc/ld.so.cache. Empty if not needed.
    pub search: String,
}

/// A library in the loader's list: its path in the image, and its path on this machine.
type Library = (PathBuf, PathBuf);

impl Libraries {
    /// Collects the files that `loader` loads for the binary at `path`.
    pub(super) fn collect(loader: &str, path: &Path) -> Result<Libraries, ImageError> {
        let list = list(loader, path)?;
        let mut files =
            parse(&list).map_err(|name| ImageError::MissingLibrary { name: name.into() })?;
        files.push((loader.into(), loader.into()));
        let c_library =
            files.iter().find(|(image_path, _)| image_path.ends_with("libc.so.6")).cloned();
        if let Some((image_path, host_path)) = c_library {
            let others = RESOLVER_LIBRARIES
                .iter()
                .map(|name| (image_path.with_file_name(name), host_path.with_file_name(name)));
            files.extend(others.filter(|(_, host_path)| host_path.is_file()));
        }
        let folders: BTreeSet<_> =
            files.iter().filter_map(|(image_path, _)| image_path.parent()?.to_str()).collect();
        let search = folders.into_iter().collect::<Vec<_>>().join(":");
        let read = |(image_path, host_path): Library| match fs::read(&host_path) {
            Ok(bytes) => Ok((image_path, bytes)),
            Err(source) => Err(ImageError::UnreadableLibrary { path: host_path, source }),
        };
        let mut files = files.into_iter().map(read).collect::<Result<BTreeMap<_, _>, _>>()?;
        files.insert("/etc/nsswitch.conf".into(), NSSWITCH.into());
        Ok(Libraries { files, search })
    }
}

/// Returns the loader's list of libraries for a binary, without running the binary. The loaders of glibc and musl
/// both support `--list`.
fn list(loader: &str, binary: &Path) -> Result<String, ImageError> {
    let failed = |source| ImageError::Loader { loader: loader.into(), source };
    // The binary specifies this path. Check it, so that no arbitrary program runs with an argument it may
    // misinterpret.
    let name = Path::new(loader).file_name().unwrap_or_default();
    if !loader.starts_with('/') || !name.as_encoded_bytes().starts_with(b"ld") {
        return Err(failed(LoaderError::NotALoader));
    }
    let mut command = Command::new(loader);
    command.arg("--list").arg(path_for_child(binary)).env_remove("LD_PRELOAD").stdin(Stdio::null());
    let output = command.output().map_err(|e| failed(LoaderError::Spawn(e)))?;
    let listed = String::from_utf8_lossy(&output.stdout).into_owned();
    // If a library is missing, the list contains its name.
    if output.status.success() || parse(&listed).is_err() {
        Ok(listed)
    } else {
        Err(failed(LoaderError::Failed {
            stderr: String::from_utf8_lossy(&output.stderr).trim().into(),
        }))
    }
}

/// Returns a path at which another process finds the file: /proc/self differs between processes.
fn path_for_child(path: &Path) -> PathBuf {
    let by_pid = |rest| Path::new("/proc").join(std::process::id().to_string()).join(rest);
    // An executable that was replaced after its start has no other path.
    fs::canonicalize(path)
        .unwrap_or_else(|_| path.strip_prefix("/proc/self").map_or_else(|_| path.into(), by_pid))
}

/// Parses the loader's list. The error is the name of the first missing library.
fn parse(list: &str) -> Result<Vec<Library>, &str> {
    let mut libraries = vec![];
    for line in list.lines() {
        let line = line.trim().rsplit_once(" (0x").map_or(line.trim(), |(line, _)| line);
        let (name, path) = line.split_once(" => ").unwrap_or((line, line));
        if path == "not found" {
            return Err(name);
        }
        // The vDSO (linux-vdso.so.1) has no file.
        let Some(path) = path.starts_with('/').then(|| Path::new(path)) else { continue };
        // The loader opens a name with a folder directly, and searches for other names.
        let folder = path.parent().map(|folder| fs::canonicalize(folder).unwrap_or(folder.into()));
        let image_path = folder.unwrap_or_default().join(name);
        libraries.push((image_path, path.into()));
    }
    Ok(libraries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_glibc_and_musl_are_read() {
        let pairs = |list| {
            let text = |path: PathBuf| path.to_str().unwrap().to_string();
            parse(list).map(|all| {
                all.into_iter()
                    .map(|(image_path, host_path)| (text(image_path), text(host_path)))
                    .collect()
            })
        };
        let same = |path: &str| (path.to_string(), path.to_string());
        let glibc = "\tlinux-vdso.so.1 (0x00007fad26d44000)\n\tlibc.so.6 => /nowhere/x/libc.so.6 \
                     (0x00007fad26afd000)\n\t/lib64/ld-linux-x86-64.so.2 (0x00007fad26d46000)\n";
        let expected = vec![same("/nowhere/x/libc.so.6"), same("/lib64/ld-linux-x86-64.so.2")];
        assert_eq!(pairs(glibc), Ok(expected));
        let musl = "\t/nowhere/ld-musl-x86_64.so.1 (0x7f7c)\n\tlibc.musl-x86_64.so.1 => \
                    /nowhere/ld-musl-x86_64.so.1 (0x7f7c)\n";
        let loader = same("/nowhere/ld-musl-x86_64.so.1");
        let library = ("/nowhere/libc.musl-x86_64.so.1".to_string(), loader.1.clone());
        assert_eq!(pairs(musl), Ok(vec![loader, library]));
        assert_eq!(
            pairs("\tlibc.so.6 => /a/b (0x1)\n\tlibodd.so.3 => not found\n"),
            Err("libodd.so.3")
        );
    }

    #[test]
    fn shell_runs_with_nothing_but_its_libraries() {
        let shell = fs::read("/bin/sh").unwrap();
        let loader = super::super::elf::loader(&shell).unwrap().unwrap();
        let libraries = Libraries::collect(&loader, Path::new("/bin/sh")).unwrap();
        assert!(libraries.files.contains_key(Path::new(&loader)), "{:?}", libraries.files.keys());
        // Copy the loader and the libraries to another folder, and run the shell with these copies.
        let folder = tempfile::tempdir().unwrap();
        let in_copy = |path: &Path| folder.path().join(path.strip_prefix("/").unwrap());
        for (path, bytes) in &libraries.files {
            fs::create_dir_all(in_copy(path).parent().unwrap()).unwrap();
            fs::write(in_copy(path), bytes).unwrap();
        }
        let search = libraries.search.split(':').map(|path| in_copy(Path::new(path)));
        let search: Vec<_> = search.map(|path| path.to_str().unwrap().to_string()).collect();
        let copy = in_copy(Path::new(&loader));
        fs::set_permissions(&copy, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        let mut command = Command::new(copy);
        command.args(["--inhibit-cache", "--library-path", &search.join(":"), "/bin/sh", "-c"]);
        let maps = command
            .arg("while read -r line; do echo \"$line\"; done </proc/$$/maps")
            .output()
            .unwrap();
        let maps = String::from_utf8(maps.stdout).unwrap();
        let copy_root = folder.path().to_str().unwrap();
        let foreign = |line: &&str| line.contains(".so") && !line.contains(copy_root);
        assert!(maps.contains("libc.so.6"), "{maps}");
        assert_eq!(maps.lines().find(foreign), None, "all libraries are copies");
    }

    #[test]
    fn program_that_is_no_loader_is_not_run() {
        for named in ["/bin/true", "ld-linux.so.2"] {
            let refused = Libraries::collect(named, Path::new("/bin/sh")).unwrap_err().to_string();
            assert!(refused.contains("not the absolute path"), "{refused}");
        }
    }
}
