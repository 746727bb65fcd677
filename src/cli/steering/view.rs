//! The contents of the live page.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::session::Session;
use crate::cli::display::event_text::{clock, millis};
use crate::cli::display::state::{Fault, FaultState, State};
use firedrill_core::event::Progress;
use firedrill_core::runtime;
use firedrill_core::status::OUTAGE_MIN;
use firedrill_judge::Verdict;
use firedrill_record::history::Time;
use firedrill_record::history::run::Stage;
use firedrill_report::{ReportError, html};
use firedrill_runner::live::{self, LiveCheck, Snapshot};
use firedrill_text::quantity::Span;

/// How many faults that are over, and how many that are still to come, the page lists.
const LISTED: usize = 6;
const LOG_LINES: usize = 12;
const PERIOD: Duration = Duration::from_secs(1);
/// The pause after a snapshot is this many times its duration, so that a long record takes little from the clients.
const PAUSE_FACTOR: u32 = 9;
/// Snapshots stop when no browser has asked for this long.
const IDLE: Duration = Duration::from_secs(3);

/// The latest snapshot of the record, and when a browser last asked for it. All browsers share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Snapshots(Arc<Mutex<(Arc<Snapshot>, Option<Instant>)>>);

impl Snapshots {
    pub fn start(session: Arc<Session>) -> Snapshots {
        let snapshots = Snapshots::default();
        runtime::spawn(snapshots.clone().refresh(session));
        snapshots
    }

    pub fn latest(&self) -> Arc<Snapshot> {
        let mut inner = self.0.lock();
        inner.1 = Some(Instant::now());
        inner.0.clone()
    }

    pub fn is_wanted(&self) -> bool {
        self.0.lock().1.is_some_and(|at| at.elapsed() < IDLE)
    }

    async fn refresh(self, session: Arc<Session>) {
        while !session.state.borrow().is_over {
            let started = Instant::now();
            let now = session.state.borrow().now;
            if self.is_wanted() {
                let session = session.clone();
                let take = move || live::snapshot(session.folder.get()?, &session.scenario, now);
                if let Ok(Some(snapshot)) = tokio::task::spawn_blocking(take).await {
                    self.0.lock().0 = Arc::new(snapshot);
                }
            }
            tokio::time::sleep(PERIOD.max(started.elapsed() * PAUSE_FACTOR)).await;
        }
    }
}

/// Renders the parts of the page. `is_blind`: without anything that tells the faults.
pub(super) fn render(
    session: &Session,
    snapshot: &Snapshot,
    controls: bool,
    is_blind: bool,
) -> Result<String, ReportError> {
    let state = session.state.borrow();
    let log = state.log.iter().rev().filter(|entry| entry.is_public || !is_blind).take(LOG_LINES);
    let log: Vec<_> = log.map(|entry| (format!("{:.1} s", entry.at_s), &entry.text)).collect();
    let mut context = json!({
        "scenario": "Game day",
        "phase": phase(&state),
        "clock": clock(state.now.since(Time::ZERO)),
        "controls": controls,
        "is_blind": is_blind,
        "cards": service_cards(&state, snapshot),
        "nodes": super::nodes::describe(&state, is_blind),
        "guards": state.status.guards,
        "log": log,
    });
    if !is_blind {
        let known = known_parts(session, &state, snapshot);
        let more = context.as_object_mut();
        more.into_iter()
            .for_each(|context| context.extend(known.as_object().cloned().unwrap_or_default()));
    }
    drop(state);
    let timeline = if is_blind { &snapshot.blind_timeline } else { &snapshot.timeline };
    Ok(format!("{}<div id=\"charts\">{timeline}</div>", html::live_state(&context)?))
}

/// What only those see who may know the faults.
fn known_parts(session: &Session, state: &State, snapshot: &Snapshot) -> Value {
    let all = || state.faults.values();
    let over = all().rev().filter(|fault| fault.is_over()).take(LISTED);
    let planned = all().filter(|fault| fault.state == FaultState::Planned).take(LISTED);
    let active = all().filter(|fault| !fault.is_over() && fault.state != FaultState::Planned);
    let mut listed: Vec<&Fault> = over.chain(active).chain(planned).collect();
    listed.sort_by_key(|fault| fault.span.id);
    let on_demand = session.on_demand.iter().map(|(fault, what)| {
        json!({"name": fault.name, "what": what, "length": session.length(fault).to_string()})
    });
    let cards = service_cards(state, snapshot).into_iter().chain([next_card(state)]);
    json!({
        "scenario": session.scenario.name,
        "description": session.scenario.description,
        "is_held": state.status.is_held,
        "is_open_ended": state.status.is_open_ended,
        "has_plan": !state.status.is_open_ended || all().any(|fault| fault.span.is_planned()),
        "cards": cards.into_iter().collect::<Vec<_>>(),
        "faults": listed.iter().map(|fault| fault_row(state, snapshot, fault)).collect::<Vec<_>>(),
        "more_faults": state.faults.len() - listed.len(),
        "on_demand": on_demand.into_iter().collect::<Vec<_>>(),
        "checks": snapshot.checks.iter().map(check_row).collect::<Vec<_>>(),
    })
}

