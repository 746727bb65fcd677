//! Measures the model `messages` at scale: a drill with 10,000 subscribers on WebSockets whose server is killed, and
//! the time and memory to judge millions of deliveries. `cargo bench --bench messages` prints both.
//!
//! With the arguments `serve ADDRESS ADDRESS`, this program is the server.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use firedrill_record::history::deliveries::{Entry, SubscriberEvent, Writer};
use firedrill_record::history::{Call, Message, Operation, Outcome, Record, Reply, Time, file};
use futures::{SinkExt, StreamExt};
use serde_json::Value;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::broadcast;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{self, Utf8Bytes};

const KEYS: u32 = 100;
const EACH: u32 = 100;
const RATE: u32 = 200;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// The first frame names the channel. Each further one is a message.
async fn relay(stream: TcpStream, channels: Arc<Vec<broadcast::Sender<Utf8Bytes>>>) -> Result<()> {
    stream.set_nodelay(true)?;
    let config = Some(WebSocketConfig::default().read_buffer_size(1024));
    let mut socket = tokio_tungstenite::accept_async_with_config(stream, config).await?;
    let key: usize = socket.next().await.ok_or("closed")??.to_text()?.parse()?;
    let mut messages = channels[key].subscribe();
    loop {
        let answer = tokio::select! {
            message = messages.recv() => message?,
            frame = socket.next() => match frame.ok_or("closed")?? {
                tungstenite::Message::Text(text) => channels[key].send(text).map(|_| "ok".into())?,
                _ => continue,
            },
        };
        socket.send(tungstenite::Message::Text(answer)).await?;
    }
}

/// `ready` is the node's port. Subscribers connect to `address` directly, and not through firedrill's proxy.
#[tokio::main(flavor = "current_thread")]
async fn serve(ready: &str, address: &str) -> Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address.parse()?)?;
    let listener = socket.listen(4096)?;
    let _ready = TcpListener::bind(ready).await?;
    let channels = Arc::new((0..KEYS).map(|_| broadcast::Sender::new(1024)).collect::<Vec<_>>());
    loop {
        tokio::spawn(relay(listener.accept().await?.0, Arc::clone(&channels)));
    }
}

/// Runs firedrill. Returns its report's cases, its processor time in seconds, and its highest memory in MB.
fn measure(folder: &Path, arguments: &str) -> Result<(Vec<Value>, f64, f64)> {
    let mut command = Command::new(firedrill_testkit::binary());
    command.args(arguments.split(' ')).args(["--json", "result.json"]).current_dir(folder);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let mut seconds = 0.0;
    let mut memory = 0.0_f64;
    let id = child.id();
    while child.try_wait()?.is_none() {
        let read = |name| fs::read_to_string(format!("/proc/{id}/{name}")).unwrap_or_default();
        let stat = read("stat");
        let status = read("status");
        let ticks = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(2);
        seconds = ticks.filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / 100.0;
        let peak = status.split("VmHWM:").nth(1).and_then(|rest| rest.split_whitespace().next());
        memory = memory.max(peak.and_then(|size| size.parse().ok()).unwrap_or(0.0) / 1e3);
        std::thread::sleep(Duration::from_millis(20));
    }
    let report: Value = serde_json::from_slice(&fs::read(folder.join("result.json"))?)?;
    let cases = report["runs"][0]["cases"].as_array().cloned().unwrap_or_default();
    Ok((cases, seconds, memory))
}

fn drill(folder: &Path) -> Result<()> {
    let address = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    let server = std::env::current_exe()?;
    let scenario = format!(
        "name: subscribers\ntarget: {{local: {{nodes: {{a: dc1}}, \
         command: [{server:?}, serve, '{{listen.client}}', '{address}']}}}}\n\
         faults: [{{at: 10s, for: 1s, inject: {{kill: {{nodes: a}}}}}}]\nrecover: 20s\n\
         checks: [{{delivery: {{guarantee: at-most-once}}}}, \
         {{reconnect: {{within: 20s, from: heal}}}}]\n\
         workload: {{model: messages, rate: {RATE}/s, keys: {KEYS}, subscribers: {EACH}, \
         client: {{websocket: {{url: 'ws://{address}/', send: ['{{key}}'], \
         publish: {{frame: '{{value}}', ack: {{equals: ok}}}}}}}}}}\n"
    );
    fs::write(folder.join("s.yaml"), scenario)?;
    let (cases, seconds, memory) = measure(folder, "run s.yaml")?;
    println!("{} subscribers: {seconds:.1} s of processor time, {memory:.0} MB", KEYS * EACH);
    for case in cases.iter().filter(|case| case["kind"] == "check" || case["status"] != "pass") {
        println!("  {} {}: {}", case["status"], case["name"], case["summary"]);
    }
    Ok(())
}

/// Records a run in which each subscriber receives all messages of its channel, and judges it.
fn judge(folder: &Path, messages: u32) -> Result<()> {
    let run = folder.join(format!("run-{messages}"));
    fs::create_dir(&run)?;
    let mut deliveries = Writer::new(&run);
    let mut operations = vec![];
    let subscribed = |number| (number, Time::ZERO, SubscriberEvent::Subscribed { node: None });
    deliveries.write(&Entry::Subscribers { keys: KEYS, each: EACH })?;
    deliveries.write(&Entry::Events((0..KEYS * EACH).map(subscribed).collect()))?;
    let at = |index: u32, micros: u32| Time(u64::from(index * 5_000 + micros) * 1_000);
    for index in 0..messages {
        let key = index % KEYS;
        let sequence = index / KEYS;
        let call = Call::Append { key, message: Message { sender: key, sequence } };
        let done = Outcome::Ok(Reply::Done);
        operations.push(Operation::new(0, call, at(index, 1), Some(at(index, 900)), done));
        let row = |n| (key * EACH + n, at(index, 1_000 + n), key, key, sequence);
        deliveries.write(&Entry::Deliveries((0..EACH).map(row).collect()))?;
    }
    deliveries
        .write(&Entry::Drained { at: at(messages + 2_000, 0), lines: u64::from(messages) + 2 })?;
    let record = Record::of_operations("messages", operations);
    file::write_lines(&record, &mut fs::File::create(run.join("history.jsonl"))?)?;
    let scenario = "name: a\ntarget: {local: {}}\nchecks: [{delivery: {order: total}}]\n\
                    workload: {client: store, model: messages, rate: 1/s}\n";
    fs::write(run.join("scenario.yaml"), scenario)?;
    let started_at = Instant::now();
    let (cases, _, memory) = measure(folder, &format!("check run-{messages}"))?;
    let seconds = started_at.elapsed().as_secs_f64();
    let check = cases.last().ok_or("no check")?;
    let count = &check["figures"]["deliveries"];
    let status = &check["status"];
    println!("{count} deliveries read and judged ({status}): {seconds:.1} s, {memory:.0} MB");
    Ok(fs::remove_dir_all(run)?)
}

fn main() -> Result<()> {
    if let [_, mode, ready, address] = &std::env::args().collect::<Vec<_>>()[..]
        && mode == "serve"
    {
        return serve(ready, address);
    }
    let folder = tempfile::tempdir()?;
    drill(folder.path())?;
    [10_000, 50_000, 100_000].into_iter().try_for_each(|messages| judge(folder.path(), messages))
}
