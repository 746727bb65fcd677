//! The part of a page for auditors: who ran the drill, what it changed, and the proofs.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Page;
use crate::layout::{date, instant, length, millis};
use crate::sentences::describe_workload;
use crate::{Applied, FaultReport, RunReport, commands};
use firedrill_record::history::{FaultKind, Record};

/// `limit`: the maximum length of lists.
pub(super) fn audit(page: Page, limit: usize) -> Value {
    let clock = page.report.clock();
    let report = page.report;
    let steps = page.run.iter().flat_map(|run| &run.steps).map(|step| {
        let ended = if step.ended_at.is_some() { "succeeded" } else { "did not end" };
        let result = page.quoting(step.error.as_deref().unwrap_or(ended));
        json!([instant(clock, step.started_at.as_secs_f64()), step.stage, step.command, result])
    });
    let printed = page.run.iter().flat_map(|run| &run.steps);
    let printed = printed.filter(|step| !step.output.is_empty() && page.diagnosis.is_some());
    let outputs = printed.map(|step| {
        let at = instant(clock, step.started_at.as_secs_f64());
        [format!("Output at {at} of {}", step.command), step.output.clone()]
    });
    let events = report.events.iter().map(|event| [instant(clock, event.at_s), event.what.clone()]);
    json!({
        "facts": facts(report),
        "images": page.run.map(images),
        "repeat": commands::repeat(report),
        "faults": report.faults.iter().take(limit).map(|f| fault(page, f)).collect::<Vec<_>>(),
        "steps": steps.collect::<Vec<_>>(),
        "outputs": outputs.collect::<Vec<_>>(),
        "events": events.collect::<Vec<_>>(),
    })
}

/// A row for each image: its nodes, its name and its digest.
fn images(record: &Record) -> Vec<[String; 3]> {
    let mut nodes_by_image = BTreeMap::<_, Vec<&str>>::new();
    for (node, image) in &record.images {
        nodes_by_image.entry(image).or_default().push(node.as_str());
    }
    nodes_by_image
        .into_iter()
        .map(|(image, nodes)| [nodes.join(", "), image.name.clone(), image.digest.clone()])
        .collect()
}

fn facts(report: &RunReport) -> Vec<(&'static str, String)> {
    let origin = report.origin.clone().unwrap_or_default();
    let known = |text: String| Some(if text.is_empty() { "not recorded".into() } else { text });
    let person = origin.on_behalf_of.map(|name| format!(", for {name}")).unwrap_or_default();
    let labels = report.labels.iter().map(|(name, value)| format!("{name}={value}"));
    let began = |time| format!("{} UTC, and took {}", date(time), length(report.seconds));
    let this = env!("CARGO_PKG_VERSION");
    let restored = match report.left_behind.len() {
        0 if report.aborted.is_none() => "all changes were reverted".into(),
        0 => "no change is known to remain".into(),
        count => format!("no; {count} remain"),
    };
    let all = [
        ("Run", report.run.clone()),
        ("Began", report.began.as_deref().map(began)),
        ("User", known(origin.user + &person)),
        ("Machine", known(origin.host)),
        ("CI job", origin.job),
        ("Target", report.target.clone()),
        ("Environment", report.environment.clone()),
        ("System", Some(origin.system)),
        ("Scenario file", Some(report.file.clone())),
        ("Configuration", report.config.clone()),
        ("Overrides", Some(report.set.join(", "))),
        ("Labels", Some(labels.collect::<Vec<_>>().join(", "))),
        ("Workload", report.workload.as_ref().map(describe_workload)),
        ("Seed", report.seed.map(|seed| seed.to_string())),
        ("Digest of the plan", report.plan_digest.clone()),
        ("Versions", Some(format!("run by firedrill {}, page by {this}", report.version))),
        ("Commit of firedrill", Some(origin.commit)),
        ("Ended early", report.aborted.clone()),
        ("Restored", Some(restored)),
    ];
    all.into_iter()
        .filter_map(|(name, text)| Some((name, text.filter(|t| !t.is_empty())?)))
        .collect()
}

fn fault(page: Page, fault: &FaultReport) -> Value {
    let applied = |change: &Applied| {
        let took = millis(change.seconds() * 1e3);
        let at = instant(page.report.clock(), change.effective_s);
        json!({"at": at, "took": took, "proof": change.proof, "unproven": change.unproven})
    };
    let changes = page.run.iter().flat_map(|run| &run.changes).filter(|c| c.fault == fault.id);
    let planned = |seconds| {
        if page.report.load_began_s.is_some() {
            instant(page.report.clock(), seconds)
        } else {
            length(seconds)
        }
    };
    let at = planned(fault.planned_at_s);
    let length = length(fault.planned_for_s);
    json!({
        "number": fault.id + 1,
        "what": fault.what,
        "plan": match fault.line {
            0 => format!("Requested during the drill, for at most {length}."),
            line => format!("Planned at {at} for {length}, in line {line} of the scenario."),
        },
        "changes": changes.map(|change| [change.node.as_str(), &change.what]).collect::<Vec<_>>(),
        "injected": fault.injected.as_ref().map(applied),
        "has_heal": FaultKind::of(&fault.fault).has_heal(),
        "healed": fault.healed.as_ref().map(applied),
        "noticed": fault.noticed,
    })
}
