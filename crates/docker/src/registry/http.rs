//! Requests to one repository of a registry. If the registry denies a request, it is repeated with the requested
//! authentication. Credentials are sent only to the registry and its token server, and never over an unencrypted
//! connection to another machine.

use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, USER_AGENT, WWW_AUTHENTICATE};
use hyper::{Method, Request, StatusCode, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::TokioExecutor;

use super::RegistryError;
use super::challenge::{self, Challenge};
use super::credentials::Credentials;
use crate::image::{DOCKER_HUB, Reference};
use firedrill_http::proxy;

/// Host of Docker Hub's API.
const DOCKER_HUB_HOST: &str = "registry-1.docker.io";
/// Timeouts for an answer. An upload takes longer, because the data must be transferred first.
const PATIENCE: Duration = Duration::from_secs(30);
const PATIENCE_WITH_UPLOADS: Duration = Duration::from_secs(900);
/// Maximum length of an answer in bytes.
const ANSWER_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct Answer {
    pub status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
}

impl Answer {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the answer's own error message after a colon: the first error, or else the beginning of the body.
    pub fn words(&self) -> String {
        let json: serde_json::Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let error = &json["errors"][0];
        let message = error["message"].as_str().or(error["code"].as_str()).map(String::from);
        let text = String::from_utf8_lossy(&self.body);
        let words = message.or_else(|| Some(text.lines().next()?.chars().take(200).collect()));
        words
            .filter(|words| !words.is_empty())
            .map(|words| format!(": {words}"))
            .unwrap_or_default()
    }
}

/// Connections to the registry and its token server.
enum Connections {
    Direct(Client<HttpsConnector<HttpConnector>, Full<Bytes>>),
    ThroughProxy(Client<HttpsConnector<Tunnel<HttpConnector>>, Full<Bytes>>),
}

impl Connections {
    fn new(origin: &Uri) -> Result<Connections, RegistryError> {
        let connector = HttpsConnectorBuilder::new().with_native_roots();
        let connector = connector.map_err(|e| {
            RegistryError::Here(format!(
                "found no CA certificates to verify registries with (on Debian, install \
                 ca-certificates): {e}"
            ))
        })?;
        let connector = connector.https_or_http().enable_http1();
        let client = Client::builder(TokioExecutor::new());
        let proxy = proxy::choose(None, origin, proxy::environment)
            .map_err(|e| RegistryError::Here(e.to_string()))?;
        let Some(proxy) = proxy else {
            return Ok(Connections::Direct(client.build(connector.build())));
        };
        if proxy.scheme_str() != Some("http") {
            return Err(RegistryError::Here(
                "HTTPS_PROXY: an image is pushed only through an `http://` proxy; set another \
                 one, or add the registry to NO_PROXY"
                    .into(),
            ));
        }
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        let connector = connector.wrap_connector(proxy::tunnel(&proxy, tcp));
        Ok(Connections::ThroughProxy(client.build(connector)))
    }

    fn request(&self, request: Request<Full<Bytes>>) -> ResponseFuture {
        match self {
            Connections::Direct(client) => client.request(request),
            Connections::ThroughProxy(client) => client.request(request),
        }
    }
}

/// A connection to one repository.
pub(super) struct Http {
    connections: Connections,
    /// URL of the registry: scheme and host.
    origin: String,
    registry: String,
    repository: String,
    credentials: Credentials,
    /// The authorization header that the registry accepted.
    authorization: Option<String>,
}

/// Returns true if the host is this machine, where plain HTTP is safe.
fn is_here(host: &str) -> bool {
    matches!(host, "localhost" | "127.0.0.1" | "[::1]")
}

impl Http {
    pub fn new(to: &Reference, credentials: Credentials) -> Result<Http, RegistryError> {
        let host = match to.registry.as_str() {
            DOCKER_HUB => DOCKER_HUB_HOST,
            host => host,
        };
        let bare = host.rsplit_once(':').map_or(host, |(bare, _)| bare);
        let scheme = if is_here(bare) { "http" } else { "https" };
        let origin = format!("{scheme}://{host}");
        let uri = origin.parse().map_err(|e| RegistryError::Here(format!("{origin}: {e}")))?;
        Ok(Http {
            connections: Connections::new(&uri)?,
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
    pub fn resolve(&self, place: &str) -> Result<String, RegistryError> {
        let url = match place.starts_with('/') {
            true => format!("{}{place}", self.origin),
            false => place.to_string(),
        };
        self.secure(&url).map(|_| url)
    }

    /// Checks that a URL uses HTTPS, or plain HTTP to this machine.
    fn secure(&self, url: &str) -> Result<Uri, RegistryError> {
        let uri = url.parse::<Uri>().ok().filter(|uri| match uri.scheme_str() {
            Some("https") => true,
            Some("http") => uri.host().is_some_and(is_here),
            _ => false,
        });
        uri.ok_or_else(|| {
            let what = format!("redirects to `{url}`, expected an https address");
            RegistryError::Astray(what, self.registry.clone())
        })
    }

    /// Sends a request, and repeats it with authentication if the registry requires it.
    pub async fn ask(
        &mut self,
        method: Method,
        url: &str,
        body: Option<(&str, Bytes)>,
    ) -> Result<Answer, RegistryError> {
        // URLs on other hosts already contain their authorization.
        let own = url.starts_with(&format!("{}/", self.origin));
        let known = self.authorization.clone().filter(|_| own);
        let answer = self.send(method.clone(), url, body.clone(), known.as_deref()).await?;
        if answer.status != StatusCode::UNAUTHORIZED || !own {
            return Ok(answer);
        }
        let wanted = self.authorize(&answer).await?;
        let answer = self.send(method, url, body, Some(&wanted)).await?;
        if matches!(answer.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            return Err(self.denied());
        }
        self.authorization = Some(wanted);
        Ok(answer)
    }

    /// Returns the authorization header that the registry requests.
    async fn authorize(&self, answer: &Answer) -> Result<String, RegistryError> {
        let headers = answer.headers.get_all(WWW_AUTHENTICATE).iter();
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
            None => {
                let what =
                    "requires an unsupported authentication scheme; supported: Basic, Bearer";
                Err(RegistryError::Astray(what.into(), self.registry.clone()))
            }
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
        let answer = match &self.credentials {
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
        let json: serde_json::Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let token = json["token"].as_str().or(json["access_token"].as_str());
        match token.filter(|_| answer.status.is_success()) {
            Some(token) => Ok(format!("Bearer {token}")),
            None => Err(self.denied()),
        }
    }

    fn denied(&self) -> RegistryError {
        let known = match &self.credentials {
            Credentials::Basic(_) | Credentials::Identity(_) => {
                "with the credentials from Docker's configuration".into()
            }
            Credentials::None(why) => format!("without credentials {why}"),
        };
        RegistryError::Denied {
            host: self.registry.clone(),
            repository: self.repository.clone(),
            known,
        }
    }

    async fn send(
        &self,
        method: Method,
        url: &str,
        body: Option<(&str, Bytes)>,
        authorization: Option<&str>,
    ) -> Result<Answer, RegistryError> {
        let silent = |why: String| RegistryError::Silent { url: url.to_string(), why };
        let mut request = Request::builder().method(method).uri(self.secure(url)?);
        request = request.header(USER_AGENT, concat!("firedrill/", env!("CARGO_PKG_VERSION")));
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let patience = if body.is_some() { PATIENCE_WITH_UPLOADS } else { PATIENCE };
        if let Some((media_type, _)) = &body {
            request = request.header(CONTENT_TYPE, *media_type);
        }
        let body = body.map(|(_, bytes)| bytes).unwrap_or_default();
        let request = request.body(Full::new(body)).map_err(|e| silent(e.to_string()))?;
        let asked = async {
            let (head, body) =
                self.connections.request(request).await.map_err(|e| words(&e))?.into_parts();
            let body = Limited::new(body, ANSWER_MAX).collect().await.map_err(|e| e.to_string())?;
            Ok(Answer { status: head.status, headers: head.headers, body: body.to_bytes() })
        };
        match tokio::time::timeout(patience, asked).await {
            Ok(answer) => answer.map_err(silent),
            Err(_) => Err(silent(format!("no answer within {} s", patience.as_secs()))),
        }
    }
}

/// Returns an error message with all its causes.
fn words(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(deeper) = cause {
        text = format!("{text}: {deeper}");
        cause = deeper.source();
    }
    text
}

/// Escapes a value for the query of a URL (RFC 3986).
fn escaped(text: &str) -> String {
    let plain = |b: &u8| b.is_ascii_alphanumeric() || b"-._~".contains(b);
    let one = |b: u8| if plain(&b) { char::from(b).to_string() } else { format!("%{b:02X}") };
    text.bytes().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn http(name: &str) -> Http {
        Http::new(&name.parse().unwrap(), Credentials::None("(none)".into())).unwrap()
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
            assert_eq!(http(name).url("x"), url);
        }
        let http = http("r.example.com/a:1");
        assert_eq!(http.resolve("/v2/u?x=1").unwrap(), "https://r.example.com/v2/u?x=1");
        assert_eq!(
            http.resolve("https://store.example.com/u").unwrap(),
            "https://store.example.com/u"
        );
        for place in ["http://r.example.com/u", "file:///etc/passwd", "u", ""] {
            let refused = http.resolve(place).unwrap_err().to_string();
            assert!(refused.contains("r.example.com redirects to"), "{refused}");
        }
    }

    #[test]
    fn query_values_are_escaped() {
        assert_eq!(escaped("Example Registry/1&x=2"), "Example%20Registry%2F1%26x%3D2");
    }
}
