//! The contents of the live page.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::session::Session;
use crate::cli::display::event_text::{clock, millis};
use crate::cli::display::state::{Fault, FaultState, LogEntry, State};
use firedrill_core::event::Progress;
use firedrill_core::runtime;
use firedrill_judge::Verdict;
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

    /// Whether a browser has ever asked.
    pub fn was_wanted(&self) -> bool {
        self.0.lock().1.is_some()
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
    let (context, timeline) = if is_blind {
        (blind_context(&state, snapshot), &snapshot.blind_timeline)
    } else {
        (full_context(session, &state, snapshot, controls), &snapshot.timeline)
    };
    drop(state);
    Ok(format!("{}<div id=\"charts\">{timeline}</div>", html::live_state(&context)?))
}

/// Only what the users of the system notice, and the team's own notes.
fn blind_context(state: &State, snapshot: &Snapshot) -> Value {
    json!({
        "is_blind": true,
        "scenario": "Game day",
        "phase": phase(state),
        "clock": clock(state.elapsed()),
        "cards": client_cards(state, snapshot),
        "nodes": super::nodes::describe(state, true),
        "log": latest_events(state, |entry| entry.is_public),
    })
}

fn full_context(session: &Session, state: &State, snapshot: &Snapshot, controls: bool) -> Value {
    let listed = listed_faults(state);
    let on_demand = session.on_demand.iter().map(|(fault, what)| {
        json!({"name": fault.name, "what": what, "length": session.length(fault).to_string()})
    });
    let mut cards = client_cards(state, snapshot);
    cards.extend(region_cards(state));
    cards.extend(probe_card(state));
    cards.push(next_card(state));
    let has_planned_fault = state.faults.values().any(|fault| fault.span.is_planned());
    json!({
        "scenario": session.scenario.name,
        "description": session.scenario.description,
        "phase": phase(state),
        "clock": clock(state.elapsed()),
        "controls": controls,
        "is_held": state.status.is_held,
        "is_open_ended": state.status.is_open_ended,
        "has_plan": !state.status.is_open_ended || has_planned_fault,
        "cards": cards,
        "nodes": super::nodes::describe(state, false),
        "faults": listed.iter().map(|fault| fault_row(state, snapshot, fault)).collect::<Vec<_>>(),
        "more_faults": state.faults.len() - listed.len(),
        "on_demand": on_demand.into_iter().collect::<Vec<_>>(),
        "guards": state.status.guards,
        "checks": snapshot.checks.iter().map(check_row).collect::<Vec<_>>(),
        "log": latest_events(state, |_| true),
    })
}

/// The active faults, some before and after them, and each one whose hypothesis waits for its mark.
fn listed_faults(state: &State) -> Vec<&Fault> {
    let all = || state.faults.values();
    let over = all().rev().filter(|fault| fault.is_over()).take(LISTED);
    let planned = all().filter(|fault| fault.state == FaultState::Planned).take(LISTED);
    let unmarked = all().filter(|fault| {
        fault.span.injected.is_some() && fault.expect.is_some() && fault.confirmed.is_none()
    });
    let mut listed: Vec<_> = over.chain(state.active()).chain(planned).chain(unmarked).collect();
    listed.sort_by_key(|fault| fault.span.id);
    listed.dedup_by_key(|fault| fault.span.id);
    listed
}

/// The times and the texts of the latest events. As in the report, times count from the start of the load.
fn latest_events(state: &State, is_shown: fn(&LogEntry) -> bool) -> Vec<(String, &str)> {
    let origin = state.load_start.unwrap_or(state.now).as_secs_f64();
    state
        .log
        .iter()
        .rev()
        .filter(|entry| is_shown(entry))
        .take(LOG_LINES)
        .map(|entry| (format!("{:.1} s", entry.at_s - origin), entry.text.as_str()))
        .collect()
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

/// The outages and the success of all clients together.
fn client_cards(state: &State, snapshot: &Snapshot) -> Vec<Value> {
    let Some((outage, progress)) = state.status.outage.zip(state.progress.as_ref()) else {
        return vec![];
    };
    // The time since the last success needs no snapshot, so it shows a full outage sooner.
    let outage = outage.max(snapshot.ongoing_outage);
    let time = if outage.is_zero() { "none".into() } else { millis(outage) };
    let mut cards = vec![card("Current outage", &time, "for all or some users", !outage.is_zero())];
    if let Some((from, to)) = snapshot.outages.last() {
        let end = clock(to.since(state.load_start.unwrap_or_default()));
        cards.push(card(
            "Last outage",
            &millis(to.since(*from)),
            &format!("ended at {end}"),
            false,
        ));
    }
    cards.push(success_card("Success", progress));
    cards
}

fn region_cards(state: &State) -> impl Iterator<Item = Value> {
    let regions = state.progress.iter().flat_map(|progress| &progress.regions);
    regions.map(|(name, progress)| success_card(&format!("Region {name}"), progress))
}

fn success_card(label: &str, progress: &Progress) -> Value {
    let share = progress.success.unwrap_or_default().fraction();
    let p99 = progress.p99.map(|time| format!(", p99 {}", millis(time))).unwrap_or_default();
    let note = format!("of {:.0} operations/s{p99}", progress.rate);
    card(label, &format!("{:.0}%", (share * 100.0).floor()), &note, false)
}

/// The latest samples of a drill without clients.
fn probe_card(state: &State) -> Option<Value> {
    let probes = state.probes.as_ref()?;
    let is_failing = probes.contains(" FAILS: ");
    Some(card("Probes", if is_failing { "failing" } else { "" }, probes, is_failing))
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
