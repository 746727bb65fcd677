//! An engine for tests, for answers that a real one gives only by chance.

use std::sync::Arc;

use bollard::Docker as Api;
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpListener;

/// A status and a body.
pub type MockResponse = (u16, &'static str);

/// Starts an engine that gives these answers in order. Also returns the answers that are left.
pub async fn mock_engine(responses: &[MockResponse]) -> (Api, Arc<Mutex<Vec<MockResponse>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let remaining = Arc::new(Mutex::new(responses.to_vec()));
    let script = remaining.clone();
    let service = service_fn(move |request: Request<hyper::body::Incoming>| {
        let (status, body) = script.lock().remove(0);
        async move {
            request.into_body().collect().await.unwrap();
            Response::builder().status(status).body(Full::new(Bytes::from(format!("{body}\n"))))
        }
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let server = http1::Builder::new();
            tokio::spawn(server.serve_connection(TokioIo::new(stream), service.clone()));
        }
    });
    (Api::connect_with_http(&address, 120, bollard::API_DEFAULT_VERSION).unwrap(), remaining)
}
