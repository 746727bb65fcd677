//! The HTTP server of a drill: the live page and the API. `openapi.json` describes the API.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post, put};
use axum::{Extension, Router};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::access::{Access, Role};
use super::improvisation;
use super::session::{RequestError, Session};
use super::view::{self, Snapshots};
use crate::cli::args::steering::Address;
use crate::cli::{CliError, UsageError};
use firedrill_core::runtime;
use firedrill_core::secret::scrub;
use firedrill_record::history::action::{ActionKind, BY_API};
use firedrill_report::html;
use firedrill_runner::Rejection;
use firedrill_scenario::{Diagnostic, FaultRequest};

const BODY_MAX: usize = 64 << 10;
/// The time between two views of a browser.
const VIEW_PERIOD: Duration = Duration::from_millis(400);
/// How long the answers in progress may take when the server stops.
const GRACE: Duration = Duration::from_millis(1_500);

#[derive(Debug)]
struct Shared {
    session: Arc<Session>,
    access: Access,
    snapshots: Snapshots,
    report: watch::Sender<Option<Arc<String>>>,
}

type App = State<Arc<Shared>>;

impl Shared {
    fn is_blind(&self, role: Role) -> bool {
        self.session.scenario.blind && role == Role::Watch
    }
}

/// A running server.
#[derive(Debug)]
pub struct Server {
    shared: Arc<Shared>,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
}

impl Server {
    /// Starts to serve a session.
    pub async fn start(address: &Address, session: Arc<Session>) -> Result<Server, CliError> {
        let cannot = |source| UsageError::CannotListen { address: address.to_string(), source };
        let listener = TcpListener::bind(address.to_string()).await.map_err(cannot)?;
        let bound = listener.local_addr().map_err(cannot)?;
        if !bound.ip().is_loopback() {
            tracing::warn!("the page uses no TLS, so others in the network can read its tokens");
        }
        let access = Access::new(&address.host, bound);
        let snapshots = Snapshots::start(session.clone());
        let shared =
            Arc::new(Shared { session, access, snapshots, report: watch::Sender::new(None) });
        let router = Router::new()
            .route("/", get(async || html::live_frame().map(Html).map_err(internal)))
            .route(
                "/openapi.json",
                get(async || json_text(StatusCode::OK, include_str!("openapi.json"))),
            )
            .route("/view", get(view))
            .route("/form", get(form_choices).post(form_preview))
            .route("/nodes", get(nodes))
            .route("/faults", get(faults))
            .route("/faults/{name}", put(inject).delete(heal))
            .route("/events", get(events))
            .route("/actions", post(act))
            .fallback(async || error(StatusCode::NOT_FOUND, "no such path; see /openapi.json"))
            .layer(DefaultBodyLimit::max(BODY_MAX))
            .layer(middleware::from_fn_with_state(shared.clone(), authorize))
            .with_state(shared.clone());
        let shutdown = CancellationToken::new();
        let serve = axum::serve(listener, router)
            .with_graceful_shutdown(shutdown.clone().cancelled_owned());
        let task = runtime::spawn(async { serve.await.unwrap_or_else(|e| tracing::warn!("{e}")) });
        Ok(Server { shared, shutdown, task })
    }

    /// The address of the API, without a slash at its end.
    pub fn url(&self) -> String {
        format!("http://{}", self.shared.access.authority)
    }

    /// The token that may act.
    pub fn control_token(&self) -> &str {
        &self.shared.access.control_token
    }

    /// The link to the page with the token that may only watch.
    pub fn watch_link(&self) -> String {
        format!("{}/#{}", self.url(), self.shared.access.watch_token)
    }

    /// The link to the page with the token that may act.
    pub fn control_link(&self) -> String {
        format!("{}/#{}", self.url(), self.control_token())
    }

    /// Gives this page to the browsers, in place of the live one.
    pub async fn show_report(&self, report: String) {
        self.shared.report.send_replace(Some(Arc::new(report)));
        if self.shared.snapshots.is_wanted() {
            tokio::time::sleep(VIEW_PERIOD).await;
        }
    }

    /// Whether a browser has opened the page.
    pub fn had_browser(&self) -> bool {
        self.shared.snapshots.was_wanted()
    }

    /// Completes the answers in progress, and stops.
    pub async fn stop(self) {
        self.shutdown.cancel();
        let _ = tokio::time::timeout(GRACE, self.task).await;
    }
}

fn json_text(status: StatusCode, text: &str) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], text.to_string()).into_response()
}

/// Redacts only texts, because a short secret could also match a number.
fn redacted(value: Value) -> Value {
    match value {
        Value::String(text) => scrub(&text).into_owned().into(),
        Value::Array(all) => all.into_iter().map(redacted).collect(),
        Value::Object(all) => all.into_iter().map(|(key, value)| (key, redacted(value))).collect(),
        other => other,
    }
}

fn answer(status: StatusCode, value: Value) -> Response {
    json_text(status, &format!("{}\n", redacted(value)))
}

fn error(status: StatusCode, text: impl ToString) -> Response {
    answer(status, json!({"error": text.to_string()}))
}

fn internal(cause: impl ToString) -> Response {
    error(StatusCode::INTERNAL_SERVER_ERROR, cause)
}

impl IntoResponse for RequestError {
    fn into_response(self) -> Response {
        let status = match &self {
            RequestError::Invalid(_) => StatusCode::BAD_REQUEST,
            RequestError::Forbidden(_) => StatusCode::FORBIDDEN,
            RequestError::Unknown(_) => StatusCode::NOT_FOUND,
            RequestError::Rejected(Rejection::NotAdmitted(_)) => StatusCode::UNPROCESSABLE_ENTITY,
            RequestError::Active(_) | RequestError::Rejected(_) => StatusCode::CONFLICT,
            RequestError::Unproven { why, fault } => {
                return answer(StatusCode::BAD_GATEWAY, json!({"error": why, "fault": fault}));
            }
        };
        error(status, self)
    }
}

