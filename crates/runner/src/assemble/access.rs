//! Converts the login and the connection options of a probe.

use std::collections::BTreeMap;

use firedrill_core::secret::Secret;
use firedrill_http::client as web;
use firedrill_scenario::fault::At;
use firedrill_scenario::{Auth, TlsOptions};
use firedrill_text::quantity::Span;

/// The credentials for a client. `None`: the fields do not fit together, which planning refuses.
fn credentials(auth: &Auth) -> Option<web::Auth> {
    match auth {
        Auth { token: Some(token), .. } => Some(web::Auth::Token(token.value.clone())),
        Auth { username: Some(name), password: Some(password), .. } => {
            Some(web::Auth::Basic(name.clone(), password.value.clone()))
        }
        _ => None,
    }
}

/// How to reach a server and to log in.
pub(crate) fn access(
    auth: &Option<At<Auth>>,
    headers: &BTreeMap<String, At<Secret>>,
    tls: &Option<TlsOptions>,
    proxy: &Option<At<Secret>>,
    timeout: Span,
) -> web::Access {
    web::Access {
        auth: auth.as_ref().and_then(|auth| credentials(&auth.value)),
        headers: headers.iter().map(|(name, value)| (name.clone(), value.value.clone())).collect(),
        tls: tls.clone().map(Into::into),
        proxy: proxy.as_ref().map(|proxy| proxy.value.clone()),
        timeout: timeout.0,
    }
}
