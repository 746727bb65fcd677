//! The shared state of this machine, as files in a folder that all users may write to.
//!
//! Files are replaced by renaming and read without following links, so no user can make another one touch other files.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;

use rustix::fs::{Mode, OFlags};

use crate::machine_folder::{FOLDER_VARIABLE, machine_folder};
use firedrill_host::open_files::with_reserve;
use firedrill_platform::state_store::{Scope, StateStore, StoreError, Stored};

const HALT_FILE: &str = "halt.json";
const ENTRY_PREFIX: &str = "drill-";
const FILE_MAX: u64 = 1 << 20;

#[derive(Debug)]
pub(super) struct MachineStore(PathBuf);

impl MachineStore {
    pub fn new() -> MachineStore {
        MachineStore(machine_folder())
    }

    fn read(&self, name: &str) -> io::Result<Option<String>> {
        Ok(self.read_with_owner(name)?.map(|(text, _)| text))
    }

    fn read_with_owner(&self, name: &str) -> io::Result<Option<(String, u32)>> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let open = || Ok(rustix::fs::open(self.0.join(name), flags, Mode::empty())?);
        let file = match with_reserve(open) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => File::from(opened?),
        };
        let mut bytes = vec![];
        let owner = file.metadata()?.uid();
        file.take(FILE_MAX).read_to_end(&mut bytes)?;
        Ok(Some((String::from_utf8_lossy(&bytes).into_owned(), owner)))
    }

    fn write(&self, name: &str, text: Option<&str>) -> io::Result<()> {
        if text.is_some() && !self.0.exists() {
            fs::create_dir_all(&self.0)?;
            fs::set_permissions(&self.0, Permissions::from_mode(0o777))?;
        }
        if self.0.is_symlink() {
            return Err(io::Error::new(ErrorKind::PermissionDenied, "it is a link"));
        }
        let Some(text) = text else {
            let removed = fs::remove_file(self.0.join(name));
            return removed
                .or_else(|e| if e.kind() == ErrorKind::NotFound { Ok(()) } else { Err(e) });
        };
        let new = self.0.join(format!(".{:016x}", rand::random::<u64>()));
        let mut file = with_reserve(|| File::create_new(&new))?;
        // Without the sync, a power failure would leave an empty file.
        let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_data());
        let written = written.and_then(|()| file.set_permissions(Permissions::from_mode(0o644)));
        written
            .and_then(|()| fs::rename(&new, self.0.join(name)))
            .inspect_err(|_| drop(fs::remove_file(&new)))
    }

    fn answer<'a, T: Send + 'a>(&self, result: io::Result<T>) -> Stored<'a, T> {
        let result = result.map_err(|error| {
            let text =
                format!("{}: {error}; {FOLDER_VARIABLE} names another folder", self.0.display());
            match error.kind() {
                ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
                    StoreError::Forbidden(text)
                }
                _ => StoreError::Failed(text),
            }
        });
        Box::pin(std::future::ready(result))
    }
}

impl StateStore for MachineStore {
    fn halt(&self) -> Stored<'_, Option<String>> {
        self.answer(self.read(HALT_FILE))
    }

    fn set_halt<'a>(&'a self, text: Option<&'a str>) -> Stored<'a, ()> {
        self.answer(self.write(HALT_FILE, text))
    }

    fn pinned(&self) -> Scope {
        Scope::Machine
    }

    fn own_entry(&self, id: &str) -> Option<String> {
        let (text, owner) = self.read_with_owner(&format!("{ENTRY_PREFIX}{id}.json")).ok()??;
        (owner == rustix::process::geteuid().as_raw()).then_some(text)
    }

    fn entries(&self) -> Stored<'_, Vec<(String, String)>> {
        let files = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return self.answer(Ok(vec![])),
            files => files,
        };
        let entry = |file: fs::DirEntry| {
            let name = file.file_name().into_string().ok()?;
            let id = name.strip_prefix(ENTRY_PREFIX)?.strip_suffix(".json")?;
            // A file that cannot be read counts as damaged.
            Some((id.into(), self.read(&name).unwrap_or(Some(String::new()))?))
        };
        self.answer(files.map(|files| files.flatten().filter_map(entry).collect()))
    }

    fn set_entry<'a>(&'a self, id: &'a str, text: Option<&'a str>) -> Stored<'a, ()> {
        self.answer(self.write(&format!("{ENTRY_PREFIX}{id}.json"), text))
    }
}
