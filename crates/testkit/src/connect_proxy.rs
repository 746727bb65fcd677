//! An HTTP proxy that connects each client to the same server, whatever address the client requests.

use std::io::{BufRead, BufReader, Write, copy};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};

/// Starts a proxy for a port on loopback. Returns its address, and the first line of each request.
pub fn start(port: u16) -> (SocketAddr, Receiver<String>) {
    start_for(&format!("127.0.0.1:{port}"))
}

/// Like [`start`], for a server at `HOST:PORT`.
pub fn start_for(server: &str) -> (SocketAddr, Receiver<String>) {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = proxy.local_addr().unwrap();
    let server = server.to_string();
    let (requests, received) = channel();
    std::thread::spawn(move || {
        for client in proxy.incoming().map(Result::unwrap) {
            let server = server.clone();
            let requests = requests.clone();
            std::thread::spawn(move || connect(client, &server, &requests));
        }
    });
    (address, received)
}

fn connect(mut client: TcpStream, server: &str, requests: &Sender<String>) {
    // The client sends nothing more before the answer, so the reader's buffer is empty after the head.
    let mut lines = BufReader::new(client.try_clone().unwrap()).lines().map(Result::unwrap);
    // A test that has ended no longer receives requests.
    let _ = requests.send(lines.next().unwrap());
    lines.find(String::is_empty).unwrap();
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
    let server = TcpStream::connect(server).unwrap();
    std::thread::scope(|scope| {
        for (mut from, mut to) in [(&client, &server), (&server, &client)] {
            scope.spawn(move || {
                let _ = copy(&mut from, &mut to);
                let _ = to.shutdown(Shutdown::Write);
            });
        }
    });
}
