//! Webhooks: one with a JSON object for each notification, and that of Slack.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Kind, Notice, Request};

/// A webhook that gets each notification as a JSON object.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Webhook {
    /// The kinds of notifications to send.
    pub on: Vec<Kind>,
}

impl Webhook {
    pub(super) fn request(&self, notice: &Notice) -> Option<Request> {
        if !notice.is_selected(&self.on) {
            return None;
        }
        let body = serde_json::to_string(notice).ok()?;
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
        if !notice.is_selected(&self.on) {
            return None;
        }
        // Slack reads these three characters as markup.
        let text = notice.text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let body = json!({ "text": format!("firedrill {}: {text}", notice.about.scenario) });
        Some(Request::json(String::new(), body.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{finished, healed};
    use super::*;

    #[test]
    fn webhook_gets_only_selected_events() {
        let webhook = Webhook { on: vec![Kind::Healed] };
        let body = webhook.request(&healed()).unwrap().body;
        let body: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert_eq!((&body["event"], &body["scenario"]), (&json!("healed"), &json!("s")));
        assert_eq!(body["fault"]["what"], json!("kill <n1> & \"n2\""));
        assert_eq!(webhook.request(&finished("pass")), None);
        let on_failure = Webhook { on: vec![Kind::Failed] };
        assert_eq!(on_failure.request(&finished("pass")), None);
        assert!(on_failure.request(&finished("inconclusive")).is_some());
        assert_eq!(on_failure.request(&finished("skipped")), None);
        let known = Notice { known_failure: Some("SHOP-142".into()), ..finished("fail") };
        assert_eq!(on_failure.request(&known), None);
        let unrestored = Notice { left_behind: vec!["docker start db".into()], ..finished("pass") };
        assert!(on_failure.request(&unrestored).unwrap().body.contains("docker start db"));
    }

    #[test]
    fn slack_shows_text_as_text() {
        let body = Slack { on: vec![Kind::Healed] }.request(&healed()).unwrap().body;
        assert!(body.contains("kill &lt;n1&gt; &amp; \\\"n2\\\""), "{body}");
    }
}
