//! Makes a local node trust the authority of the run, in addition to its own authorities.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use firedrill_core::condition::decryption::{
    AUTHORITY_VARIABLE, BUNDLE_VARIABLES, Decryption, FOLDERS_VARIABLE, HASHED_FILE, bundle,
    with_folder,
};

/// Writes the files of authorities into a folder, and names them in the node's variables.
pub(crate) fn add_authority(
    decryption: &Decryption,
    folder: &Path,
    env: &mut BTreeMap<String, String>,
) -> io::Result<()> {
    let authority = decryption.run_authority.as_deref().unwrap_or_default();
    let authority_path = folder.join("authority.pem");
    fs::write(&authority_path, authority)?;
    env.insert(AUTHORITY_VARIABLE.into(), authority_path.display().to_string());

    let mut files = vec![authority.to_string(), decryption.system_authorities.clone()];
    for name in BUNDLE_VARIABLES {
        let Some(path) = own_value(env, name) else { continue };
        match fs::read(path) {
            Ok(bytes) => files.push(String::from_utf8_lossy(&bytes).into_owned()),
            // It may be written at the start, so the node keeps its variables.
            Err(_) if env.contains_key(name) => return add_folder(authority, folder, env),
            Err(_) => {}
        }
    }
    let bundle_path = folder.join("bundle.pem");
    fs::write(&bundle_path, bundle(files.iter().map(String::as_str)))?;
    env.extend(BUNDLE_VARIABLES.map(|name| (name.into(), bundle_path.display().to_string())));
    Ok(())
}

fn add_folder(
    authority: &str,
    folder: &Path,
    env: &mut BTreeMap<String, String>,
) -> io::Result<()> {
    fs::write(folder.join(HASHED_FILE), authority)?;
    let own = own_value(env, FOLDERS_VARIABLE);
    env.insert(FOLDERS_VARIABLE.into(), with_folder(own.as_deref(), &folder.to_string_lossy()));
    Ok(())
}

/// The value that the node would have without firedrill, unless it is empty.
fn own_value(env: &BTreeMap<String, String>, name: &str) -> Option<String> {
    let value = env.get(name).cloned().or_else(|| std::env::var(name).ok());
    value.filter(|value| !value.is_empty())
}
