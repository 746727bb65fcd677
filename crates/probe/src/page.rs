//! Probes a page over HTTP, as a new visitor does: each sample opens a new connection.

use std::ops::RangeInclusive;

use futures::future::BoxFuture;
use reqwest::header::LOCATION;
use reqwest::redirect::{Attempt, Policy};
use reqwest::{Client, Url};

use super::{Error, Probe, Reading};
use crate::exchange::show_page;
use firedrill_core::secret::Secret;
use firedrill_http::client::{self as web, Access};
use firedrill_http::tls;
use firedrill_record::history::SampleValue;

/// The maximum number of redirects of one sample.
const REDIRECTS_MAX: usize = 10;

/// What the answer must be.
#[derive(Debug, Clone)]
pub struct Expected {
    /// The allowed status codes.
    pub status: Vec<RangeInclusive<u16>>,
    /// Text that the body must contain.
    pub contains: Option<String>,
    /// Whether the answer may come from another page, such as that of a login.
    pub follow_redirects: bool,
}

impl Expected {
    fn allows(&self, status: u16) -> bool {
        self.status.iter().any(|range| range.contains(&status))
    }
}

/// A page with an expected status and content.
#[derive(Debug)]
pub struct Page {
    client: Client,
    url: Secret,
    expected: Expected,
}

impl Page {
    /// Creates a probe of the page with this URL.
    pub fn new(access: &Access, url: Secret, expected: Expected) -> Result<Page, Error> {
        let rule = expected.clone();
        let redirects = Policy::custom(move |attempt: Attempt| {
            let is_same = attempt.previous().iter().all(|url| is_same_page(url, attempt.url()));
            let is_expected = rule.allows(attempt.status().as_u16());
            let is_allowed = attempt.previous().len() <= REDIRECTS_MAX;
            if (is_same || rule.follow_redirects) && is_allowed && !is_expected {
                attempt.follow()
            } else {
                attempt.stop()
            }
        });
        let client = access
            .client_with(&url, |builder| builder.redirect(redirects).pool_max_idle_per_host(0))?;
        Ok(Page { client, url, expected })
    }

    async fn request(&self, url: &str) -> reqwest::Result<Result<SampleValue, Error>> {
        let response = self.client.get(url).send().await?;
        let status = response.status();
        if !self.expected.allows(status.as_u16()) {
            show_page(url, status.as_u16(), None);
            let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
            // The query of a login page often has a token.
            let location = location.and_then(|location| location.split('?').next());
            let mut reason = format!("status {}", status.as_u16());
            if status.is_redirection()
                && let Some(to) = location
            {
                reason += &format!(", a redirect to {to} (see `follow_redirects`)");
            }
            return Ok(Ok(SampleValue::Fails(reason)));
        }
        let body = web::body(response).await?;
        show_page(url, status.as_u16(), body.as_deref());
        Ok(match (&self.expected.contains, body) {
            (Some(_), None) => Err(Error::TooLong),
            (Some(text), Some(body)) if !String::from_utf8_lossy(&body).contains(text) => {
                Ok(SampleValue::Fails(format!("the answer does not contain `{text}`")))
            }
            _ => Ok(SampleValue::Holds),
        })
    }
}

/// Whether a redirect changes nothing but the scheme, the port, or a slash at the end.
fn is_same_page(from: &Url, to: &Url) -> bool {
    let paths = [from, to].map(|url| url.path().trim_end_matches('/'));
    from.host() == to.host() && paths[0] == paths[1] && from.query() == to.query()
}

impl Probe for Page {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            let url = self.url.reveal().ok_or(Error::UnknownUrl)?;
            let failed = |error| Ok(SampleValue::Fails(tls::describe(&error)));
            self.request(url).await.unwrap_or_else(failed).map(Reading::from)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_testkit::mock::{MockServer, Response};

    /// Samples a server that redirects `/app` to a login, and `/docs` to `/docs/`.
    async fn sample(path: &str, status: u16, follow_redirects: bool) -> SampleValue {
        let server = MockServer::start(|request| match request.path.as_str() {
            "/app" => Response::redirect(302, "/login?state=abc"),
            "/docs" => Response::redirect(301, "/docs/"),
            _ => Response::status(200),
        });
        let url = Secret::literal(server.url() + path);
        let access = Access { timeout: std::time::Duration::from_secs(60), ..Access::default() };
        let expected = Expected { status: vec![status..=status], contains: None, follow_redirects };
        Page::new(&access, url, expected).unwrap().sample().await.unwrap().values.remove(0)
    }

    #[tokio::test]
    async fn login_page_is_not_the_page() {
        let reason = "status 302, a redirect to /login (see `follow_redirects`)";
        assert_eq!(sample("/app", 200, false).await, SampleValue::Fails(reason.into()));
        assert_eq!(sample("/app", 302, false).await, SampleValue::Holds);
        assert_eq!(sample("/app", 200, true).await, SampleValue::Holds);
        assert_eq!(sample("/docs", 200, false).await, SampleValue::Holds);
    }
}
