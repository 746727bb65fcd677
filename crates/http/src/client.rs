//! Requests over HTTP: how to reach and to log in to a server, and how much of an answer is read.

use std::time::Duration;

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, ClientBuilder, Proxy, Response};

use crate::tls::{self, Tls};
use firedrill_core::secret::Secret;

/// The maximum size of an answer to a probe.
const BODY_MAX: usize = 16 << 20;

/// How to reach a server and to log in.
#[derive(Debug, Clone, Default)]
pub struct Access {
    /// The credentials. `None`: no login.
    pub auth: Option<Auth>,
    /// Headers of each request.
    pub headers: Vec<(String, Secret)>,
    /// TLS options. `None`: the authorities of the system.
    pub tls: Option<Tls>,
    /// The URL of the proxy. `None`: that of the environment.
    pub proxy: Option<Secret>,
    /// How long a request may take.
    pub timeout: Duration,
}

/// Credentials.
#[derive(Debug, Clone)]
pub enum Auth {
    /// A bearer token.
    Token(Secret),
    /// User name and password.
    Basic(String, Secret),
}

impl Access {
    /// Creates the client for all requests to the server with this URL.
    pub fn client(&self, url: &Secret) -> Result<Client, String> {
        self.client_with(url, |builder| builder)
    }

    /// Like [`Access::client`], with further options.
    pub fn client_with(
        &self,
        url: &Secret,
        options: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Result<Client, String> {
        options(self.builder(url)?)
            .build()
            .map_err(|e| format!("cannot create the HTTP client: {e}"))
    }

    /// The options of the client: login, TLS and proxy.
    pub fn builder(&self, url: &Secret) -> Result<ClientBuilder, String> {
        let revealed = |secret: &Secret, what: &str| {
            secret.reveal().map(str::to_string).ok_or_else(|| format!("the {what} is unknown"))
        };
        let mut headers = HeaderMap::new();
        for (name, value) in &self.headers {
            let key = HeaderName::from_bytes(name.as_bytes());
            let key = key.map_err(|_| format!("`{name}` is not the name of a header"))?;
            headers.insert(key, header(&revealed(value, "value of a header")?, name)?);
        }
        match &self.auth {
            None => {}
            Some(Auth::Token(token)) => {
                let value = format!("Bearer {}", revealed(token, "token")?.trim());
                headers.insert(AUTHORIZATION, header(&value, "token")?);
            }
            Some(Auth::Basic(user, password)) => {
                use base64::Engine;
                let pair = format!("{user}:{}", revealed(password, "password")?);
                let pair = base64::engine::general_purpose::STANDARD.encode(pair);
                headers.insert(AUTHORIZATION, header(&format!("Basic {pair}"), "password")?);
            }
        }
        let needs_no_tls = url.reveal().is_some_and(|url| url.starts_with("http:"));
        let config = match self.tls.clone().unwrap_or_default().config() {
            // Images such as the agent's have no authorities.
            Err(_) if self.tls.is_none() && needs_no_tls => tls::trusting_none()?,
            config => config?,
        };
        let proxy = match &self.proxy {
            Some(proxy) => Proxy::all(revealed(proxy, "proxy")?)
                .map_err(|_| "`proxy` is not the URL of a proxy")?,
            None => crate::proxy::of_environment(),
        };
        Ok(Client::builder()
            .user_agent(concat!("firedrill/", env!("CARGO_PKG_VERSION")))
            .referer(false) // it would pass the URL's tokens on in a redirect
            .proxy(proxy)
            .default_headers(headers)
            .timeout(self.timeout)
            .tls_backend_preconfigured(config))
    }
}

fn header(value: &str, what: &str) -> Result<HeaderValue, String> {
    let wrong = |_| format!("`{what}` contains a character that a header cannot have");
    let mut value = HeaderValue::from_str(value).map_err(wrong)?;
    value.set_sensitive(true);
    Ok(value)
}

/// Reads the body of an answer. `None`: it is too long.
pub async fn body(mut answer: Response) -> reqwest::Result<Option<Vec<u8>>> {
    if answer.content_length().is_some_and(|length| length > BODY_MAX as u64) {
        return Ok(None);
    }
    let mut body = vec![];
    while let Some(chunk) = answer.chunk().await? {
        if body.len() + chunk.len() > BODY_MAX {
            return Ok(None);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Some(body))
}

/// Describes an answer that is too long.
pub fn too_long() -> String {
    format!("the answer has more than {} MiB, the limit for a probe", BODY_MAX >> 20)
}
