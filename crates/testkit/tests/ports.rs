//! Tests that reserved ports stay reserved.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};

use firedrill_testkit::ports;

#[test]
fn reserved_ports_are_not_assigned_again() {
    let reserved: BTreeSet<_> = ports::several(300).into_iter().collect();
    assert_eq!(reserved.len(), 300);
    for _ in 0..1000 {
        let other = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        assert!(!reserved.contains(&other.port()), "{other}");
    }
}

#[test]
fn reserved_port_is_closed_until_a_server_listens() {
    let address = ports::address();
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    let _server = TcpListener::bind(address).unwrap();
    TcpStream::connect(address).unwrap();
}
