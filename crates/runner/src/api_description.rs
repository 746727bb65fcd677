//! Reads the description of an API from files or from a server.

use std::fs::File;
use std::io::Read;
use std::time::Duration;

use reqwest::Url;
use reqwest::redirect::{Attempt, Policy};

use firedrill_core::runtime::Runtime;
use firedrill_core::secret::Secret;
use firedrill_http::client::{Access, body_up_to};
use firedrill_http::root_cause;
use firedrill_starter::api::{ApiError, Document};

const TIMEOUT: Duration = Duration::from_secs(60);
const REDIRECTS_MAX: usize = 5;
/// Without it, some servers answer with a web page.
const ACCEPT: &str =
    "application/json, application/openapi+json, application/yaml;q=0.9, */*;q=0.8";

fn unreadable(error: impl std::error::Error) -> ApiError {
    ApiError::Unreadable(root_cause(&error))
}

/// Reads the description at a path or an HTTP URL.
pub fn load(source: &str) -> Result<Document, ApiError> {
    if source.starts_with("http://") || source.starts_with("https://") {
        let runtime = Runtime::current_thread().map_err(unreadable)?;
        let location = Url::parse(source).map_err(unreadable)?;
        return Document::load(location, &mut |url, limit| runtime.block_on(download(url, limit)));
    }
    let invalid = |()| ApiError::Unreadable("invalid path".into());
    let location =
        Url::from_file_path(std::path::absolute(source).map_err(unreadable)?).map_err(invalid)?;
    Document::load(location, &mut |url, limit| {
        let file = File::open(url.to_file_path().map_err(invalid)?).map_err(unreadable)?;
        let mut bytes = vec![];
        file.take(limit as u64 + 1).read_to_end(&mut bytes).map_err(unreadable)?;
        Ok(bytes)
    })
}

async fn download(url: &Url, limit: usize) -> Result<Vec<u8>, ApiError> {
    let host = url.host_str().map(String::from);
    let policy = Policy::custom(move |attempt: Attempt| {
        let is_allowed = attempt.url().host_str() == host.as_deref()
            && attempt.previous().len() <= REDIRECTS_MAX;
        if is_allowed { attempt.follow() } else { attempt.stop() }
    });
    let access = Access { timeout: TIMEOUT, ..Access::default() };
    let client =
        access.client_with(&Secret::literal(url.as_str()), |builder| builder.redirect(policy));
    let request = client.map_err(unreadable)?.get(url.clone()).header("accept", ACCEPT);
    let response = request.send().await.map_err(unreadable)?;
    if !response.status().is_success() {
        let status = response.status().as_u16();
        return Err(ApiError::Unreadable(format!(
            "status {status}; check the URL, or download the file and name that"
        )));
    }
    body_up_to(response, limit).await.map_err(unreadable)?.ok_or(ApiError::TooLarge)
}
