//! Receives notifications as Alertmanager's `webhook_configs` sends them (version 4).

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use axum::serve::Listener;
use jiff::Timestamp;
use serde::Deserialize;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::sleep;

use super::instances::{Instances, Selector};
use super::responses::Labels;
use super::{Error, Reading};
use firedrill_core::runtime;

/// The pause after a connection could not be accepted, for example because the process is out of file descriptors.
const PAUSE: Duration = Duration::from_millis(10);

/// The maximum size of a notification.
const BODY_MAX: usize = 16 << 20;

/// A notification about a group of alerts.
#[derive(Debug, Deserialize)]
pub struct Notification {
    alerts: Vec<NotifiedAlert>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct NotifiedAlert {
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
        for NotifiedAlert { status, labels, starts_at } in selected {
            instances.update(labels, status == "firing", starts_at.as_deref(), Timestamp::now());
        }
        instances.forget_resolved();
        Some(instances.reading())
    }
}

/// Listens on HOST:PORT until the receiving end of the channel is closed.
pub async fn listen(address: &str, sender: UnboundedSender<Notification>) -> Result<(), Error> {
    let listener = TcpListener::bind(address).await;
    let listener = listener.map_err(|error| Error::Listen { address: address.into(), error })?;
    runtime::spawn(serve(listener, sender));
    Ok(())
}

/// Accepts notifications with any method and at any path.
async fn serve(listener: TcpListener, sender: UnboundedSender<Notification>) {
    let router = Router::new().fallback(receive).with_state(sender.clone());
    let server = axum::serve(RetryingListener(listener), router);
    // The server never fails.
    let _ = server.with_graceful_shutdown(async move { sender.closed().await }).await;
}

/// Alertmanager repeats a notification until it gets a status of 2xx.
async fn receive(State(sender): State<UnboundedSender<Notification>>, body: Body) -> Response {
    // Not the extractor `Json`, which requires a content type and has other statuses.
    let body = to_bytes(body, BODY_MAX).await.ok();
    let mut response = Response::default();
    match body.and_then(|body| serde_json::from_slice(&body).ok()) {
        // This fails only if the drill has ended.
        Some(notification) => drop(sender.send(notification)),
        None => {
            *response.status_mut() = StatusCode::BAD_REQUEST;
            *response.body_mut() = "expected a notification of Alertmanager, version 4\n".into();
        }
    }
    response
}

/// Accepts again [`PAUSE`] after an error. axum's listener waits for a second, which would count as the alert's delay.
struct RetryingListener(TcpListener);

impl Listener for RetryingListener {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            match self.0.accept().await {
                Ok(connection) => return connection,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::SampleValue;

    #[tokio::test]
    async fn notifications_up_to_the_limit_are_received_until_the_channel_closes() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/any/path", listener.local_addr().unwrap());
        let (sender, mut notifications) = tokio::sync::mpsc::unbounded_channel();
        let server = tokio::spawn(serve(listener, sender));
        let tls = firedrill_http::tls::plain().unwrap();
        let client = reqwest::Client::builder().no_proxy().tls_backend_preconfigured(tls);
        let client = client.build().unwrap();
        let padded = |length: usize| format!("{}{{\"alerts\":[]}}", " ".repeat(length - 13));
        for (body, status) in
            [(padded(BODY_MAX), 200), ("{}".into(), 400), (padded(BODY_MAX + 1), 400)]
        {
            let response = client.post(&url).body(body).send().await.unwrap();
            assert_eq!(response.status(), status);
            assert_eq!(notifications.try_recv().is_ok(), status == 200);
        }
        drop(notifications);
        server.await.unwrap();
    }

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
