//! Finds a load that gets only redirects or refused logins, although `status` counts them as successes. A proxy sends
//! these answers also while the service behind it is dead.

use reqwest::header::LOCATION;
use serde::{Deserialize, Serialize};

use super::answer::Answer;
use super::request::{REDIRECTS, Request};
use crate::error::{Error, HttpError};

/// The statuses that refuse a client without valid credentials.
const REFUSALS: [u16; 3] = [401, 403, 407];

/// How far a successful request has got. Later variants are further.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Reach {
    #[default]
    Unknown,
    Redirected {
        status: u16,
        location: String,
    },
    Refused {
        status: u16,
    },
    Served,
}

impl Reach {
    /// A status counts as served if the request names it, or if it does not accept 200.
    pub(super) fn of(request: &Request, answer: &Answer) -> Reach {
        let status = answer.status;
        if request.status.contains(&(status..=status)) || !request.accepts(200) {
            Reach::Served
        } else if REDIRECTS.contains(&status) {
            let location = answer.headers.get(LOCATION).and_then(|value| value.to_str().ok());
            Reach::Redirected { status, location: without_query(location.unwrap_or("no location")) }
        } else if REFUSALS.contains(&status) {
            Reach::Refused { status }
        } else {
            Reach::Served
        }
    }

    /// Keeps the further one of both.
    pub(super) fn extend(&mut self, other: Reach) {
        if other > *self {
            *self = other;
        }
    }

    /// Why a load with this reach shows nothing about the service.
    pub(super) fn objection(&self) -> Option<Error> {
        match self.clone() {
            Reach::Unknown | Reach::Served => None,
            Reach::Redirected { status, location } => {
                Some(HttpError::OnlyRedirects { status, location }.into())
            }
            Reach::Refused { status } => Some(HttpError::OnlyRefusals(status).into()),
        }
    }
}

/// The part of a URL that errors show. A query may have tokens, and differ for each request.
pub(super) fn without_query(url: &str) -> String {
    url.split(['?', '#']).next().unwrap_or(url).into()
}
