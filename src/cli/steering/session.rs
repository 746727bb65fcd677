//! The actions on one drill, and its state.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde_json::Value;
use tokio::sync::{Mutex, watch};

use crate::cli::display::state::{Fault, FaultState, State};
use firedrill_core::runtime;
use firedrill_record::history::action::{ActionKind, BY_API};
use firedrill_report::plain;
use firedrill_runner::{Controller, Demand, EventKind, Prepared, Rejection, Subscriber, subscribe};
use firedrill_scenario::fault::Spec;
use firedrill_scenario::{FaultForm, FaultRequest, OnDemand, Scenario, plan};
use firedrill_text::quantity::Span;

const NAME_MAX: usize = 100;
const NOTE_MAX: usize = 1_000;

/// Why a request is not carried out.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// It is malformed.
    #[error("{0}")]
    Invalid(String),
    /// It names a fault that does not exist.
    #[error("{0}")]
    Unknown(String),
    /// The drill takes only the faults of its scenario.
    #[error("{0}")]
    Forbidden(String),
    /// A fault with this name is active.
    #[error("{0} is active; heal it first")]
    Active(String),
    /// The drill refuses it.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The change was made, but the measurements do not show it.
    #[error("{why}")]
    Unproven {
        /// What was measured.
        why: String,
        /// The fault.
        fault: Value,
    },
}

/// A drill that people steer.
#[derive(Debug)]
pub struct Session {
    pub(super) scenario: Scenario,
    /// The faults on demand, each with a description.
    pub(super) on_demand: Vec<(OnDemand, String)>,
    /// The kinds of faults that people may make up.
    pub(super) improvisable: Vec<&'static FaultForm>,
    pub(super) state: watch::Receiver<State>,
    /// The run's folder, once it exists.
    pub folder: OnceLock<PathBuf>,
    controller: Controller,
    takes_any_fault: bool,
    /// Held until the state shows a requested fault, so that one name never has two faults.
    admission: Mutex<()>,
}

impl Session {
    /// Also returns the subscriber that the drill needs. Must be called within a runtime.
    pub fn start(
        prepared: &Prepared,
        controller: Controller,
        takes_any_fault: bool,
    ) -> (Arc<Session>, Subscriber) {
        let Prepared { scenario, plan, .. } = prepared;
        let (subscriber, mut events) = subscribe(|kind| {
            !kind.is_measurement() && !matches!(kind, EventKind::TestOutput { .. })
        });
        let (sender, state) =
            watch::channel(State::new(plan.inventory.clone(), scenario.members.clone()));
        runtime::spawn(async move {
            while let Some(event) = events.recv().await {
                sender.send_modify(|state| state.update(&event));
            }
            sender.send_modify(|state| state.is_over = true);
        });
        let on_demand =
            scenario.on_demand.iter().map(|f| (f.value.clone(), plan::describe(&f.inject.value)));
        let session = Session {
            on_demand: on_demand.collect(),
            improvisable: prepared.improvisable(),
            scenario: scenario.clone(),
            state,
            folder: OnceLock::new(),
            controller,
            takes_any_fault,
            admission: Mutex::new(()),
        };
        (Arc::new(session), subscriber)
    }

    /// The environment variables with the nodes' addresses, once the load has started.
    pub fn addresses(&self) -> Vec<(String, String)> {
        self.state.borrow().addresses.clone()
    }

    /// Waits for a state. Returns `false` if the drill ends before.
    pub async fn wait_for(&self, condition: impl FnMut(&State) -> bool) -> bool {
        self.state.clone().wait_for(condition).await.is_ok()
    }

    /// The longest duration of a fault on demand.
    pub(super) fn length(&self, fault: &OnDemand) -> Span {
        fault.length.unwrap_or(self.scenario.max_hold)
    }

