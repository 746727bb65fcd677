//! Requests to one repository of a registry. If the registry denies a request, it is repeated with the requested
//! authentication. Credentials are sent only to the registry and its token server, and never over an unencrypted
//! connection to another machine.

use std::time::Duration;

use hyper::Uri;
use hyper::body::Bytes;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, WWW_AUTHENTICATE};
use reqwest::redirect::Policy;
use reqwest::{Client, Method, Request, RequestBuilder, StatusCode, Url};

use super::RegistryError;
use super::challenge::{self, Challenge};
use super::credentials::Credentials;
use crate::image::{DOCKER_HUB, Reference};
use firedrill_core::secret::Secret;
use firedrill_http::client::{Access, body_up_to};
use firedrill_http::proxy;
use firedrill_text::shorten;

/// Host of Docker Hub's API.
const DOCKER_HUB_HOST: &str = "registry-1.docker.io";
/// Timeouts for an answer. An upload takes longer, because the data must be transferred first.
const TIMEOUT: Duration = Duration::from_secs(30);
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(900);
/// Maximum length of an answer in bytes.
const RESPONSE_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct Response {
    pub status: StatusCode,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the registry's error message: the first error, or else the beginning of the body.
    pub fn error_message(&self) -> Option<String> {
        let json: serde_json::Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let error = &json["errors"][0];
        let message = error["message"].as_str().or(error["code"].as_str()).map(String::from);
        let text = String::from_utf8_lossy(&self.body);
        let message = message.or_else(|| Some(shorten::text(text.lines().next()?, 200)));
        message.filter(|message| !message.is_empty())
    }
}

/// Creates the client for the registry at `origin`.
fn client(origin: &str) -> Result<Client, RegistryError> {
    let invalid = |source| RegistryError::InvalidUrl { url: origin.into(), source };
    let uri: Uri = origin.parse().map_err(invalid)?;
    // Report an unusable proxy here, because the client would connect without it.
    let proxy = proxy::choose(None, &uri, proxy::environment)?;
    if proxy.is_some_and(|proxy| proxy.scheme_str() != Some("http")) {
        return Err(RegistryError::UnsupportedProxy);
    }
    // `send` limits each request, and an upload may stall for all of that time.
    let access = Access { timeout: Duration::MAX, ..Access::default() };
    Ok(access.client_with(&Secret::literal(origin), |builder| {
        // A redirect could lead credentials to another host, or to plain HTTP.
        builder.redirect(Policy::none()).tcp_user_timeout(None)
    })?)
}

/// A connection to one repository.
pub(super) struct Repository {
    client: Client,
    /// URL of the registry: scheme and host.
    origin: String,
    registry: String,
    repository: String,
    credentials: Credentials,
    /// The authorization header that the registry accepted.
    authorization: Option<String>,
}

/// Returns true if the host is this machine, where plain HTTP is safe.
fn is_loopback(host: &str) -> bool {
    matches!(host, "localhost" | "127.0.0.1" | "[::1]")
}

impl Repository {
    pub fn new(to: &Reference, credentials: Credentials) -> Result<Repository, RegistryError> {
        let host = match to.registry.as_str() {
            DOCKER_HUB => DOCKER_HUB_HOST,
            host => host,
        };
        let bare = host.rsplit_once(':').map_or(host, |(bare, _)| bare);
        let scheme = if is_loopback(bare) { "http" } else { "https" };
        let origin = format!("{scheme}://{host}");

        Ok(Repository {
            client: client(&origin)?,
            origin,
            registry: to.registry.clone(),
            repository: to.repository.clone(),
            credentials,
            authorization: None,
        })
    }

    pub fn host(&self) -> &str {
        &self.registry
    }

    /// Returns the URL of an object in the repository.
    pub fn url(&self, path: &str) -> String {
        format!("{}/v2/{}/{path}", self.origin, self.repository)
    }

    /// Resolves the location in an answer.
    pub fn resolve(&self, location: &str) -> Result<String, RegistryError> {
        let url = if location.starts_with('/') {
            format!("{}{location}", self.origin)
        } else {
            location.to_string()
        };
        self.check_scheme(&url).map(|_| url)
    }

