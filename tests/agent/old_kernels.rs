//! Tests the agent as on kernels that lack parts of the packet filter. Before Linux 5.16, there is no hook for outgoing
//! frames. Before 5.12, tables do not disappear with their owner, and the agent injects no network fault.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::Command;

use firedrill::agent::calls::{Route, Rules};
use firedrill::agent::network::protocol::{Direction, Order, Shaping};
use firedrill::condition::Link;

use crate::namespaces::*;

/// Makes all agents of these tests work without the hook for outgoing frames.
pub const WITHOUT_EGRESS: &str = "FIREDRILL_TESTS_WITHOUT_EGRESS";

#[test]
fn lost_packets_are_no_error_for_the_sender() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent_with(&["--without-egress"]);
    let shaping = agent.hello.shaping.clone();
    assert!(matches!(&shaping, Shaping::Nothing(reason) if reason.contains("5.16")), "{shaping:?}");
    for family in [0, 1] {
        let (near, far) = lab.udp_pair(family);
        wait_until_passes(&near, &far);
        agent.hold(&[link(&FAR, Direction::Out, Link::CUT)]);
        for _ in 0..3 {
            near.send(b"x").unwrap();
        }
        assert!(!passes(&near, &far));
        assert!(agent.count()[0] >= 3);
        agent.hold(&[]);
        wait_until_passes(&near, &far);
    }
    let late = Link { latency: firedrill::quantity::Span::millis(10), ..Link::default() };
    let error = agent.order(Order::Hold(shaped(late).to_vec())).unwrap_err();
    assert!(error.contains("traffic shaping is not available"), "{error}");
}

#[test]
fn open_connection_to_a_dependency_is_reset_without_destroying_its_socket() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent_with(&["--without-destroy"]);
    let [dependency, other] = [(); 2].map(|()| lab.listener(FAR[0]));
    let [mut old, mut spared] = [&dependency, &other].map(|to| lab.connect(to).unwrap());
    let addresses = [dependency.local_addr().unwrap()].into();
    let routes = vec![Route { is_received: false, name: "db".into(), host: None, addresses }];
    agent.order(Order::Intercept(Rules { routes, ..Rules::default() })).unwrap();
    old.0.write_all(b"?").unwrap();
    assert_eq!(old.0.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
    assert_transfers(&mut spared.0, &mut spared.1, b"?");
    let address = dependency.local_addr().unwrap();
    let mut new = lab.on(&lab.near, || TcpStream::connect(address)).unwrap();
    assert_transfers(&mut new, &mut dependency.accept().unwrap().0, b"?");
}

/// Runs in the guest of [`crate::guest`] with Debian 11's kernel.
#[test]
#[ignore = "needs a kernel before 5.12"]
fn kernel_without_owned_tables_is_recognized() {
    let lab = Lab::new().unwrap();
    let mut agent = lab.agent();
    let shaping = agent.hello.shaping.clone();
    assert!(
        matches!(&shaping, Shaping::Unfiltered(reason) if reason.contains("5.12")),
        "{shaping:?}"
    );
    let error = agent.order(Order::Hold(cut())).unwrap_err();
    assert!(error.contains("5.12"), "{error}");
    let (near, far) = lab.udp_pair(0);
    wait_until_passes(&near, &far);
    // What `firedrill plan` reads.
    let binary = env!("CARGO_BIN_EXE_firedrill");
    run(&format!("ip netns exec {} {binary} agent-shaping /tmp/shaping", lab.far));
    let output = std::fs::read_to_string("/tmp/shaping").unwrap();
    assert_eq!(serde_json::from_str::<Shaping>(&output).unwrap(), shaping);
}

mod long {
    use super::*;

    #[test]
    fn faults_work_without_the_hook_for_outgoing_frames() {
        let mut tests = Command::new(std::env::current_exe().unwrap());
        tests.args(["cuts::", "refusals::", "lifecycle::", "resolver::", "dns::"]);
        let out = tests.env(WITHOUT_EGRESS, "true").output().unwrap();
        let output = String::from_utf8_lossy(&out.stdout);
        assert!(out.status.success(), "{output}{}", String::from_utf8_lossy(&out.stderr));
    }
}
