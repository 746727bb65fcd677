//! A client for the API of a running drill, and the steps that every target must pass through it.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Home, RunningProcess, WAIT_TIMEOUT, eventually};

/// One of the links that a drill prints.
#[derive(Debug, Clone)]
pub struct Api {
    pub host: String,
    pub token: String,
}

impl Api {
    /// Waits for the link with this name, `watch` or `control`.
    pub fn of(process: &mut RunningProcess, name: &str) -> Api {
        let text = process.wait_for("control  http://").stderr();
        let line = text.lines().find(|line| line.starts_with(name)).unwrap();
        let (host, token) = line.split_once("http://").unwrap().1.split_once("/#").unwrap();
        Api { host: host.into(), token: token.trim().into() }
    }

    /// Waits until the command of `serve` has run `env >env` in this home.
    pub fn of_command(home: &Home) -> Api {
        let value = |name: &str| {
            let text = std::fs::read_to_string(home.path("env")).ok()?;
            text.lines().find_map(|line| line.strip_prefix(name)).map(String::from)
        };
        let read = || value("FIREDRILL_URL=http://").zip(value("FIREDRILL_TOKEN="));
        eventually("the command runs", || read().map(drop).ok_or_else(String::new));
        let (host, token) = read().unwrap();
        std::fs::remove_file(home.path("env")).unwrap();
        Api { host, token }
    }

    pub fn link(&self) -> String {
        format!("http://{}/#{}", self.host, self.token)
    }

    /// Sends a request with these lines of headers. Returns the status and the body.
    pub fn send(&self, request: &str, headers: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.host).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let length = body.len();
        write!(stream, "{request} HTTP/1.0\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{body}")
            .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        (answer[9..12].parse().unwrap(), answer.split_once("\r\n\r\n").unwrap().1.into())
    }

    /// The headers of a regular request.
    pub fn headers(&self) -> String {
        format!("Host: {}\r\nAuthorization: Bearer {}", self.host, self.token)
    }

    /// Sends a request such as `GET /nodes`, and asserts its status.
    pub fn call(&self, request: &str, body: &str, expected: u16) -> Value {
        let (status, answer) = self.send(request, &self.headers(), body);
        assert_eq!(status, expected, "{request} {body}: {answer}");
        serde_json::from_str(&answer).unwrap_or_default()
    }

    /// Takes an action, on the fault with this number if it needs one.
    pub fn act(&self, action: &str, fault: u32) {
        self.call(
            "POST /actions",
            &json!({"action": action, "fault": fault, "by": "ops"}).to_string(),
            204,
        );
    }

    pub fn wait_for(&self, fault: usize, state: &str) {
        eventually(&format!("fault {fault} is {state}"), || {
            let faults = self.call("GET /faults", "", 200);
            (faults[fault - 1]["state"] == state).then_some(()).ok_or(faults.to_string())
        });
    }
}

/// The faults and further fields of a scenario for [`assert_steering`].
pub fn steered_faults(node: &str, other: &str) -> String {
    format!(
        "  - {{at: 10m, for: 1s, inject: {{partition: {{isolate: {node}}}}}}}\n  - {{at: 11m, for: 1s, inject: {{kill: \
         {{nodes: {other}}}}}}}\non_demand:\n  - {{name: cut, inject: {{partition: {{isolate: {node}}}}}}}\n  - {{name: \
         freeze, inject: {{pause: {{nodes: {other}}}}}}}\nblast_radius: {{nodes: 1}}\n"
    )
}

/// Holds, injects, heals and skips. `is_cut` tells without firedrill's help whether the first node is cut off. Leaves
/// the plan held, and that node cut off.
pub fn assert_steering(process: &mut RunningProcess, is_cut: impl Fn() -> bool) -> Api {
    let api = Api::of(process, "control");
    api.act("hold", 1);
    assert!(!is_cut());
    api.act("inject-now", 1);
    api.wait_for(1, "active");
    std::thread::sleep(Duration::from_secs(2));
    assert!(is_cut(), "the hold keeps the fault beyond its second");
    assert!(api.call("PUT /faults/freeze", "", 422)["error"].as_str().unwrap().contains("blast"));
    api.call("POST /actions", r#"{"action": "inject-now", "fault": 2}"#, 422);
    api.act("continue", 1);
    api.wait_for(1, "healed");
    assert!(!is_cut());
    api.act("skip", 2);
    api.wait_for(2, "skipped");
    api.act("hold", 1);
    assert_eq!(api.call("PUT /faults/cut", "", 200)["state"], "active");
    assert!(is_cut());
    api
}
