//! An HTTP server for tests: it answers with a function, and keeps the requests.
//!
//! ```no_run
//! use firedrill_testkit::mock::{MockServer, Response};
//!
//! let server = MockServer::start(|request| match request.path.as_str() {
//!     "/old" => Response::redirect(302, "/new"),
//!     _ => Response::ok("hello"),
//! });
//! // Run the code under test with `server.url()`.
//! assert_eq!(server.requests_to("/new").len(), 1);
//! ```
//!
//! Tests of broken HTTP, such as a truncated response, need a plain TCP server instead.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::ConnectInfo;
use parking_lot::Mutex;

/// A server on loopback. It has its own thread, so it serves synchronous and asynchronous tests alike, and it runs
/// until the process ends.
#[derive(Debug, Clone)]
pub struct MockServer {
    address: SocketAddr,
    requests: Arc<Mutex<Vec<Request>>>,
}

/// A request that a [`MockServer`] received.
#[derive(Debug, Clone)]
pub struct Request {
    pub method: String,
    /// The path with the query. A request to a proxy has the whole URL.
    pub path: String,
    /// By their names in lower case.
    pub headers: BTreeMap<String, String>,
    /// Invalid UTF-8 is replaced.
    pub body: String,
    /// The client's address, which identifies the connection.
    pub peer: SocketAddr,
    /// The number of earlier requests with the same path.
    pub repetition: usize,
    pub received_at: Instant,
}

/// The answer of a [`MockServer`].
#[derive(Debug, Clone)]
pub struct Response {
    status: u16,
    headers: Vec<(&'static str, String)>,
    /// `None` if the body never ends.
    body: Option<String>,
}

impl MockServer {
    /// Starts a server. `respond` may block, for example to delay its answer.
    pub fn start(respond: impl Fn(&Request) -> Response + Send + Sync + 'static) -> MockServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let server =
            MockServer { address: listener.local_addr().unwrap(), requests: Arc::default() };
        let recorder = server.clone();
        let respond = Arc::new(respond);
        let handler = move |ConnectInfo(peer), request| async move {
            let request = recorder.record(peer, request).await;
            tokio::task::spawn_blocking(move || respond(&request)).await.unwrap().into_http()
        };
        let service = Router::new().fallback(handler);
        let service = service.into_make_service_with_connect_info::<SocketAddr>();
        let serve =
            async { axum::serve(tokio::net::TcpListener::from_std(listener)?, service).await };
        std::thread::spawn(|| {
            tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(serve)
        });
        server
    }

    /// Starts a server that gives every request the same answer.
    pub fn always(response: Response) -> MockServer {
        MockServer::start(move |_| response.clone())
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The URL without a path, such as `http://127.0.0.1:8080`.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// All requests so far. A request is listed before the client has its answer.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().clone()
    }

    /// The requests whose path begins with `prefix`.
    pub fn requests_to(&self, prefix: &str) -> Vec<Request> {
        self.requests().into_iter().filter(|request| request.path.starts_with(prefix)).collect()
    }

    async fn record(&self, peer: SocketAddr, request: axum::extract::Request) -> Request {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (head, body) = request.into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
        let headers = head.headers.iter();
        let path = head.uri.to_string();
        let mut requests = self.requests.lock();
        let request = Request {
            method: head.method.to_string(),
            headers: headers.map(|(k, v)| (k.to_string(), text(v.as_bytes()))).collect(),
            body: text(&body),
            peer,
            repetition: requests.iter().filter(|earlier| earlier.path == path).count(),
            received_at: Instant::now(),
            path,
        };
        requests.push(request.clone());
        request
    }
}

impl Request {
    /// The method and the path, such as `GET /a?b=c`.
    pub fn line(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// The value of a header. `name` is in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// The body, which must be JSON and be declared as such.
    pub fn json(&self) -> serde_json::Value {
        assert_eq!(self.header("content-type"), Some("application/json"));
        serde_json::from_str(&self.body).unwrap()
    }
}

impl Response {
    /// A response with this status and an empty body.
    pub fn status(status: u16) -> Response {
        Response { status, headers: vec![], body: Some(String::new()) }
    }

    /// Status 200 with this body.
    pub fn ok(body: impl Into<String>) -> Response {
        Response::status(200).body(body)
    }

    /// Status 200 with this JSON text.
    pub fn json(body: impl ToString) -> Response {
        Response::ok(body.to_string()).header("content-type", "application/json")
    }

    pub fn redirect(status: u16, location: impl Into<String>) -> Response {
        Response::status(status).header("location", location)
    }

    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Response {
        self.headers.push((name, value.into()));
        self
    }

    pub fn body(self, body: impl Into<String>) -> Response {
        Response { body: Some(body.into()), ..self }
    }

    /// Sends the letter `x` until the client closes the connection.
    pub fn endless_body(self) -> Response {
        Response { body: None, ..self }
    }

    fn into_http(self) -> axum::response::Response {
        let mut response = axum::response::Response::builder().status(self.status);
        for (name, value) in self.headers {
            response = response.header(name, value);
        }
        let chunk = Ok::<_, Infallible>(Bytes::from_static(&[b'x'; 1 << 16]));
        let endless = || Body::from_stream(futures::stream::repeat(chunk));
        response.body(self.body.map_or_else(endless, Body::from)).unwrap()
    }
}
