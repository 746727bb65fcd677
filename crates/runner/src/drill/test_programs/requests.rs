//! Lets programs say when faults may run: those with `faults: on-request`, and each one that is about to be ended.
//!
//! The plan is *paused* while any program wants no faults. The schedule then heals all faults, and reports the system
//! as *quiet* when it is ready again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::SystemTime;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State as Shared;
use axum::http::{HeaderMap, StatusCode, header};
use axum::routing::post;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use firedrill_core::runtime;

/// What the programs want. A program is known by its position in `tests`.
#[derive(Debug)]
pub(in crate::drill) struct FaultRequests(watch::Sender<State>);

#[derive(Debug, Default)]
pub(in crate::drill) struct State {
    /// The programs that want no faults now.
    pausing: BTreeSet<usize>,
    periods: BTreeMap<usize, Vec<Period>>,
    /// How often each program has asked for faults while it had them.
    refusals: BTreeMap<usize, u64>,
    is_quiet: bool,
    /// Whether no schedule runs, so that there is nothing to wait for.
    is_closed: bool,
}

/// The time for which a program has asked for faults.
#[derive(Debug, Clone)]
pub(super) struct Period {
    /// The name of the test, or an empty text.
    pub test: String,
    pub start: SystemTime,
    /// When it asked to stop them.
    pub stop: SystemTime,
    /// When they had ended.
    pub end: SystemTime,
}

impl FaultRequests {
    /// `pausing`: the programs that want no faults at first.
    pub fn new(pausing: BTreeSet<usize>) -> FaultRequests {
        let is_quiet = !pausing.is_empty();
        FaultRequests(watch::Sender::new(State { pausing, is_quiet, ..State::default() }))
    }

    pub fn is_paused(&self) -> bool {
        !self.0.borrow().pausing.is_empty()
    }

    /// Changes with each request.
    pub fn subscribe(&self) -> watch::Receiver<State> {
        self.0.subscribe()
    }

    /// Call this if no fault is active, and the system is ready.
    pub fn report_quiet(&self) {
        self.0.send_if_modified(|state| {
            let is_new = !state.is_quiet && !state.pausing.is_empty();
            state.is_quiet |= is_new;
            is_new
        });
    }

    /// Call this when all faults are healed for good.
    pub fn close(&self) {
        self.0.send_modify(|state| state.is_closed = true);
    }

    /// Pauses the plan, and waits until the system is quiet.
    pub(super) async fn stop_faults(&self, program: usize) {
        self.0.send_modify(|state| _ = state.pausing.insert(program));
        let is_done =
            |state: &State| state.is_quiet || state.is_closed || !state.pausing.contains(&program);
        let _ = self.0.subscribe().wait_for(is_done).await; // this is the sender
    }

    /// Ends the pause of a program. Returns false if it had none.
    pub(super) fn allow_faults(&self, program: usize) -> bool {
        self.0.send_if_modified(|state| {
            let was_pausing = state.pausing.remove(&program);
            state.is_quiet &= !state.pausing.is_empty();
            was_pausing
        })
    }

    pub(super) fn starts(&self, program: usize) -> u64 {
        self.0.borrow().periods.get(&program).map_or(0, |periods| periods.len() as u64)
    }

    pub(super) fn refusals(&self, program: usize) -> u64 {
        self.0.borrow().refusals.get(&program).copied().unwrap_or(0)
    }

    /// Its requests for faults since a time.
    pub(super) fn periods(&self, program: usize, since: SystemTime) -> Vec<Period> {
        let mut periods = self.0.borrow().periods.get(&program).cloned().unwrap_or_default();
        periods.retain(|period| period.start >= since);
        periods
    }
}

/// The API of one program, on a port of this machine. Dropping it closes the port.
pub(super) struct Api {
    pub url: String,
    pub token: String,
    _server: AbortOnDropHandle<()>,
}

struct Caller {
    requests: Arc<FaultRequests>,
    program: usize,
    authorization: String,
}

impl Api {
    pub async fn open(requests: Arc<FaultRequests>, program: usize) -> io::Result<Api> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let url = format!("http://{}", listener.local_addr()?);
        let token = format!("{:032x}", rand::random::<u128>());
        let caller = Caller { requests, program, authorization: format!("Bearer {token}") };
        let router = Router::new()
            .route("/faults/start", post(start))
            .route("/faults/stop", post(stop))
            .fallback(async || (StatusCode::NOT_FOUND, "POST /faults/start or /faults/stop\n"))
            .with_state(Arc::new(caller));
        let serve = async { axum::serve(listener, router).await.unwrap_or_default() };
        Ok(Api { url, token, _server: AbortOnDropHandle::new(runtime::spawn(serve)) })
    }
}

type Answer = Result<StatusCode, (StatusCode, &'static str)>;

impl Caller {
    fn authorize(&self, headers: &HeaderMap) -> Answer {
        if headers.get(header::AUTHORIZATION).is_none_or(|sent| *sent != self.authorization) {
            return Err((
                StatusCode::UNAUTHORIZED,
                "send `Authorization: Bearer $FIREDRILL_TOKEN`\n",
            ));
        }
        Ok(StatusCode::NO_CONTENT)
    }
}

/// The body is the name of the test, if there is one.
async fn start(Shared(caller): Shared<Arc<Caller>>, headers: HeaderMap, body: Bytes) -> Answer {
    let accepted = caller.authorize(&headers)?;
    let Caller { requests, program, .. } = &*caller;
    if !requests.allow_faults(*program) {
        requests.0.send_modify(|state| *state.refusals.entry(*program).or_default() += 1);
        let why = "another test has started faults and not stopped them; run one test at a time\n";
        return Err((StatusCode::CONFLICT, why));
    }
    let now = SystemTime::now();
    let test = String::from_utf8_lossy(&body).into_owned();
    let period = Period { test, start: now, stop: now, end: now };
    requests.0.send_modify(|state| state.periods.entry(*program).or_default().push(period));
    Ok(accepted)
}

async fn stop(Shared(caller): Shared<Arc<Caller>>, headers: HeaderMap) -> Answer {
    let accepted = caller.authorize(&headers)?;
    let asked_at = SystemTime::now();
    caller.requests.stop_faults(caller.program).await;
    caller.requests.0.send_modify(|state| {
        if let Some(period) = state.periods.get_mut(&caller.program).and_then(|all| all.last_mut())
        {
            period.stop = asked_at;
            period.end = SystemTime::now();
        }
    });
    Ok(accepted)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn faults_run_only_while_all_programs_want_them() {
        let requests = FaultRequests::new([1, 2].into());
        assert!(requests.allow_faults(1) && requests.is_paused());
        assert!(!requests.allow_faults(1), "it has started them already");
        assert!(requests.allow_faults(2) && !requests.is_paused());

        let mut stopped = Box::pin(requests.stop_faults(2));
        assert_eq!((&mut stopped).now_or_never(), None);
        assert!(requests.is_paused());
        requests.report_quiet();
        assert_eq!(stopped.now_or_never(), Some(()));
    }
}
