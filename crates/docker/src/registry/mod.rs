//! Pushes an image to a registry (OCI Distribution Specification v1.1). Blobs that the registry already has are not
//! sent again.
//!
//! Not supported: pulling, and proxies other than HTTP proxies. Plain HTTP is allowed only to this machine, because
//! clusters run the pushed image.
//!
//! Rejected: the crate oci-client. It adds 20 packages to the build, and sends the password to any token server that
//! the registry names, also without TLS.
//!
//! May use `error` and `image`.

mod challenge;
mod credentials;
mod repository;

use std::fmt;

use hyper::body::Bytes;
use reqwest::{Method, StatusCode};

use self::repository::{Repository, Response};
use crate::error::PushStep;
pub use crate::error::RegistryError;
use crate::image::{Blob, Image, Reference};
use firedrill_core::runtime::Runtime;

/// The result of a push.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pushed {
    /// Number of layers and configs that were sent.
    pub sent: usize,
    /// Number of those that the registry already had.
    pub existing: usize,
}

impl fmt::Display for Pushed {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{} blobs sent, {} already present", self.sent, self.existing)
    }
}

/// Pushes an image to the registry in its name. Blocks.
pub fn push(image: &Image, to: &Reference) -> Result<Pushed, RegistryError> {
    let runtime = Runtime::current_thread().map_err(RegistryError::Runtime)?;
    runtime.block_on(async {
        let mut repository = Repository::new(to, credentials::load(&to.registry)?)?;
        let mut pushed = Pushed { sent: 0, existing: 0 };
        for blob in image.blobs() {
            if has_blob(&mut repository, blob).await? {
                pushed.existing += 1;
            } else {
                send(&mut repository, blob).await?;
                pushed.sent += 1;
            }
        }
        let manifests: Vec<&Blob> = image.manifests().collect();
        for (n, manifest) in manifests.iter().enumerate() {
            // Push the tag last: a client that pulls meanwhile gets either the old image or the complete new one.
            let name = if n + 1 == manifests.len() { &to.tag } else { &manifest.digest };
            put_manifest(&mut repository, manifest, name).await?;
        }
        Ok(pushed)
    })
}

async fn has_blob(repository: &mut Repository, blob: &Blob) -> Result<bool, RegistryError> {
    let url = repository.url(&format!("blobs/{}", blob.digest));
    let response = repository.request(Method::HEAD, &url, None).await?;
    match response.status {
        // Some registries redirect to the blob's location.
        status if status.is_success() || status.is_redirection() => Ok(true),
        StatusCode::NOT_FOUND => Ok(false),
        _ => Err(rejection(
            repository,
            PushStep::CheckBlob { digest: blob.digest.clone() },
            response,
        )),
    }
}

async fn send(repository: &mut Repository, blob: &Blob) -> Result<(), RegistryError> {
    let start = repository.url("blobs/uploads/");
    let response = repository.request(Method::POST, &start, None).await?;
    let location = match (response.status, response.header("location")) {
        (StatusCode::ACCEPTED, Some(location)) => repository.resolve(location)?,
        _ => return Err(rejection(repository, PushStep::StartUpload, response)),
    };
    let separator = if location.contains('?') { '&' } else { '?' };
    let location = format!("{location}{separator}digest={}", blob.digest);
    let body = ("application/octet-stream", Bytes::from(blob.bytes.clone()));
    let response = repository.request(Method::PUT, &location, Some(body)).await?;
    match response.status {
        StatusCode::CREATED => Ok(()),
        _ => {
            Err(rejection(repository, PushStep::PutBlob { digest: blob.digest.clone() }, response))
        }
    }
}

async fn put_manifest(
    repository: &mut Repository,
    manifest: &Blob,
    name: &str,
) -> Result<(), RegistryError> {
    let url = repository.url(&format!("manifests/{name}"));
    let body = (manifest.media_type, Bytes::from(manifest.bytes.clone()));
    let response = repository.request(Method::PUT, &url, Some(body)).await?;
    match response.status {
        StatusCode::CREATED => Ok(()),
        _ => Err(rejection(repository, PushStep::PutManifest { name: name.into() }, response)),
    }
}

fn rejection(repository: &Repository, step: PushStep, response: Response) -> RegistryError {
    RegistryError::Rejected {
        host: repository.host().to_string(),
        step,
        status: response.status,
        message: response.error_message(),
    }
}
