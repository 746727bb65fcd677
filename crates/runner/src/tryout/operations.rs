//! Shows the first operation of each kind and the first sample of each probe in the transcript.

use std::collections::HashMap;

use crate::events::Subscriber;
use firedrill_consistency::{Names, describe};
use firedrill_core::event::{Event, EventKind};
use firedrill_core::model::Model;
use firedrill_core::transcript;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{Outcome, Sample, SampleValue};
use firedrill_scenario::Scenario;

pub(super) fn show(scenario: &Scenario) -> Subscriber {
    // The client `http` shows its requests instead.
    let model =
        scenario.workload.as_ref().filter(|load| load.http().is_none()).map(|load| load.model);
    let probes: Vec<_> = scenario.probes.iter().map(|probe| probe.name.value.clone()).collect();
    let mut open = HashMap::new();
    Box::new(move |event: &Event| match &event.kind {
        EventKind::Invoked { id, invocation } => _ = open.insert(*id, invocation.clone()),
        EventKind::Returned { id, outcome } => {
            if let Some((invocation, model)) = open.remove(id).zip(model) {
                show_operation(&invocation, outcome, model);
            }
        }
        EventKind::Sample(sample) if probes.contains(&sample.probe) => show_sample(sample),
        _ => {}
    })
}

fn show_operation(Invocation { call, node, .. }: &Invocation, outcome: &Outcome, model: Model) {
    let access =
        if model == Model::Access { AccessCall::of(call).map(AccessCall::name) } else { None };
    let subject = format!("{:?} {access:?}", std::mem::discriminant(call));
    if transcript::claim(&subject, if outcome.is_ok() { "ok" } else { "error" }) {
        let result = match outcome {
            Outcome::Ok(reply) => describe::reply(reply, Names::none()),
            Outcome::Fail(why) => format!("failed: {why}"),
            Outcome::Unknown(why) => format!("unknown: {why}"),
        };
        let call = access.map_or_else(|| describe::call(call, Names::none()), String::from);
        let place = node.as_ref().map(|node| format!(" at {node}")).unwrap_or_default();
        transcript::print([
            format!("operation{place}"),
            format!("  > {call}"),
            format!("  < {result}"),
        ]);
    }
}

fn show_sample(Sample { probe, value, .. }: &Sample) {
    transcript::show(&format!("probe {probe} ="), || match value {
        SampleValue::Number(number) => format!("the number {number}"),
        SampleValue::Holds => "holds".into(),
        SampleValue::Fails(why) => format!("fails: {why}"),
        SampleValue::Unknown(why) => format!("no result: {why}"),
    });
}
