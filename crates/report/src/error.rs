//! The errors of this crate and their wording.

use std::time::Duration;

/// A report that cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// The XML writer failed.
    #[error("JUnit report: {0}")]
    Junit(#[from] junit_report::SerializeError),
    /// The JSON writer failed.
    #[error("JSON report: {0}")]
    Json(#[from] serde_json::Error),
    /// A template failed.
    #[error("HTML page: {0}")]
    Html(#[from] minijinja::Error),
}

/// A notification that was not delivered. The message follows the name of the receiver.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DeliveryError {
    /// The message of the URL parser.
    #[error("its URL is invalid: {0}")]
    InvalidUrl(String),
    #[error("time-out")]
    Timeout,
    /// The message of the operating system or of the peer.
    #[error("{0}")]
    Connection(String),
    #[error("status {status}: redirect to {location}; check `url` and the login")]
    Redirect { status: u16, location: String },
    /// `body` is redacted and shortened.
    #[error("status {status}: {body}")]
    Status { status: u16, body: String, retry_after: Option<Duration> },
    #[error(
        "it accepts no request for {} s (Retry-After), limit {} s",
        pause.as_secs_f64().ceil(),
        limit.as_secs()
    )]
    PauseTooLong { pause: Duration, limit: Duration },
    #[error("not all notifications were delivered in time")]
    DeadlineExceeded,
    #[error("cannot {step}: {cause}{}", remedy.map(|text| format!("; {text}")).unwrap_or_default())]
    Step { step: String, cause: Box<DeliveryError>, remedy: Option<&'static str> },
    #[error("the answer is not that of its API; check `url`")]
    UnexpectedAnswer,
    #[error("no space `{0}`, or the account may not see it; check `space`, `user` and `token`")]
    NoSpace(String),
    #[error("the space has no page `{0}`; create it, or change `parent`")]
    NoParent(String),
    #[error(
        "the page `{0}` is not firedrill's, and is not replaced; rename it, or set `environment`"
    )]
    ForeignPage(String),
}

impl DeliveryError {
    /// Whether the receiver may accept the same request later.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Timeout
                | Self::Connection(_)
                | Self::Status { status: 408 | 429 | 500..=599, .. }
        )
    }

    /// The status of the receiver's answer, if it refused the request.
    pub(crate) fn status(&self) -> Option<u16> {
        match self {
            Self::Status { status, .. } | Self::Redirect { status, .. } => Some(*status),
            Self::Step { cause, .. } => cause.status(),
            _ => None,
        }
    }

    /// The pause that the receiver requires before any further request.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Status { retry_after, .. } if self.is_transient() => *retry_after,
            _ => None,
        }
    }
}
