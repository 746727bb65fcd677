//! Asks the probes and webhooks of `preflight` whether a drill may start. No answer means no.

use std::path::Path;

use futures::future::join_all;
use serde_json::{Value, json};

use crate::assemble;
use crate::error::Cause;
use firedrill_core::secret::scrub;
use firedrill_http::{client as web, root_cause};
use firedrill_judge::spec;
use firedrill_platform::provider::Prepared;
use firedrill_record::history::SampleValue;
use firedrill_scenario::{Preflight, PreflightWebhook};
use firedrill_text::quantity::{Level, Span};

const TIMEOUT: Span = Span::secs(10);
/// How much of an answer a message quotes, in characters.
const QUOTE_MAX: usize = 200;

/// `Err`: the first refusal.
pub(crate) async fn ask(prepared: &Prepared, binary: &Path) -> Result<(), String> {
    let ask_one = async |question: &Preflight| match (&question.probe, &question.webhook) {
        (Some(name), _) => {
            let name = name.value.clone();
            let at_most = question.at_most;
            let at_least = question.at_least;
            let limits = spec::Probe { name, at_most, at_least, ..spec::Probe::default() };
            ask_probe(prepared, binary, &limits)
                .await
                .map_err(|why| format!("probe {}: {why}", limits.name))
        }
        (None, Some(webhook)) => {
            ask_webhook(prepared, webhook).await.map_err(|why| format!("webhook: {why}"))
        }
        (None, None) => Ok(()),
    };
    let answers =
        join_all(prepared.scenario.preflight.iter().map(|question| ask_one(&question.value)));
    answers
        .await
        .into_iter()
        .collect::<Result<(), String>>()
        .map_err(|why| scrub(&why).into_owned())
}

async fn ask_probe(prepared: &Prepared, binary: &Path, limits: &spec::Probe) -> Result<(), Cause> {
    let probe = assemble::single_probe(&prepared.scenario, &limits.name, binary)?;
    let reading = probe.sample().await?;
    let value = limits.worst(&reading.values).ok_or("no result")?;
    Err(match (value, limits.is_good(value), limits.at_most.or(limits.at_least)) {
        (_, Some(true), _) => return Ok(()),
        (SampleValue::Number(figure), _, Some(limit)) => {
            format!("{} is beyond its limits", limit.show(*figure))
        }
        (SampleValue::Number(figure), ..) => {
            format!("the number {} needs `at_most` or `at_least`", Level::Number(0.0).show(*figure))
        }
        (SampleValue::Holds, ..) => "it has no figure to compare".into(),
        (SampleValue::Fails(why) | SampleValue::Unknown(why), ..) => why.clone(),
    }
    .into())
}

async fn ask_webhook(prepared: &Prepared, webhook: &PreflightWebhook) -> Result<(), Cause> {
    let PreflightWebhook { url, headers, auth, tls, timeout } = webhook;
    let access = assemble::access(auth, headers, tls, &None, timeout.unwrap_or(TIMEOUT));
    let scenario = &prepared.scenario;
    let plan = &prepared.plan;
    let question = json!({
        "scenario": scenario.name,
        "target": plan.target,
        "labels": scenario.labels,
        "duration_s": plan.load.as_secs_f64(),
    });
    let client = access
        .client_with(&url.value, |builder| builder.redirect(reqwest::redirect::Policy::none()))?;
    let request = client
        .post(url.value.reveal().ok_or("its URL is unknown")?)
        .header("content-type", "application/json");
    let no_answer =
        |error: reqwest::Error| format!("no answer: {}", root_cause(&error.without_url()));
    let response = request.body(question.to_string()).send().await.map_err(no_answer)?;
    let status = response.status().as_u16();
    let body = web::body(response).await.map_err(no_answer)?.ok_or("the answer is too long")?;
    decide(status, String::from_utf8_lossy(&body).trim_start_matches('\u{feff}').trim())
        .map_err(Cause::from)
}

/// Only an empty answer and `allow: true` allow the drill. Any other text may come from a proxy, or say no in its own
/// words.
fn decide(status: u16, body: &str) -> Result<(), String> {
    let answer: Value = serde_json::from_str(body).unwrap_or_default();
    let reason = answer["reason"].as_str().unwrap_or(body);
    let reason: String = scrub(reason)
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
        .take(QUOTE_MAX)
        .collect();
    match (status, answer["allow"].as_bool()) {
        (200..300, Some(true)) => Ok(()),
        (200..300, None) if body.is_empty() => Ok(()),
        (200..300, None) => {
            Err(format!("expected an empty answer or {{\"allow\": true}}, found: {reason}"))
        }
        (200..300, Some(false)) => Err(format!("refused: {reason}")),
        _ => Err(format!("status {status} {reason}").trim_end().into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_yes_allows_the_drill() {
        assert_eq!([decide(204, ""), decide(200, r#"{"allow": true}"#)], [Ok(()), Ok(())]);
        assert_eq!(
            decide(200, r#"{"allow": false, "reason": "INC-7"}"#),
            Err("refused: INC-7".into())
        );
        for (status, body) in [
            (302, ""),
            (500, r#"{"allow": true}"#),
            (200, "<html>"),
            (200, r#"{"allow": "no"}"#),
            (200, "false"),
        ] {
            assert!(decide(status, body).is_err(), "{status} {body}");
        }
    }
}
