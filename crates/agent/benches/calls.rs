//! Compares the proxy for dependencies with Toxiproxy and with no proxy, in front of a server that answers at once.
//! `cargo bench --package firedrill-agent --bench calls` prints the medians. It needs Go, to build Toxiproxy.
//!
//! The proxy parses and records each request, as with the check `calls`. Toxiproxy only copies bytes.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use firedrill_agent::calls::{Interceptor, Route, Rules};
use futures::future::try_join_all;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

const TOXIPROXY: &str = "github.com/Shopify/toxiproxy/v2/cmd/server@v2.13.0";
const REQUEST: &[u8] = b"POST /v1/send HTTP/1.1\r\nHost: push\r\nContent-Length: \
    27\r\n\r\n{\"text\": \"fd12345678v3-4z\"}";
const ANSWER: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(1);

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Serves a new port, on a thread of its own.
fn listen<F>(serve: impl Fn(TcpStream, SocketAddr) -> F + Send + 'static) -> Result<SocketAddr>
where
    F: Future<Output: Send> + Send + 'static,
{
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    listener.set_nonblocking(true)?;
    std::thread::spawn(move || {
        runtime.block_on(async {
            let Ok(listener) = TcpListener::from_std(listener) else { return };
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, address));
            }
        });
    });
    Ok(address)
}

async fn start_toxiproxy(server: SocketAddr) -> Result<(Child, SocketAddr)> {
    let folder = env!("CARGO_TARGET_TMPDIR");
    Command::new("go").args(["install", TOXIPROXY]).env("GOBIN", folder).status().await?;
    let address = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    let config = format!("{folder}/toxiproxy.json");
    std::fs::write(
        &config,
        json!([{"name": "push", "listen": address, "upstream": server}]).to_string(),
    )?;
    let mut command = Command::new(format!("{folder}/server"));
    command
        .args(["-host", "127.0.0.1", "-port", "0", "-config", &config])
        .env("LOG_LEVEL", "fatal");
    let child = command.stdout(Stdio::null()).kill_on_drop(true).spawn()?;
    tokio::time::sleep(ROUND).await;
    Ok((child, address))
}

/// The requests per second of this many connections.
async fn measure(address: SocketAddr, connections: usize) -> Result<f64> {
    let client = |_| async {
        let mut stream = TcpStream::connect(address).await?;
        let start = Instant::now();
        let mut count = 0.0;
        while start.elapsed() < ROUND {
            stream.write_all(REQUEST).await?;
            stream.read_exact(&mut [0; ANSWER.len()]).await?;
            count += 1.0;
        }
        std::io::Result::Ok(count / start.elapsed().as_secs_f64())
    };
    Ok(try_join_all((0..connections).map(client)).await?.into_iter().sum())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let server = listen(async |mut stream, _| {
        while stream.read_exact(&mut [0; REQUEST.len()]).await.is_ok()
            && stream.write_all(ANSWER).await.is_ok()
        {}
    })?;
    let proxy = Arc::new(Interceptor::default());
    let shared = proxy.clone();
    let own = listen(move |caller, address| {
        let proxy = shared.clone();
        async move { proxy.serve(caller, address, Box::pin(TcpStream::connect(server))).await }
    })?;
    let to = json!({"name": "push", "server": {"host": "push"}});
    let calls = json!({"watches": [{"to": to, "mark": "fd12345678v"}]});
    let routes = vec![Route {
        is_received: false,
        name: "push".into(),
        host: None,
        addresses: [own].into(),
    }];
    proxy.set(Rules::new(serde_json::from_value(calls)?, routes));
    let (_toxiproxy, other) = start_toxiproxy(server).await?;
    let mut all = [("no proxy", server), ("firedrill", own), ("Toxiproxy", other)]
        .map(|one| (one, [vec![], vec![]]));
    for _ in 0..ROUNDS {
        for ((_, address), rates) in &mut all {
            for (connections, rates) in [1, 32].into_iter().zip(rates) {
                rates.push(measure(*address, connections).await?);
                proxy.take(false);
            }
        }
    }
    for ((name, _), rates) in all {
        let [one, many] =
            rates.map(|mut rates| *rates.select_nth_unstable_by(ROUNDS / 2, f64::total_cmp).1);
        println!(
            "{name}: {:.0} µs for a request, {many:.0} requests/s over 32 connections",
            1e6 / one
        );
    }
    Ok(())
}
