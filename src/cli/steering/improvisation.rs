//! The form for an improvised fault: turns its fields into a request, and finds the field that is wrong.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::session::Session;
use firedrill_scenario::fault::Spec;
use firedrill_scenario::plan::{self, Unplanned};
use firedrill_scenario::{FaultForm, FaultRequest, flow_yaml};
use firedrill_text::quantity::Span;

/// What a person has typed.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Fields {
    fault: String,
    nodes: String,
    parameters: String,
    #[serde(rename = "for")]
    length: String,
    expect: String,
    repair: bool,
}

/// The name of a field, and what is wrong with it.
type FieldError = (&'static str, String);

/// The choices of the form. `Null`: the scenario allows no improvised fault.
pub(super) fn choices(session: &Session) -> Value {
    if session.improvisable.is_empty() {
        return Value::Null;
    }
    let scenario = &session.scenario;
    let inventory = session.state.borrow().inventory.clone();
    let mut nodes: Vec<String> = inventory.ids().map(ToString::to_string).collect();
    for (group, members) in &scenario.members {
        if members.len() > 1 {
            nodes.extend(["one", "all"].map(|part| format!("{group}/{part}")));
        }
    }
    let faults = session.improvisable.iter().map(|form| {
        let choices = match form.selector {
            "zone" => json!(inventory.zones()),
            "to" => json!(scenario.dependencies.keys().collect::<Vec<_>>()),
            _ => json!(nodes),
        };
        json!({"name": form.name, "parameters": form.parameters, "choices": choices})
    });
    json!({"faults": faults.collect::<Vec<_>>(), "can_be_repaired": scenario.can_be_repaired()})
}

/// The answer to a form: its line of YAML with the request that injects it, or else the wrong field with its message.
pub(super) fn preview(session: &Session, fields: &Fields) -> Value {
    match request(session, fields) {
        Ok(request) => json!({"line": flow_yaml(&request), "request": request}),
        Err((field, message)) => json!({"field": field, "message": message}),
    }
}

fn request(session: &Session, fields: &Fields) -> Result<Value, FieldError> {
    let form = session.improvisable.iter().find(|form| form.name == fields.fault);
    let form = form.ok_or(("fault", "choose one of the faults in the list".into()))?;
    let length = length(session, fields.length.trim()).map_err(|message| ("for", message))?;
    let selection = selection(fields.nodes.trim());
    if selection.is_empty() {
        return Err(("nodes", "name a node, or click on one".into()));
    }
    // With the parameters of the example, only the nodes can be wrong.
    check(session, form, &selection, form.parameters, length.0).map_err(|why| ("nodes", why))?;
    let parameters = fields.parameters.trim();
    let parameters =
        parameters.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(parameters);
    let spec = check(session, form, &selection, parameters, length.0)
        .map_err(|why| ("parameters", why))?;

    let mut request = json!({"for": length.to_string(), "inject": spec.to_value()});
    if !fields.expect.trim().is_empty() {
        request["expect"] = fields.expect.trim().into();
    }
    if fields.repair {
        request["repair"] = "team".into();
    }
    Ok(request)
}

fn length(session: &Session, text: &str) -> Result<Span, String> {
    let longest = session.scenario.max_hold;
    if text.is_empty() {
        return Ok(longest);
    }
    let length = text.parse::<Span>().map_err(|error| error.to_string())?;
    if length.0.is_zero() || length.0 > longest.0 {
        return Err(format!("expected more than 0s, and at most {longest}, which is `max_hold`"));
    }
    Ok(length)
}

/// People type several nodes without brackets.
fn selection(text: &str) -> String {
    let text = text.trim_end_matches(',');
    if text.contains(',') && !text.starts_with(['[', '{']) {
        format!("[{text}]")
    } else {
        text.into()
    }
}

/// Parses a fault, and plans it alone. The drill adds the other faults and the target's limits when it is requested.
fn check(
    session: &Session,
    form: &FaultForm,
    selection: &str,
    parameters: &str,
    length: Duration,
) -> Result<Spec, String> {
    let request = FaultRequest::parse(&form.text(selection, parameters)).map_err(|errors| {
        let messages = errors.iter().map(|error| match &error.help {
            Some(help) => format!("{}; {help}", error.message),
            None => error.message.clone(),
        });
        messages.collect::<Vec<_>>().join("; ")
    })?;
    let spec = request.inject.ok_or("expected fields such as `latency: 1s`")?.value;
    let inventory = session.state.borrow().inventory.clone();
    let fault = Unplanned { spec: &spec, id: 0, at: Duration::ZERO, length };
    plan::admit(&session.scenario, &inventory, 0, &|_, _| None, &[], &fault)
        .map_err(|error| error.to_string())?;
    Ok(spec)
}
