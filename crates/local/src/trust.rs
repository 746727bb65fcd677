//! Makes a local node trust the authority of the run, in addition to its own authorities.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use firedrill_core::condition::decryption::{
    AUTHORITY_VARIABLE, BUNDLE_VARIABLES, Decryption, bundle,
};

/// Writes the files of authorities into a folder, and names them in the node's variables.
pub(crate) fn add_authority(
    decryption: &Decryption,
    folder: &Path,
    env: &mut BTreeMap<String, String>,
) -> io::Result<()> {
    let authority = decryption.run_authority.as_deref().unwrap_or_default();
    let own_files = BUNDLE_VARIABLES.iter().filter_map(|name| {
        let path = env.get(*name).cloned().or_else(|| std::env::var(name).ok())?;
        Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned())
    });
    let own_files = Vec::from_iter(own_files);
    let all = [authority, &decryption.system_authorities].into_iter();
    let all = bundle(all.chain(own_files.iter().map(String::as_str)));

    let bundle_path = folder.join("bundle.pem");
    let authority_path = folder.join("authority.pem");
    fs::write(&bundle_path, all)?;
    fs::write(&authority_path, authority)?;
    env.extend(BUNDLE_VARIABLES.map(|name| (name.into(), bundle_path.display().to_string())));
    env.insert(AUTHORITY_VARIABLE.into(), authority_path.display().to_string());
    Ok(())
}
