//! Follows redirects as browsers do (the Fetch standard, "HTTP-redirect fetch").

use std::sync::Arc;

use hyper::Method;
use hyper::header::{self, HeaderMap};
use hyper::http::uri::Authority;
use reqwest::Url;

use super::Service;
use super::destination::Destination;
use super::reach::without_query;
use super::request::{Purpose, REDIRECTS, Request};
use super::session::Session;
use super::transport::{Outgoing, Response, SendError, Transport};
use crate::client::addresses::leaves_nodes;
use crate::error::HttpError;

/// The maximum number of consecutive redirects.
const MAX_REDIRECTS: usize = 5;

/// Sends `sent`, and follows the redirects that the purpose of `request` allows.
pub(super) async fn follow(
    transport: &Transport,
    (request, mut sent): (&Request, Outgoing),
    service: &Service,
    session: &Session,
) -> Result<Response, SendError> {
    let mut response = transport.send(&sent, service, session).await?;
    let mut count = 0;
    while let Some(url) = location(request, &sent, &response).transpose()? {
        count += 1;
        if count > MAX_REDIRECTS {
            return Err(SendError::unsent(HttpError::TooManyRedirects(MAX_REDIRECTS)));
        }
        let next = Destination::new(url).map_err(SendError::unsent)?;
        if let Some((from, to)) = sent.to.socket_address().zip(next.socket_address())
            && from != to
            && leaves_nodes(&service.book, from, to)
        {
            return Err(SendError::unsent(HttpError::RedirectLeavesNodes(to)));
        }
        // After its body, the connection is free for the next request.
        while let Ok(Some(_)) = response.chunk().await {}
        let status = response.status();
        redirect(&mut sent, status, next);
        response = transport.send(&sent, service, session).await.map_err(|failure| {
            let location = without_query(sent.to.url.as_str());
            let error = failure.error.into();
            let error = HttpError::AfterRedirect { status, location, error }.into();
            SendError { error, ..failure }
        })?;
    }
    Ok(response)
}

/// Where an answer sends this request, if it may follow.
fn location(
    request: &Request,
    sent: &Outgoing,
    response: &Response,
) -> Option<Result<Url, SendError>> {
    if !REDIRECTS.contains(&response.status())
        || request.accepts_redirects()
        || request.purpose == Purpose::Write
    {
        return None;
    }
    let text = str::from_utf8(response.headers().get(header::LOCATION)?.as_bytes()).ok()?;
    let from = &response.from.url;
    let mut to = from.join(text).ok()?;
    // The server calls itself by the name in `Host`. In DNS, that name may be production.
    if to.host() != from.host() && has_host_of(sent, &to) {
        if to.scheme() != from.scheme() {
            return Some(Err(SendError::unsent(HttpError::RedirectToHost(without_query(
                to.as_str(),
            )))));
        }
        to.set_host(from.host_str()).ok()?;
        to.set_port(from.port()).ok()?;
    }
    (request.purpose == Purpose::Page || to.origin() == from.origin()).then_some(Ok(to))
}

/// Whether a URL has the name that the scenario sets in the header `Host`.
fn has_host_of(sent: &Outgoing, url: &Url) -> bool {
    let host =
        sent.headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    host.zip(url.host_str()).is_some_and(|(host, name)| host.host().eq_ignore_ascii_case(name))
}

/// Turns a request into the one that follows a redirect.
fn redirect(sent: &mut Outgoing, status: u16, next: Destination) {
    use header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};
    let remove = |headers: &mut HeaderMap, names: [_; 4]| {
        names.into_iter().for_each(|name| drop(headers.remove(name)));
    };
    if status == 303 || matches!(status, 301 | 302) && sent.method == Method::POST {
        if sent.method != Method::HEAD {
            sent.method = Method::GET;
        }
        sent.is_safe = true;
        sent.body.clear();
        let of_body = [CONTENT_TYPE, CONTENT_LENGTH, CONTENT_ENCODING, TRANSFER_ENCODING];
        remove(&mut sent.headers, of_body);
    }
    if !sent.to.has_origin_of(&next) {
        use header::{AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION, WWW_AUTHENTICATE};
        remove(&mut sent.headers, [AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION, WWW_AUTHENTICATE]);
    }
    let is_downgrade = sent.to.url.scheme() == "https" && next.url.scheme() == "http";
    if !is_downgrade && let Ok(from) = sent.to.uri.to_string().parse() {
        sent.headers.insert(header::REFERER, from);
    }
    sent.to = Arc::new(next);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_and_credentials_follow_only_where_they_may() {
        let destination = |url: &str| Destination::new(url.parse().unwrap()).unwrap();
        for (status, to, expected) in [
            (307, "https://a/y", "POST text authorization content-type referer"),
            (302, "https://a/y", "GET  authorization referer"),
            (303, "https://a:8443/", "GET  referer"),
            (308, "http://a/y", "POST text content-type"),
        ] {
            let headers = [header::AUTHORIZATION, header::CONTENT_TYPE];
            let mut sent = Outgoing {
                method: Method::POST,
                to: destination("https://a/x").into(),
                headers: headers.into_iter().map(|name| (name, 1.into())).collect(),
                body: "text".into(),
                is_safe: false,
            };
            redirect(&mut sent, status, destination(to));
            let mut names: Vec<_> = sent.headers.keys().map(|name| name.as_str()).collect();
            names.sort_unstable();
            let body = String::from_utf8_lossy(&sent.body);
            assert_eq!(format!("{} {body} {}", sent.method, names.join(" ")), expected);
        }
    }
}
