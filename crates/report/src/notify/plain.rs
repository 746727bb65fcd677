//! Receivers with simple formats: a webhook with JSON, Slack, and Prometheus' Pushgateway.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Kind, Method, Notice, Request};

/// A webhook that gets each notification as a JSON object.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Webhook {
    /// The kinds of notifications to send.
    pub on: Vec<Kind>,
}

impl Webhook {
    pub(super) fn request(&self, notice: &Notice) -> Option<Request> {
        let body = serde_json::to_string(notice).ok().filter(|_| notice.is_wanted(&self.on))?;
        Some(Request::json(String::new(), body))
    }
}

/// An incoming webhook of Slack, or of a service with the same format, such as Mattermost.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Slack {
    /// The kinds of notifications to send.
    pub on: Vec<Kind>,
}

impl Slack {
    pub(super) fn request(&self, notice: &Notice) -> Option<Request> {
        if !notice.is_wanted(&self.on) {
            return None;
        }
        // Slack reads these three characters as markup.
        let text = notice.text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let body = json!({ "text": format!("firedrill {}: {text}", notice.about.scenario) });
        Some(Request::json(String::new(), body.to_string()))
    }
}

/// The requests for a Pushgateway. PUT replaces all metrics of a group, so the time of the last pass has its own.
pub(super) fn push(notice: &Notice) -> Vec<Request> {
    let scenario = utf8_percent_encode(&notice.about.scenario, NON_ALPHANUMERIC);
    let group = format!("/metrics/job/firedrill/scenario/{scenario}");
    let of_passes = format!("{group}/target/{}", notice.about.target);
    let groups = [(group, &notice.metrics), (of_passes, &notice.last_pass)];
    let put = |(path, body): (String, &String)| {
        let content_type = "text/plain; version=0.0.4";
        Request { method: Method::Put, path, content_type, body: body.clone() }
    };
    groups.into_iter().filter(|(_, body)| !body.is_empty()).map(put).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::{finished, healed};
    use super::*;

    #[test]
    fn receivers_get_only_what_they_want() {
        let webhook = Webhook { on: vec![Kind::Healed] };
        let body = webhook.request(&healed()).unwrap().body;
        let body: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert_eq!((&body["event"], &body["scenario"]), (&json!("healed"), &json!("s")));
        assert_eq!(body["fault"]["what"], json!("kill <n1> & \"n2\""));
        assert_eq!(webhook.request(&finished("pass")), None);
        let bad_news = Webhook { on: vec![Kind::Failed] };
        assert_eq!(bad_news.request(&finished("pass")), None);
        assert!(bad_news.request(&finished("inconclusive")).is_some());
        assert_eq!(bad_news.request(&finished("skipped")), None);
        let unrestored = Notice { left_behind: vec!["docker start db".into()], ..finished("pass") };
        assert!(bad_news.request(&unrestored).unwrap().body.contains("docker start db"));
        assert_eq!(push(&healed()), []);
        assert_eq!(push(&finished("fail"))[0].path, "/metrics/job/firedrill/scenario/s");
    }

    #[test]
    fn slack_shows_text_as_text() {
        let body = Slack { on: vec![Kind::Healed] }.request(&healed()).unwrap().body;
        assert!(body.contains("kill &lt;n1&gt; &amp; \\\"n2\\\""), "{body}");
    }
}
