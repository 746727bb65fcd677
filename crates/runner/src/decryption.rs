//! Makes the certificates with which the proxies decrypt the calls to dependencies.
//!
//! Invariant: the keys of the authorities do not outlive [`prepare`]. A proxy gets only a certificate for one host.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::error::Cause;
use crate::secrets;
use firedrill_core::condition::decryption::{DecryptedHost, Decryption};
use firedrill_core::secret::{self, Reference};
use firedrill_http::authority::{Authority, authorities};
use firedrill_platform::provider::Prepared;
use firedrill_scenario::{Decrypt, Dependency, Diagnostic, TargetKind, TestAuthority};

/// How long certificates are valid beyond the planned load. Steps may wait, and people may hold a fault.
const MARGIN: Duration = Duration::from_secs(24 * 3600);

/// Adds the certificates to the conditions that the nodes have during the whole drill.
pub(crate) fn prepare(prepared: &mut Prepared, file: &Path) -> Result<(), Vec<Diagnostic>> {
    let Prepared { scenario, plan, .. } = prepared;
    let mut signer = Signer {
        folder: file.parent().unwrap_or(Path::new("")),
        lifetime: plan.load + MARGIN,
        is_local: scenario.target.kind() == TargetKind::Local,
        run_authority: None,
    };
    let mut decryption = Decryption::default();
    for (name, dependency) in &scenario.dependencies {
        if dependency.is_decrypted() {
            let host = signer.certify(dependency).map_err(|error| {
                let message = format!("cannot decrypt `{name}`: {error}");
                vec![scenario.sources.diagnose(dependency.place, message, None)]
            })?;
            decryption.hosts.insert(name.clone(), host);
        }
    }
    if decryption.hosts.is_empty() {
        return Ok(());
    }
    decryption.system_authorities = authorities(None).unwrap_or_default();
    decryption.run_authority = signer.run_authority.as_ref().map(Authority::certificates);
    let decryption = Arc::new(decryption);
    for node in plan.inventory.ids() {
        plan.watched.entry(node.clone()).or_default().calls.decryption = Some(decryption.clone());
    }
    Ok(())
}

struct Signer<'a> {
    /// The folder of the scenario.
    folder: &'a Path,
    lifetime: Duration,
    is_local: bool,
    /// Made when it is first needed.
    run_authority: Option<Authority>,
}

impl Signer<'_> {
    fn certify(&mut self, dependency: &Dependency) -> Result<DecryptedHost, Cause> {
        let host = dependency.host.as_deref().unwrap_or_default().trim_end_matches('.');
        // The address of `{dependencies.NAME}`.
        let other_names: &[&str] = if self.is_local { &["127.0.0.1", "localhost"] } else { &[] };
        let mut trusted = match &dependency.ca {
            Some(file) => authorities(Some(file))?,
            None => String::new(),
        };
        let identity = if let Some(Decrypt::With(files)) = &dependency.decrypt {
            let authority = self.read(files)?;
            // The callers trust it, so it may also have signed the real host.
            trusted += &authority.certificates();
            authority.sign(host, other_names, self.lifetime)?
        } else {
            let authority = match self.run_authority.take() {
                Some(authority) => authority,
                None => Authority::generate(self.lifetime)?,
            };
            self.run_authority.insert(authority).sign(host, other_names, self.lifetime)?
        };
        let chain = identity.chain;
        let key = identity.key;
        Ok(DecryptedHost { name: host.into(), chain, key, authorities: trusted })
    }

    fn read(&self, files: &TestAuthority) -> Result<Authority, Cause> {
        let key = read_key(files, self.folder)?;
        let (Reference::File(source)
        | Reference::Env(source)
        | Reference::Compose(source)
        | Reference::Kubernetes(source)) = files.key.reference();
        Ok(Authority::read(&files.cert, &key, &PathBuf::from(source))?)
    }
}

/// Reads the key of a test authority. `folder`: that of the scenario.
pub fn read_key(files: &TestAuthority, folder: &Path) -> Result<String, Cause> {
    let key = secrets::read(&files.key.reference(), folder)?;
    secret::remember(&key);
    Ok(key)
}