    /// Takes an action, and waits until it is recorded.
    pub async fn act(&self, action: ActionKind, by: &str) -> Result<(), RequestError> {
        let action = match action {
            ActionKind::Note { text } => {
                ActionKind::Note { text: checked("a note", &text, NOTE_MAX)? }
            }
            ActionKind::Hypothesis { fault, .. }
                if self.fault(fault).is_some_and(|f| f.expect.is_none()) =>
            {
                return Err(Rejection::Fault { id: fault, state: "has no hypothesis" }.into());
            }
            other => other,
        };
        Ok(self.controller.act(action, &checked("a name", by, NAME_MAX)?).await?)
    }

    fn fault(&self, id: u32) -> Option<Fault> {
        self.state.borrow().faults.get(&id).cloned()
    }

    /// The injections with this name that are not over.
    fn named(&self, name: &str) -> Vec<Fault> {
        let state = self.state.borrow();
        state
            .faults
            .values()
            .filter(|f| f.name.as_deref() == Some(name) && !f.is_over())
            .cloned()
            .collect()
    }

    /// Refuses a fault that is not in the scenario, unless the drill takes it.
    fn check_allowed(&self, spec: &Spec) -> Result<(), RequestError> {
        let allowed: Vec<&str> = self.improvisable.iter().map(|form| form.name).collect();
        let why = if !self.takes_any_fault && allowed.is_empty() {
            "this drill takes only its faults `on_demand`; send no fault, or set `improvise`".into()
        } else if matches!(spec, Spec::Command(_) | Spec::Switchover(_)) {
            "the API runs no commands; list this fault `on_demand`".into()
        } else if !self.takes_any_fault && !allowed.contains(&spec.name()) {
            format!("`improvise` does not allow `{}`, but only {}", spec.name(), allowed.join(", "))
        } else {
            return Ok(());
        };
        Err(RequestError::Forbidden(why))
    }

    fn find_on_demand(&self, name: &str) -> Result<&OnDemand, RequestError> {
        let all = self.on_demand.iter().map(|(fault, _)| fault);
        all.clone().find(|fault| fault.name == name).ok_or_else(|| {
            let names: Vec<&str> = all.map(|fault| fault.name.as_str()).collect();
            let names = if names.is_empty() { "none".into() } else { names.join(", ") };
            RequestError::Unknown(format!(
                "the request has no fault, and no fault on demand has this name; on demand: {names}"
            ))
        })
    }

    /// Returns the fault of a request, its duration, and who asks for it.
    pub(super) fn resolve(
        &self,
        name: &str,
        request: FaultRequest,
    ) -> Result<(Spec, Duration, Demand), RequestError> {
        let expect = request.expect.map(|text| checked("a hypothesis", &text, NOTE_MAX));
        let mut demand = Demand {
            name: checked("a fault's name", name, NAME_MAX)?,
            by: checked("a name", request.by.as_deref().unwrap_or(BY_API), NAME_MAX)?,
            expect: expect.transpose()?,
            allows_repair: request.repair.is_some(),
        };
        if demand.allows_repair && !self.scenario.can_be_repaired() {
            return Err(RequestError::Invalid("`repair` needs the target `docker`".into()));
        }
        let (spec, longest) = if let Some(spec) = request.inject {
            self.check_allowed(&spec)?;
            (spec.value, self.scenario.max_hold)
        } else {
            let fault = self.find_on_demand(&demand.name)?;
            demand.expect = demand.expect.or(fault.expect.clone());
            demand.allows_repair |= fault.repair.is_some();
            (fault.inject.value.clone(), self.length(fault))
        };
        let length = request.length.unwrap_or(longest);
        if length.0 > longest.0 {
            return Err(RequestError::Invalid(format!(
                "`for` is {length}, but this fault may last at most {longest}; see `max_hold`"
            )));
        }
        Ok((spec, length.0, demand))
    }

