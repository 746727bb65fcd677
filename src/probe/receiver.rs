//! Receives notifications as Alertmanager's `webhook_configs` sends them (version 4).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::sleep;

use super::alerts::Selector;
use crate::runtime;

/// The pause after a connection could not be accepted, for example because the process is out of file descriptors.
const PAUSE: Duration = Duration::from_millis(10);

/// The maximum size of a notification.
const BODY_MAX: usize = 16 << 20;

/// An alert in a notification.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Notified {
    /// `firing` or `resolved`.
    pub status: String,
    /// The labels of the alert.
    pub labels: BTreeMap<String, String>,
}

impl Notified {
    /// Whether the notification says that this alert is firing. `None`: it is about another one.
    pub fn is_firing(&self, selector: &Selector) -> Option<bool> {
        selector.matches(&self.labels).then_some(self.status == "firing")
    }
}

#[derive(Debug, Deserialize)]
struct Notification {
    alerts: Vec<Notified>,
}

/// Listens on HOST:PORT until the receiving end of the channel is closed.
pub async fn listen(address: &str, sender: UnboundedSender<Notified>) -> Result<(), String> {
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
    sender: &UnboundedSender<Notified>,
) -> Result<Response<String>, Infallible> {
    let body = Limited::new(request.into_body(), BODY_MAX).collect().await;
    let read = body.ok().map(|body| serde_json::from_slice::<Notification>(&body.to_bytes()));
    let mut response = Response::new(String::new());
    match read {
        Some(Ok(notification)) => {
            for alert in notification.alerts {
                let _ = sender.send(alert); // fails only if the drill has ended
            }
        }
        _ => {
            *response.status_mut() = StatusCode::BAD_REQUEST;
            *response.body_mut() = "expected a notification of Alertmanager, version 4\n".into();
        }
    }
    Ok(response)
}
