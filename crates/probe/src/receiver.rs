//! Receives notifications as Alertmanager's `webhook_configs` sends them (version 4).

use std::convert::Infallible;
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::sleep;

use super::Reading;
use super::instances::{Instances, Selector};
use super::server::Labels;
use firedrill_core::runtime;

/// The pause after a connection could not be accepted, for example because the process is out of file descriptors.
const PAUSE: Duration = Duration::from_millis(10);

/// The maximum size of a notification.
const BODY_MAX: usize = 16 << 20;

/// A notification about a group of alerts.
#[derive(Debug, Deserialize)]
pub struct Notification {
    alerts: Vec<Notified>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Notified {
    /// `firing` or `resolved`.
    status: String,
    labels: Labels,
    starts_at: Option<String>,
}

impl Notification {
    /// Updates the instances of an alert, and returns its state. `None`: the notification is about other alerts.
    pub fn apply(&self, selector: &Selector, instances: &mut Instances) -> Option<Reading> {
        let mut selected = self.alerts.iter().filter(|a| selector.matches(&a.labels)).peekable();
        selected.peek()?;
        for Notified { status, labels, starts_at } in selected {
            instances.update(labels, status == "firing", starts_at.as_deref(), Timestamp::now());
        }
        instances.forget_resolved();
        Some(instances.reading())
    }
}

/// Listens on HOST:PORT until the receiving end of the channel is closed.
pub async fn listen(address: &str, sender: UnboundedSender<Notification>) -> Result<(), String> {
    let listener = TcpListener::bind(address).await;
    let listener = listener.map_err(|e| format!("cannot listen on {address}: {e}"))?;
    runtime::spawn(async move {
        loop {
            let accepted = tokio::select! {
                () = sender.closed() => return,
                accepted = listener.accept() => accepted,
            };
            let Ok((stream, _)) = accepted else {
                sleep(PAUSE).await;
                continue;
            };
            let sender = sender.clone();
            runtime::spawn(async move {
                let service = service_fn(|request| answer(request, &sender));
                let served = hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service);
                let _ = served.await; // the sender may disconnect at any time
            });
        }
    });
    Ok(())
}

/// Alertmanager repeats a notification until it gets a status of 2xx.
async fn answer(
    request: Request<Incoming>,
    sender: &UnboundedSender<Notification>,
) -> Result<Response<String>, Infallible> {
    let body = Limited::new(request.into_body(), BODY_MAX).collect().await;
    let read = body.ok().map(|body| serde_json::from_slice::<Notification>(&body.to_bytes()));
    let mut response = Response::new(String::new());
    match read {
        // This fails only if the drill has ended.
        Some(Ok(notification)) => drop(sender.send(notification)),
        _ => {
            *response.status_mut() = StatusCode::BAD_REQUEST;
            *response.body_mut() = "expected a notification of Alertmanager, version 4\n".into();
        }
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_check::history::SampleValue;

    #[test]
    fn alert_is_resolved_with_its_last_instance() {
        let selector = Selector { name: "Down".into(), labels: Labels::new() };
        let mut instances = Instances::default();
        let mut notify = |name: &str, node: &str, status: &str| {
            let labels = serde_json::json!({"alertname": name, "node": node});
            let text = serde_json::json!({"alerts": [{"status": status, "labels": labels, "startsAt": "2020-01-01T00:00:00Z"}]});
            serde_json::from_value::<Notification>(text).unwrap().apply(&selector, &mut instances)
        };
        assert_eq!(notify("Other", "a", "firing"), None);
        assert!(notify("Down", "a", "firing").unwrap().age.unwrap().as_secs() > 86_400);
        notify("Down", "b", "firing");
        assert_eq!(notify("Down", "a", "resolved").unwrap().values, [SampleValue::Number(1.0)]);
        assert_eq!(notify("Down", "b", "resolved"), Some(SampleValue::Number(0.0).into()));
    }
}