    /// Requests a fault, and waits until it is proven. One that is not proven is healed.
    pub async fn inject(&self, name: &str, request: FaultRequest) -> Result<Value, RequestError> {
        let (spec, length, demand) = self.resolve(name, request)?;
        let name = demand.name.clone();
        let admission = self.admission.lock().await;
        if !self.named(&name).is_empty() {
            return Err(RequestError::Active(name));
        }
        let id = self.controller.demand(spec, length, Some(demand)).await?;
        self.wait_for(|state| state.faults.get(&id).is_some_and(|f| f.name.is_some())).await;
        drop(admission);
        let fault = self.wait_until(id, FaultState::Unproven).await?;
        let change =
            fault.span.injected.as_ref().ok_or(Rejection::Fault { id, state: "was skipped" })?;
        let Some(why) = &change.unproven else { return Ok(fault.json()) };
        let _ = self.heal(&name, "firedrill").await;
        let fault = self.fault(id).unwrap_or(fault.clone()).json();
        Err(RequestError::Unproven { why: format!("the fault is not proven: {why}"), fault })
    }

    /// Heals the fault with this name, and waits until that is proven. For one that is over, returns its last result.
    pub async fn heal(&self, name: &str, by: &str) -> Result<Value, RequestError> {
        let last =
            self.state.borrow().faults.values().rfind(|f| f.name.as_deref() == Some(name)).cloned();
        let mut last = last
            .ok_or_else(|| RequestError::Unknown("no fault with this name was requested".into()))?;
        // A test that goes on after the limit would pass without its fault.
        if self.has_reached_max_hold(&last) {
            self.record_expiry(&last, by).await;
            let state = "had already ended, at the limit `max_hold`";
            return Err(Rejection::Fault { id: last.span.id, state }.into());
        }
        // A rolling restart has several injections. Skipping the later ones first keeps them from starting.
        for Fault { span, .. } in self.named(name).into_iter().rev() {
            for action in [ActionKind::Skip { fault: span.id }, ActionKind::Heal { fault: span.id }]
            {
                match self.act(action, by).await {
                    Err(RequestError::Rejected(_)) => continue,
                    result => result?,
                }
                break;
            }
            last = self.wait_until(span.id, FaultState::Healed).await?;
        }
        if !last.span.kind().includes_its_end() {
            self.record_expiry(&last, by).await;
        }
        match last.span.healed.as_ref().and_then(|change| change.unproven.as_ref()) {
            Some(why) => Err(RequestError::Unproven {
                why: format!("the heal is not proven: {why}"),
                fault: last.json(),
            }),
            None => Ok(last.json()),
        }
    }

    /// Records each fault that `max_hold` has ended. Call it when the tests have ended.
    pub async fn record_expired_faults(&self) {
        let faults: Vec<_> = self.state.borrow().faults.values().cloned().collect();
        for fault in faults.iter().filter(|fault| self.has_reached_max_hold(fault)) {
            self.record_expiry(fault, "firedrill").await;
        }
    }

    fn has_reached_max_hold(&self, Fault { span, .. }: &Fault) -> bool {
        let changes = span.injected.as_ref().zip(span.healed.as_ref());
        changes.is_some_and(|(from, to)| to.issued.since(from.issued) >= self.scenario.max_hold.0)
    }

    async fn record_expiry(&self, fault: &Fault, by: &str) {
        // The drill rejects this for a fault that an action has healed.
        let _ = self.act(ActionKind::Expired { fault: fault.span.id }, by).await;
    }

    async fn wait_until(&self, id: u32, least: FaultState) -> Result<Fault, Rejection> {
        self.wait_for(|state| state.faults.get(&id).is_some_and(|fault| fault.state >= least))
            .await;
        self.fault(id).filter(|fault| fault.state >= least).ok_or(Rejection::PlanEnded)
    }
}

/// Makes a text one line without control characters.
fn checked(what: &str, text: &str, longest: usize) -> Result<String, RequestError> {
    match text.trim().chars().count() {
        count if count == 0 || count > longest => Err(RequestError::Invalid(format!(
            "{what} needs 1 to {longest} characters, found {count}"
        ))),
        _ => Ok(plain(text.trim()).replace(['\n', '\t'], " ")),
    }
}
