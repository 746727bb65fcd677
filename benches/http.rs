//! Compares the processor time that firedrill, k6 and bare hyper take for a request to nginx, at 3,000 requests/s over
//! kept connections. `cargo bench --bench http` prints all three. Bare hyper only sends: it is the floor for firedrill.
//!
//! The time is that of the whole command with its children: for firedrill, also the record, the checks and the report.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::time::Instant;

const SECONDS: u32 = 15;
const ROUNDS: usize = 3;
/// The number of connections of bare hyper, and of k6's users.
const CONNECTIONS: u32 = 100;
/// The unit of the times in `/proc`, in microseconds.
const TICK: f64 = 10_000.0;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// Requests per second. `FIREDRILL_BENCH_RATE` lowers it for a slow build or machine.
fn rate() -> u32 {
    std::env::var("FIREDRILL_BENCH_RATE").ok().and_then(|rate| rate.parse().ok()).unwrap_or(3000)
}

struct Nginx(Child);

impl Nginx {
    fn start(folder: &Path, port: u16) -> Result<Nginx> {
        let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let paths = paths.map(|name| format!("{name}_temp_path .;")).concat();
        // Without workers, `user` has no effect. But the default one may not exist.
        let config = format!(
            "daemon off; master_process off; user root; pid nginx.pid;
             events {{ worker_connections 8192; }}
             http {{ access_log off; keepalive_requests 1000000; {paths}
             server {{ listen 127.0.0.1:{port} backlog=4096; return 200 ok; }} }}"
        );
        fs::write(folder.join("nginx.conf"), config)?;
        let mut command = Command::new("nginx");
        command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder);
        let nginx = Nginx(command.spawn()?);
        for _ in 0..100 {
            if TcpStream::connect(("127.0.0.1", port)).is_ok() {
                return Ok(nginx);
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Err("nginx did not start".into())
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// The processor time of all children that have ended, in microseconds.
fn children_time() -> Result<f64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    Ok(fields.skip(13).take(2).map(|ticks| ticks.parse::<f64>().unwrap_or(0.0) * TICK).sum())
}

/// Runs a command that writes `result.json` with its number of requests at `pointer`. Returns the time for one.
/// `None`: it did not keep the rate.
fn measure(folder: &Path, program: &Path, arguments: &str, pointer: &str) -> Result<Option<f64>> {
    let before = children_time()?;
    let mut command = Command::new(program);
    let output = command.args(arguments.split(' ')).current_dir(folder).output()?;
    let time = children_time()? - before;
    let failed = || format!("{}: {}", program.display(), String::from_utf8_lossy(&output.stderr));
    let result = fs::read(folder.join("result.json")).map_err(|_| failed())?;
    fs::remove_file(folder.join("result.json"))?;
    let result: Value = serde_json::from_slice(&result)?;
    let requests = result.pointer(pointer).and_then(Value::as_f64).ok_or_else(failed)?;
    Ok((requests >= 0.95 * f64::from(rate() * SECONDS)).then(|| time / requests))
}

/// Sends the requests of one connection of bare hyper. The connections take turns.
async fn send_turns(port: u16, first: Instant) -> Result<u32> {
    let stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let mut turns =
        tokio::time::interval_at(first, Duration::from_secs(CONNECTIONS.into()) / rate());
    let count = rate() * SECONDS / CONNECTIONS;
    for _ in 0..count {
        turns.tick().await;
        let request = hyper::Request::get("/").header("host", "nginx");
        sender.ready().await?;
        let response = sender.send_request(request.body(Empty::<&[u8]>::new())?).await?;
        response.into_body().collect().await?;
    }
    Ok(count)
}

/// The load of bare hyper, on the same kind of runtime as firedrill's.
#[tokio::main]
async fn send_with_hyper(port: u16) -> Result<()> {
    let mut connections = tokio::task::JoinSet::new();
    let started_at = Instant::now();
    for number in 0..CONNECTIONS {
        let first = started_at + Duration::from_secs(number.into()) / rate();
        connections.spawn(send_turns(port, first));
    }
    let requests: Result<u32> = connections.join_all().await.into_iter().sum();
    Ok(fs::write("result.json", json!({"requests": requests?}).to_string())?)
}

fn is_installed(program: &str) -> bool {
    Command::new(program).arg("-h").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok()
}

fn main() -> Result<()> {
    if let [_, command, port] = &std::env::args().collect::<Vec<_>>()[..]
        && command == "hyper"
    {
        return send_with_hyper(port.parse()?);
    }
    if let Some(program) = ["nginx", "k6", "python3"].iter().find(|name| !is_installed(name)) {
        println!("skipped: the comparison with k6 needs {program} (conda-forge has it)");
        return Ok(());
    }
    let rate = rate();
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
    let _nginx = Nginx::start(folder, port)?;
    // The node stays idle. nginx is not a node, because its time would count as that of firedrill.
    let scenario = format!(
        "name: nginx\nduration: {SECONDS}s\nchecks: [{{availability: {{at_least: 99%}}}}]\n\
         target: {{local: {{nodes: {{idle: dc1}}, \
         command: [python3, -m, http.server, -b, '{{listen.client.host}}', \
         '{{listen.client.port}}']}}}}\n\
         workload: {{model: requests, rate: {rate}/s, \
         client: {{http: {{url: 'http://127.0.0.1:{port}/', connections: keep}}}}}}\n"
    );
    fs::write(folder.join("s.yaml"), scenario)?;
    let script = format!(
        "import http from 'k6/http';
         export const options = {{scenarios: {{load: {{executor: 'constant-arrival-rate',
             rate: {rate}, duration: '{SECONDS}s', preAllocatedVUs: {CONNECTIONS}}}}}}};
         export default () => {{ http.get('http://127.0.0.1:{port}/'); }};
         export const handleSummary = data => ({{'result.json': JSON.stringify(data)}});"
    );
    fs::write(folder.join("s.js"), script)?;
    for _ in 0..ROUNDS {
        let own = "run s.yaml --json result.json";
        let own = measure(folder, firedrill_testkit::binary(), own, "/runs/0/operations/ok")?;
        let k6 = "run --quiet --no-usage-report --address= s.js";
        let k6 = measure(folder, Path::new("k6"), k6, "/metrics/http_reqs/values/count")?;
        let hyper = format!("hyper {port}");
        let hyper = measure(folder, &std::env::current_exe()?, &hyper, "/requests")?;
        let (Some(own), Some(k6), Some(hyper)) = (own, k6, hyper) else {
            println!("no figure: the machine is too busy for {rate} requests/s");
            continue;
        };
        println!("processor time for a request at {rate}/s:");
        for (name, time) in [("firedrill", own), ("k6", k6), ("bare hyper", hyper)] {
            println!("  {name:10} {time:4.0} us  {:.2} of k6", time / k6);
        }
    }
    Ok(())
}
