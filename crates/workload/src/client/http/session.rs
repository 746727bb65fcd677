//! A user of the service: its cookies, its captured values, and whether it is logged in.
//!
//! Nodes share their cookies, because behind a load balancer they are one host.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use reqwest::Url;
use reqwest::cookie::{CookieStore, Jar};
use reqwest::header::HeaderValue;
use tokio::time::Instant;

use super::template::{Variables, text_of};
use firedrill_core::secret::{REDACTED, is_secret, remember_token};

/// A captured value of this length may be a token.
const TOKEN_LENGTH: usize = 8;

/// The state that a user keeps when its connection is replaced.
#[derive(Debug, Default)]
pub(super) struct Session {
    /// The node to use while it answers, if clients connect to the nodes.
    pub(super) home: usize,
    /// The number of its first process, or of its subscriber. It decides the region, and the age of cached names.
    pub(super) number: u32,
    /// Whether it uses no other node.
    pub(super) is_pinned: bool,
    pub(super) is_logged_in: AtomicBool,
    /// When its login began. `None`: it has had none, or the service has rejected it since.
    pub(super) login_time: Mutex<Option<Instant>>,
    /// The number of its user.
    pub(super) user: u32,
    /// The values that its login and its frames have given it.
    pub(super) values: Variables,
    cookies: Jar,
    /// Whether it has got a cookie. A search in the empty jar would parse a URL for each request.
    has_cookies: AtomicBool,
    /// The hosts of the nodes that were asked.
    nodes: Mutex<Vec<String>>,
}

impl Session {
    pub(super) fn new(home: usize) -> Session {
        Session { home, ..Session::default() }
    }

    pub(super) fn pinned(home: usize) -> Session {
        Session { is_pinned: true, ..Session::new(home) }
    }

    pub(super) fn with_number(self, number: u32) -> Session {
        Session { number, ..self }
    }

    pub(super) fn of_user(self, user: u32) -> Session {
        Session { user, ..self }
    }

    /// A new session of another user, at the same place.
    pub(super) fn for_other_user(&self, user: u32) -> Session {
        Session { user, number: self.number, is_pinned: self.is_pinned, ..Session::new(self.home) }
    }

    /// Keeps a value from the server. One with the name of a secret is hidden in all output.
    pub(super) fn capture(&self, name: &str, value: serde_json::Value) {
        if is_secret(name) {
            remember_token(&text_of(&value));
        }
        self.values.set(name, None, value);
    }

    /// Hides its values in a text of the server, whatever their names.
    pub(super) fn redact(&self, text: &str) -> String {
        let mut text = text.to_string();
        self.values.for_each_text(|value| {
            if value.len() >= TOKEN_LENGTH && text.contains(value) {
                text = text.replace(value, REDACTED);
            }
        });
        text
    }

    /// Declares that the host of this URL is a node.
    pub(super) fn add_node(&self, url: &Url) {
        let mut nodes = self.nodes.lock();
        if let Some(host) = url.host_str()
            && !nodes.iter().any(|node| node == host)
        {
            nodes.push(host.into());
        }
    }

    /// The URL that a browser would use, if this one is at a node. It has `https`, because load balancers often receive
    /// HTTPS and send HTTP to the nodes, whose cookies are then `Secure`.
    fn behind_balancer(&self, url: &Url) -> Option<Url> {
        let nodes = self.nodes.lock();
        nodes.iter().find(|node| url.host_str() == Some(node))?;
        let mut common = Url::parse("https://service.invalid/").ok()?;
        common.set_path(url.path());
        Some(common)
    }
}

impl CookieStore for Session {
    fn set_cookies(&self, headers: &mut dyn Iterator<Item = &HeaderValue>, url: &Url) {
        self.has_cookies.store(true, Ordering::Relaxed);
        let Some(common) = self.behind_balancer(url) else {
            return self.cookies.set_cookies(headers, url);
        };
        for cookie in headers.filter_map(|header| std::str::from_utf8(header.as_bytes()).ok()) {
            // The domain is the name of the load balancer.
            let is_domain = |part: &&str| part.trim_start().to_lowercase().starts_with("domain=");
            let kept: Vec<&str> = cookie.split(';').filter(|part| !is_domain(part)).collect();
            self.cookies.add_cookie_str(&kept.join(";"), &common);
        }
    }

    fn cookies(&self, url: &Url) -> Option<HeaderValue> {
        self.has_cookies.load(Ordering::Relaxed).then_some(())?;
        let common = self.behind_balancer(url);
        self.cookies.cookies(common.as_ref().unwrap_or(url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_share_cookies_that_no_other_host_gets() {
        let [one, two, other] = ["http://10.0.0.1:80/a/b", "http://10.0.0.2:81/a", "http://idp/a"]
            .map(|url| Url::parse(url).unwrap());
        let session = Session::default();
        session.add_node(&one);
        session.add_node(&two);
        let set = |text: &'static str, url: &Url| {
            session.set_cookies(&mut std::iter::once(&HeaderValue::from_static(text)), url);
        };
        set("id=1; Path=/; Domain=shop.example; Secure; HttpOnly", &one);
        assert_eq!(session.cookies(&two).unwrap(), "id=1");
        assert_eq!(session.cookies(&other), None);
        set("id=2", &other);
        assert_eq!(
            (session.cookies(&one).unwrap(), session.cookies(&other).unwrap()),
            ("id=1".parse().unwrap(), "id=2".parse().unwrap())
        );
        set("id=; Path=/; Max-Age=0", &two);
        assert_eq!(session.cookies(&one), None);
    }
}
