//! Waits until the service answers before the load, and explains why it does not.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::balancer::Server;
use super::{Http, Request, Routing, Service};
use crate::client::failure::{Cause, Failure, retry};
use crate::client::tls;
use crate::error::{Error, HttpError, Unready};
use firedrill_core::wait::ReadyWait;

/// How long the service may take to start.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Environment variables that set a proxy for other programs.
const PROXIES: &[&str] =
    &["http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"];

impl Http {
    /// Waits until the first entry of each region answers. Otherwise its users would be elsewhere from the start.
    pub(super) async fn reach_regions(&self, ready_wait: ReadyWait) -> Result<(), Error> {
        let service = &self.service;
        let first = service.book.regions().iter().filter_map(|region| region.entries.first());
        for at in first
            .flat_map(|entry| service.servers_of(entry))
            .filter(|at| !service.book.is_standby(&service.nodes[*at]))
        {
            let attempt = || async {
                service
                    .reach_server(at)
                    .await
                    .map_err(|error| Failure::from(error).at_server(&service.nodes[at]))
            };
            retry(ready_wait, READY_TIMEOUT, Unready::Http, attempt).await?;
        }
        Ok(())
    }

    /// Waits until one of the requests that change nothing succeeds.
    pub(super) async fn wait_until_ready(&self, ready_wait: ReadyWait) -> Result<(), Error> {
        let service = &self.service;
        let all = service.requests.all();
        let mut safe: Vec<&Request> = all.iter().filter(|request| request.is_safe()).collect();
        if safe.is_empty() {
            safe.push(&service.probe);
        }
        let next = AtomicUsize::new(0);
        let attempt = || async {
            let request = safe[next.fetch_add(1, Ordering::Relaxed) % safe.len()];
            let mut user = self.new_user(0);
            let server = user.server();
            match user.send(request, service.placeholders(0), None, service.timeout).await {
                Ok(_) => Ok(()),
                Err(failure) if matches!(failure.status(), Some(404 | 405)) => {
                    let path = request.path.fill(service.placeholders(0));
                    let error = HttpError::WrongPath { path, error: failure.error.into() };
                    Err(Failure { error: error.into(), cause: Cause::Path })
                }
                Err(failure) => Err(service.explain(&server, failure.error).await),
            }
        };
        retry(ready_wait, READY_TIMEOUT, Unready::Http, attempt).await
    }
}

impl Service {
    /// Finds out why no request has succeeded, and whether another attempt is worthwhile.
    pub(super) async fn explain(&self, server: &Server, error: Error) -> Failure {
        let is_guest = server.guest.is_some();
        let may_be_wrong_scheme = match error.without_context() {
            Error::CertificateRejected(_) => return Failure::tls(error),
            Error::Http(HttpError::Status(401)) if !is_guest => {
                return Failure::settings(HttpError::Unauthorized(error.into()));
            }
            // Some servers answer so while they start.
            Error::Http(HttpError::Status(403)) if !is_guest => {
                return HttpError::Unauthorized(error.into()).into();
            }
            // Servers with TLS answer other requests with status 400, or not at all.
            Error::Http(HttpError::Status(status)) => *status == 400 && !is_guest,
            Error::Timeout => is_guest,
            _ => true,
        };
        if may_be_wrong_scheme {
            let url = self.url(server.address.as_deref(), &self.probe, self.placeholders(0)).ok();
            if let Some(mismatch) = tls::wrong_scheme(url.as_deref()).await {
                let failure = Failure::tls(Error::TlsMismatch(mismatch.into()));
                return match &server.node {
                    None => failure,
                    Some(node) => failure.at_server(node),
                };
            }
        }
        match ignored_proxy(&self.routing) {
            Some(variable) => HttpError::ProxyIgnored { variable, error: error.into() }.into(),
            None => error.into(),
        }
    }
}

/// Returns the environment variable that sets a proxy, which other programs use and this client does not.
fn ignored_proxy(routing: &Routing) -> Option<&'static str> {
    if !matches!(routing, Routing::Url(_)) {
        return None;
    }
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    PROXIES.iter().copied().find(is_set)
}
