//! Annotations of Grafana: one region for each fault, from its injection to its heal.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Kind, Notice, Request};

/// A Grafana server.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Grafana {
    /// The UID of the dashboard that shows the annotations. `None`: all dashboards of the organisation.
    pub dashboard: Option<String>,
}

impl Grafana {
    pub(super) fn request(&self, notice: &Notice) -> Option<Request> {
        if notice.event != Kind::Healed && !notice.test {
            return None;
        }
        let fault = notice.fault.as_ref()?;
        let mut tags = vec!["firedrill", &notice.about.scenario, &notice.about.target];
        tags.retain(|tag| !tag.is_empty());
        let mut body = json!({
            "time": fault.injected_ms,
            "timeEnd": fault.healed_ms.unwrap_or(notice.time_ms),
            "tags": tags,
            "text": escaped(&format!("{}: {}", notice.about.run, fault.what)),
        });
        if let Some(dashboard) = &self.dashboard {
            body["dashboardUID"] = json!(dashboard);
        }
        Some(Request::json("/api/annotations".into(), body.to_string()))
    }
}

/// Grafana shows the text of an annotation as HTML.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::super::tests::{finished, healed};
    use super::*;

    #[test]
    fn fault_is_a_region_on_the_dashboard() {
        let grafana = Grafana { dashboard: Some("abc".into()) };
        let request = grafana.request(&healed()).unwrap();
        let body: serde_json::Value = serde_json::from_str(&request.body).unwrap();
        assert_eq!(request.path, "/api/annotations");
        assert_eq!(body["time"], json!(1_766_505_600_000_i64));
        assert_eq!(body["timeEnd"], json!(1_766_505_605_000_i64));
        assert_eq!(body["dashboardUID"], json!("abc"));
        assert_eq!(body["text"], json!("r-1: kill &lt;n1&gt; &amp; \"n2\""));
        assert_eq!(grafana.request(&finished("pass")), None);
    }
}