    /// Checks that a URL uses HTTPS, or plain HTTP to this machine.
    fn check_scheme(&self, url: &str) -> Result<Url, RegistryError> {
        let parsed = Url::parse(url).ok().filter(|url| match url.scheme() {
            "https" => true,
            "http" => url.host_str().is_some_and(is_loopback),
            _ => false,
        });
        parsed.ok_or_else(|| RegistryError::InsecureRedirect {
            host: self.registry.clone(),
            url: url.into(),
        })
    }

    /// Sends a request, and repeats it with authentication if the registry requires it.
    pub async fn request(
        &mut self,
        method: Method,
        url: &str,
        body: Option<(&str, Bytes)>,
    ) -> Result<Response, RegistryError> {
        // URLs on other hosts already contain their authorization.
        let is_registry = url.starts_with(&format!("{}/", self.origin));
        let cached = if is_registry { self.authorization.clone() } else { None };
        let response = self.send(method.clone(), url, body.clone(), cached.as_deref()).await?;
        if response.status != StatusCode::UNAUTHORIZED || !is_registry {
            return Ok(response);
        }
        let authorization = self.authorize(&response).await?;
        let response = self.send(method, url, body, Some(&authorization)).await?;
        if matches!(response.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            return Err(self.denied());
        }
        self.authorization = Some(authorization);
        Ok(response)
    }

    /// Returns the authorization header that the registry requests.
    async fn authorize(&self, response: &Response) -> Result<String, RegistryError> {
        let headers = response.headers.get_all(WWW_AUTHENTICATE).iter();
        let mut challenges = headers.filter_map(|header| challenge::parse(header.to_str().ok()?));
        let basic = match &self.credentials {
            Credentials::Basic(basic) => Some(format!("Basic {basic}")),
            Credentials::Identity(_) | Credentials::None(_) => None,
        };
        match challenges.next() {
            Some(Challenge::Basic) => basic.ok_or_else(|| self.denied()),
            Some(Challenge::Bearer { realm, service }) => {
                self.token(&realm, service.as_deref(), basic.as_deref()).await
            }
            None => Err(RegistryError::UnsupportedAuthentication { host: self.registry.clone() }),
        }
    }

    /// Requests a token for this repository from the token server.
    async fn token(
        &self,
        realm: &str,
        service: Option<&str>,
        basic: Option<&str>,
    ) -> Result<String, RegistryError> {
        let mut query = format!("scope=repository:{}:pull,push", self.repository);
        if let Some(service) = service {
            query.push_str(&format!("&service={}", escaped(service)));
        }
        let response = match &self.credentials {
            Credentials::Identity(token) => {
                let form = "grant_type=refresh_token&client_id=firedrill&refresh_token=";
                let form = format!("{form}{}&{query}", escaped(token));
                let body = ("application/x-www-form-urlencoded", Bytes::from(form));
                self.send(Method::POST, realm, Some(body), None).await?
            }
            Credentials::Basic(_) | Credentials::None(_) => {
                let separator = if realm.contains('?') { '&' } else { '?' };
                self.send(Method::GET, &format!("{realm}{separator}{query}"), None, basic).await?
            }
        };
        let json: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let token = json["token"].as_str().or(json["access_token"].as_str());
        match token {
            Some(token) if response.status.is_success() => Ok(format!("Bearer {token}")),
            _ => Err(self.denied()),
        }
    }

    fn denied(&self) -> RegistryError {
        let missing = match &self.credentials {
            Credentials::Basic(_) | Credentials::Identity(_) => None,
            Credentials::None(missing) => Some(missing.clone()),
        };
        RegistryError::Denied {
            host: self.registry.clone(),
            repository: self.repository.clone(),
            missing,
        }
    }