fn phase(state: &State) -> &'static str {
    match state.stage {
        _ if state.is_over => "judging",
        Some(Stage::Load) => "running",
        _ if state.load_start.is_some() => "ending",
        _ => "starting",
    }
}

fn card(label: &str, value: &str, note: &str, is_alarm: bool) -> Value {
    json!({"label": label, "value": value, "note": note, "is_alarm": is_alarm})
}

fn service_cards(state: &State, snapshot: &Snapshot) -> Vec<Value> {
    let Some((outage, progress)) = state.status.outage.zip(state.progress.as_ref()) else {
        let Some(probes) = &state.probes else { return vec![] };
        let is_failing = probes.contains(" FAILS: ");
        return vec![card("Probes", if is_failing { "failing" } else { "" }, probes, is_failing)];
    };
    // The time since the last success needs no snapshot, so it shows a full outage sooner.
    let outage = outage.max(snapshot.ongoing_outage);
    let time =
        if outage.is_zero() { "none".into() } else { format!("{:.1} s", outage.as_secs_f64()) };
    let last = snapshot.outages.iter().rfind(|(from, to)| to.since(*from) >= OUTAGE_MIN);
    let last = last.map(|(from, to)| {
        let length = format!("{:.1} s", to.since(*from).as_secs_f64());
        card("Last outage", &length, &format!("ended at {}", clock(to.since(Time::ZERO))), false)
    });
    let success = |label: &str, progress: &Progress| {
        let share = progress.success.unwrap_or_default().fraction();
        let p99 = progress.p99.map(|time| format!(", p99 {}", millis(time))).unwrap_or_default();
        let note = format!("of {:.0} operations/s{p99}", progress.rate);
        card(label, &format!("{:.0}%", (share * 100.0).floor()), &note, false)
    };
    let regions =
        progress.regions.iter().map(|(name, own)| success(&format!("Region {name}"), own));
    let current = card("Current outage", &time, "for all or some users", !outage.is_zero());
    [current].into_iter().chain(last).chain([success("Success", progress)]).chain(regions).collect()
}

/// A countdown rounds up, so that it shows 0:00 only when the time has come.
fn countdown(time: Duration) -> String {
    clock(time + Duration::from_millis(999))
}

fn next_card(state: &State) -> Value {
    let next = state.status.next.as_ref();
    let Some((next, fault)) = next.and_then(|next| Some((next, state.faults.get(&next.fault)?)))
    else {
        return card("Next fault", "none", "", false);
    };
    match &next.waits {
        Some(why) => card("Next fault", "waits", &format!("{}: {why}", fault.span.what), false),
        None if state.status.is_held => card("Next fault", "held", &fault.span.what, false),
        None => card("Next fault", &countdown(next.due_in), &fault.span.what, false),
    }
}

fn fault_row(state: &State, snapshot: &Snapshot, fault: &Fault) -> Value {
    let span = &fault.span;
    let length = Span(fault.span.planned_for).to_string();
    let unproven =
        [&span.healed, &span.injected].into_iter().flatten().find_map(|c| c.unproven.as_ref());
    let remark = match (unproven, state.heal_in(span.id)) {
        (Some(why), _) => format!("not proven: {why}"),
        (None, Some(time)) if state.status.is_held || !span.is_planned() => {
            format!("at most {} more", countdown(time))
        }
        (None, Some(time)) => format!("heals in {}", countdown(time)),
        (None, None) if fault.state == FaultState::Planned => format!("for {length}"),
        (None, None) => String::new(),
    };
    let mut row = fault.json();
    row["remark"] = remark.into();
    row["length"] = length.into();
    row["heal_warning"] = snapshot.heal_warnings.get(&span.id).cloned().into();
    row["was_injected"] = span.injected.is_some().into();
    row
}

/// Before the end, no check has passed.
fn check_row(LiveCheck { name, result }: &LiveCheck) -> Value {
    let (status, label) = match result {
        Some((Verdict::Pass, _)) => ("pass", "ok so far"),
        Some((Verdict::Fail, _)) => ("fail", "failing"),
        Some(_) => ("skipped", "open"),
        None => ("skipped", "at the end"),
    };
    let summary = result.as_ref().map(|(_, summary)| summary);
    json!({"name": name, "status": status, "label": label, "summary": summary})
}
