//! Documents for Elasticsearch and OpenSearch, with the field names of the Elastic Common Schema (ECS) where they
//! exist.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Kind, Notice, Request};

/// The version of ECS whose fields are used.
const ECS: &str = "8.11.0";

/// An Elasticsearch or OpenSearch server.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Elasticsearch {
    /// The index, or the data stream.
    pub index: String,
}

impl Elasticsearch {
    pub(super) fn request(&self, notice: &Notice) -> Request {
        let outcome = match notice.verdict {
            _ if !notice.left_behind.is_empty() => "failure",
            Some("pass") => "success",
            Some("fail") if notice.known_failure.is_none() => "failure",
            _ => "unknown",
        };
        let is_end = notice.event == Kind::Finished;
        let figures = notice.figures.iter();
        let figures = figures.map(|(name, value)| json!({ "name": name, "value": value }));
        let figures: Vec<_> = figures.collect();
        let custom_fields = json!({
            "run": notice.about.run,
            "scenario": notice.about.scenario,
            "target": notice.about.target,
            "fault": notice.fault,
            "verdict": notice.verdict,
            "figures": figures,
        });
        let mut body = json!({
            "@timestamp": date(notice.time_ms),
            "ecs": { "version": ECS },
            "message": notice.text,
            "event": {
                "kind": "event",
                "category": ["process"],
                "type": [if is_end { "end" } else { "info" }],
                "action": format!("drill-{}", notice.event.name()),
                "provider": "firedrill",
                "outcome": outcome,
            },
            "labels": notice.about.labels,
            "firedrill": custom_fields,
        });
        if let Some(seconds) = notice.seconds {
            // ECS counts durations in nanoseconds.
            body["event"]["duration"] = json!((seconds * 1e9) as u64);
        }
        if let Some(reason) = &notice.known_failure {
            body["firedrill"]["known_failure"] = json!(reason);
        }
        if let Some(environment) = &notice.environment {
            body["firedrill"]["environment"] = json!(environment);
        }
        if !notice.left_behind.is_empty() {
            body["firedrill"]["left_behind"] = json!(notice.left_behind);
        }
        Request::json(format!("/{}/_doc", self.index), body.to_string())
    }
}

/// Formats a time in milliseconds of Unix time. An index without a mapping recognizes a date only in this format, and
/// a number as a number.
fn date(ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms).unwrap_or_default();
    format!("{time:.3}")
}

#[cfg(test)]
mod tests {
    use super::super::tests::{finished, healed};
    use super::*;

    #[test]
    fn document_has_fields_of_the_common_schema() {
        let elasticsearch = Elasticsearch { index: "drills".into() };
        let request = elasticsearch.request(&finished("fail"));
        let body: serde_json::Value = serde_json::from_str(&request.body).unwrap();
        assert_eq!(request.path, "/drills/_doc");
        assert_eq!(body["@timestamp"], json!("2025-12-23T16:00:05.000Z"));
        assert_eq!(body["event"]["outcome"], json!("failure"));
        assert_eq!(body["event"]["duration"], json!(12_500_000_000_u64));
        assert_eq!(body["labels"]["tier"], json!("nightly"));
        let known = Notice { known_failure: Some("SHOP-142".into()), ..finished("fail") };
        assert!(elasticsearch.request(&known).body.contains("\"outcome\":\"unknown\""));
        let request = elasticsearch.request(&healed());
        assert!(request.body.contains("\"action\":\"drill-healed\""), "{}", request.body);
    }
}