    async fn send(
        &self,
        method: Method,
        url: &str,
        body: Option<(&str, Bytes)>,
        authorization: Option<&str>,
    ) -> Result<Response, RegistryError> {
        // Unlike `Client::request`, this does not turn a user name in the URL into a login.
        let request = Request::new(method, self.check_scheme(url)?);
        let mut request = RequestBuilder::from_parts(self.client.clone(), request);
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let timeout = if body.is_some() { UPLOAD_TIMEOUT } else { TIMEOUT };
        if let Some((media_type, bytes)) = body {
            request = request.header(CONTENT_TYPE, media_type).body(bytes);
        }
        let exchange = async {
            let response = request.send().await?;
            let status = response.status();
            let headers = response.headers().clone();
            let body = body_up_to(response, RESPONSE_MAX).await?;
            Ok(body.map(|body| Response { status, headers, body }))
        };
        let url = url.to_string();
        match tokio::time::timeout(timeout, exchange).await {
            Ok(Ok(Some(response))) => Ok(response),
            Ok(Ok(None)) => Err(RegistryError::ResponseTooLong { url }),
            Ok(Err(source)) => Err(RegistryError::Request { url, source }),
            Err(_) => Err(RegistryError::Timeout { url, timeout }),
        }
    }
}

/// Escapes a value for the query of a URL (RFC 3986).
fn escaped(text: &str) -> String {
    let plain = |b: &u8| b.is_ascii_alphanumeric() || b"-._~".contains(b);
    let escape_byte =
        |b: u8| if plain(&b) { char::from(b).to_string() } else { format!("%{b:02X}") };
    text.bytes().map(escape_byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(name: &str) -> Repository {
        Repository::new(
            &name.parse().unwrap(),
            Credentials::None(crate::error::MissingCredentials::NoFolder),
        )
        .unwrap()
    }

    #[tokio::test]
    async fn plain_http_is_allowed_only_to_this_machine() {
        for (name, url) in [
            ("r.example.com/a:1", "https://r.example.com/v2/a/x"),
            ("r.example.com:80/a:1", "https://r.example.com:80/v2/a/x"),
            ("localhost:5000/a:1", "http://localhost:5000/v2/a/x"),
            ("127.0.0.1:5000/a:1", "http://127.0.0.1:5000/v2/a/x"),
            ("a:1", "https://registry-1.docker.io/v2/library/a/x"),
        ] {
            assert_eq!(open(name).url("x"), url);
        }
        let repository = open("r.example.com/a:1");
        assert_eq!(repository.resolve("/v2/u?x=1").unwrap(), "https://r.example.com/v2/u?x=1");
        assert_eq!(
            repository.resolve("https://store.example.com/u").unwrap(),
            "https://store.example.com/u"
        );
        for location in ["http://r.example.com/u", "file:///etc/passwd", "u", ""] {
            let message = repository.resolve(location).unwrap_err().to_string();
            assert!(message.contains("r.example.com redirects to"), "{message}");
        }
    }

    /// Starts a server on this machine that sends this response to one request. Returns its address.
    async fn serve_once(response: String) -> String {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let _ = stream.read(&mut [0; 4096]).await;
            let _ = stream.write_all(format!("HTTP/1.1 {response}").as_bytes()).await;
        });
        address
    }

    async fn request_once(method: Method, response: String) -> Result<Response, RegistryError> {
        let mut repository = open(&format!("{}/a:1", serve_once(response).await));
        repository.request(method, &repository.url("x"), None).await
    }

    #[tokio::test]
    async fn redirect_is_not_followed() {
        let redirect = "307 Moved\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(request_once(Method::GET, redirect.into()).await.unwrap().status, 307);
    }

    #[tokio::test]
    async fn size_limit_applies_to_bodies_and_not_to_checked_blobs() {
        let head = format!("200 OK\r\nContent-Length: {}\r\n\r\n", RESPONSE_MAX + 1);
        assert!(request_once(Method::HEAD, head.clone()).await.is_ok());
        let error = request_once(Method::GET, head).await.unwrap_err();
        assert!(matches!(error, RegistryError::ResponseTooLong { .. }), "{error}");
    }

    #[test]
    fn query_values_are_escaped() {
        assert_eq!(escaped("Example Registry/1&x=2"), "Example%20Registry%2F1%26x%3D2");
    }
}
