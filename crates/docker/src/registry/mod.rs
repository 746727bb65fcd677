//! Pushes an image to a registry (OCI Distribution Specification v1.1). Blobs that the registry already has are not
//! sent again.
//!
//! Not supported: pulling, and proxies other than HTTP proxies. Plain HTTP is allowed only to this machine, because
//! clusters run the pushed image.

mod challenge;
mod credentials;
mod http;

use std::fmt;

use hyper::body::Bytes;
use hyper::{Method, StatusCode};

use self::http::{Answer, Http};
use crate::image::{Blob, Image, Reference};
use firedrill_core::runtime::Runtime;

/// Why a push failed.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// The registry does not answer.
    #[error("no registry answers at {url}: {why}")]
    Silent {
        /// The requested URL.
        url: String,
        /// The reason.
        why: String,
    },
    /// The registry returned an unexpected status.
    #[error("registry {host} rejected {what}: {status}{said}")]
    Refused {
        /// Host of the registry.
        host: String,
        /// The rejected object.
        what: String,
        /// HTTP status.
        status: StatusCode,
        /// The registry's own message, after a colon.
        said: String,
    },
    /// The registry requires other credentials.
    #[error(
        "registry {host} does not allow a push to {repository} {known}: log in with `docker login \
         {host}`"
    )]
    Denied {
        /// Host of the registry.
        host: String,
        /// Repository in the registry.
        repository: String,
        /// Which credentials were found.
        known: String,
    },
    /// The registry sent a response that cannot be followed safely.
    #[error("registry {host} {0}", host = .1)]
    Astray(String, String),
    /// The credentials cannot be read.
    #[error("{0}")]
    Credentials(String),
    /// A local error: no runtime or no certificates.
    #[error("{0}")]
    Here(String),
}

/// The result of a push.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pushed {
    /// Number of layers and configs that were sent.
    pub sent: usize,
    /// Number of those that the registry already had.
    pub there: usize,
}

impl fmt::Display for Pushed {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{} blobs sent, {} already present", self.sent, self.there)
    }
}

/// Pushes an image to the registry in its name. Blocks.
pub fn push(image: &Image, to: &Reference) -> Result<Pushed, RegistryError> {
    let runtime = Runtime::current_thread().map_err(|e| RegistryError::Here(e.to_string()))?;
    runtime.block_on(async {
        let mut http = Http::new(to, credentials::of(&to.registry)?)?;
        let mut pushed = Pushed { sent: 0, there: 0 };
        for blob in image.blobs() {
            match is_there(&mut http, blob).await? {
                true => pushed.there += 1,
                false => {
                    send(&mut http, blob).await?;
                    pushed.sent += 1;
                }
            }
        }
        let manifests: Vec<&Blob> = image.manifests().collect();
        for (n, manifest) in manifests.iter().enumerate() {
            // Push the tag last: a client that pulls meanwhile gets either the old image or the complete new one.
            let name = if n + 1 == manifests.len() { &to.tag } else { &manifest.digest };
            put_manifest(&mut http, manifest, name).await?;
        }
        Ok(pushed)
    })
}

async fn is_there(http: &mut Http, blob: &Blob) -> Result<bool, RegistryError> {
    let url = http.url(&format!("blobs/{}", blob.digest));
    let answer = http.ask(Method::HEAD, &url, None).await?;
    match answer.status {
        // Some registries redirect to the blob's location.
        status if status.is_success() || status.is_redirection() => Ok(true),
        StatusCode::NOT_FOUND => Ok(false),
        _ => Err(refused(http, &format!("the check for blob {}", blob.digest), answer)),
    }
}

async fn send(http: &mut Http, blob: &Blob) -> Result<(), RegistryError> {
    let start = http.url("blobs/uploads/");
    let answer = http.ask(Method::POST, &start, None).await?;
    let place = match (answer.status, answer.header("location")) {
        (StatusCode::ACCEPTED, Some(place)) => http.resolve(place)?,
        _ => return Err(refused(http, "an upload", answer)),
    };
    let separator = if place.contains('?') { '&' } else { '?' };
    let place = format!("{place}{separator}digest={}", blob.digest);
    let body = ("application/octet-stream", Bytes::from(blob.bytes.clone()));
    let answer = http.ask(Method::PUT, &place, Some(body)).await?;
    match answer.status {
        StatusCode::CREATED => Ok(()),
        _ => Err(refused(http, &format!("blob {}", blob.digest), answer)),
    }
}

async fn put_manifest(http: &mut Http, manifest: &Blob, name: &str) -> Result<(), RegistryError> {
    let url = http.url(&format!("manifests/{name}"));
    let body = (manifest.media_type, Bytes::from(manifest.bytes.clone()));
    let answer = http.ask(Method::PUT, &url, Some(body)).await?;
    match answer.status {
        StatusCode::CREATED => Ok(()),
        _ => Err(refused(http, &format!("manifest {name}"), answer)),
    }
}

fn refused(http: &Http, what: &str, answer: Answer) -> RegistryError {
    RegistryError::Refused {
        host: http.host().to_string(),
        what: what.to_string(),
        status: answer.status,
        said: answer.words(),
    }
}
