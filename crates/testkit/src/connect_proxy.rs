//! An HTTP proxy that connects each client to the same local server, whatever address the client requests.

use std::io::{BufRead, BufReader, Write, copy};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};

/// Returns the address of the proxy, and the first line of each request.
pub fn start(server: u16) -> (SocketAddr, Receiver<String>) {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = proxy.local_addr().unwrap();
    let (requests, received) = channel();
    std::thread::spawn(move || {
        for client in proxy.incoming().map(Result::unwrap) {
            let requests = requests.clone();
            std::thread::spawn(move || connect(client, server, &requests));
        }
    });
    (address, received)
}

fn connect(mut client: TcpStream, server: u16, requests: &Sender<String>) {
    let mut lines = BufReader::new(client.try_clone().unwrap()).lines().map(Result::unwrap);
    // A test that has ended no longer receives requests.
    let _ = requests.send(lines.next().unwrap());
    lines.find(String::is_empty).unwrap();
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
    let mut server = TcpStream::connect(("127.0.0.1", server)).unwrap();
    let (mut answers, mut back) = (server.try_clone().unwrap(), client.try_clone().unwrap());
    std::thread::spawn(move || copy(&mut answers, &mut back));
    let _ = copy(&mut client, &mut server);
}