async fn authorize(State(shared): App, mut request: Request, next: Next) -> Response {
    let is_read = [Method::GET, Method::HEAD].contains(request.method());
    let is_open = is_read && ["/", "/openapi.json"].contains(&request.uri().path());
    let mut response = match shared.access.role(request.headers()) {
        _ if !shared.access.is_own(request.headers()) => {
            let own = &shared.access.authority;
            error(
                StatusCode::FORBIDDEN,
                format!("the request has another Host or Origin than {own}"),
            )
        }
        None if !is_open => error(
            StatusCode::UNAUTHORIZED,
            "the token is missing or wrong; open the whole link that firedrill printed, or send \
             its part after # as `Authorization: Bearer TOKEN`",
        ),
        Some(Role::Watch) if !is_read => error(StatusCode::FORBIDDEN, "this token can only watch"),
        role => {
            request.extensions_mut().insert(role.unwrap_or(Role::Watch));
            next.run(request).await
        }
    };
    let headers = [
        (header::CACHE_CONTROL, "no-store"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    response
        .headers_mut()
        .extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

async fn view(State(shared): App, Extension(role): Extension<Role>) -> Response {
    let snapshot = shared.snapshots.latest();
    let mut report = shared.report.subscribe();
    let _ = tokio::time::timeout(VIEW_PERIOD, report.wait_for(Option::is_some)).await;
    let report = report.borrow().clone();
    let controls = role == Role::Control;
    let view = match report {
        Some(report) => Ok(json!({"report": *report})),
        None => view::render(&shared.session, &snapshot, controls, shared.is_blind(role))
            .map(|parts| json!({"parts": parts, "controls": controls})),
    };
    // The templates have redacted it.
    view.map_or_else(internal, |view| json_text(StatusCode::OK, &view.to_string()))
}

/// Only the page for control has the form.
async fn form_choices(State(shared): App, Extension(role): Extension<Role>) -> Response {
    let choices = match role {
        Role::Control => improvisation::choices(&shared.session),
        Role::Watch => Value::Null,
    };
    answer(StatusCode::OK, choices)
}

async fn form_preview(State(shared): App, body: String) -> Response {
    match serde_json::from_str(&body) {
        Ok(fields) => answer(StatusCode::OK, improvisation::preview(&shared.session, &fields)),
        Err(cause) => error(StatusCode::BAD_REQUEST, cause),
    }
}

/// Waits until the nodes have started, because only then their ports are known.
async fn nodes(State(shared): App, Extension(role): Extension<Role>) -> Response {
    shared.session.wait_for(|state| state.load_start.is_some()).await;
    answer(
        StatusCode::OK,
        super::nodes::describe(&shared.session.state.borrow(), shared.is_blind(role)).into(),
    )
}

async fn faults(State(shared): App, Extension(role): Extension<Role>) -> Response {
    if shared.is_blind(role) {
        return error(StatusCode::FORBIDDEN, "the faults are hidden until the drill has ended");
    }
    answer(
        StatusCode::OK,
        shared.session.state.borrow().faults.values().map(|fault| fault.json()).collect(),
    )
}

async fn inject(
    State(shared): App,
    Path(name): Path<String>,
    body: String,
) -> Result<Response, RequestError> {
    let invalid = |all: Vec<Diagnostic>| {
        RequestError::Invalid(all.iter().map(Diagnostic::render).collect::<Vec<_>>().join("\n"))
    };
    let request = FaultRequest::parse(&body).map_err(invalid)?;
    Ok(answer(StatusCode::OK, shared.session.inject(&name, request).await?))
}

async fn heal(State(shared): App, Path(name): Path<String>) -> Result<Response, RequestError> {
    Ok(answer(StatusCode::OK, shared.session.heal(&name, BY_API).await?))
}

/// The API numbers faults from 1, as reports do.
async fn act(State(shared): App, body: String) -> Result<Response, RequestError> {
    let invalid = |why: &dyn ToString| {
        RequestError::Invalid(format!("{}; see /openapi.json", why.to_string()))
    };
    let mut body: Value = serde_json::from_str(&body).map_err(|e| invalid(&e))?;
    if let Some(fault) = body.get_mut("fault") {
        let id = fault.as_u64().and_then(|number| number.checked_sub(1));
        *fault = id.ok_or_else(|| invalid(&"`fault` is a fault's number, from 1"))?.into();
    }
    let by = body.get("by").and_then(Value::as_str).unwrap_or(BY_API).to_string();
    let action: ActionKind = serde_json::from_value(body).map_err(|e| invalid(&e))?;
    shared.session.act(action, &by).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Sends all events from the first one, and ends with the drill.
async fn events(State(shared): App, Extension(role): Extension<Role>) -> impl IntoResponse {
    let start = (shared.session.state.clone(), 0, shared.is_blind(role));
    let stream = futures::stream::unfold(start, async |(mut state, mut next, is_blind)| {
        loop {
            let entry =
                state.wait_for(|state| state.log.len() > next).await.ok()?.log[next].clone();
            next += 1;
            if entry.is_public || !is_blind {
                let event = Event::default().data(redacted(json!(entry)).to_string());
                return Some((Ok::<_, Infallible>(event), (state, next, is_blind)));
            }
        }
    });
    Sse::new(stream).keep_alive(KeepAlive::default())
}
