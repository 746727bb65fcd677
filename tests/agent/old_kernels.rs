//! Tests the agent as on kernels that lack parts of the packet filter, or refuse them in a user namespace. Before Linux
//! 5.12, tables do not disappear with their owner, and the agent injects no network fault.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::Command;

use firedrill::agent::calls::{Route, Rules};
use firedrill::agent::network::protocol::{Direction, Order, Shaping};
use firedrill::condition::Link;

use crate::namespaces::*;

/// Has further options for all agents of these tests.
const OPTIONS: &str = "FIREDRILL_TESTS_AGENT_OPTIONS";
/// The options that stand for WSL2, COS, a user namespace, and a user namespace on COS.
const KERNELS: [&str; 4] = [
    "--without-egress",
    "--without-ingress",
    "--without-rewriting",
    "--without-ingress --without-rewriting",
];

/// The further options of all agents.
pub fn agent_options() -> Vec<String> {
    std::env::var(OPTIONS).unwrap_or_default().split_whitespace().map(String::from).collect()
}

#[test]
fn cuts_and_silence_are_no_error_for_the_sender() {
    let Some(lab) = Lab::new() else { return };
    let rules = || Command::new("ip").args(["-n", &lab.near, "rule"]).output().unwrap().stdout;
    let before = rules();
    for options in KERNELS {
        let mut agent = lab.agent_with(&options.split(' ').collect::<Vec<_>>());
        let outgoing = Order::Hold(vec![link(&FAR, Direction::Out, Link::CUT)]);
        for (fault, heal) in
            [(outgoing, Order::Hold(vec![])), (Order::Silence(true), Order::Silence(false))]
        {
            for family in [0, 1] {
                let (near, far) = lab.udp_pair(family);
                wait_until_passes(&near, &far);
                agent.order(fault.clone()).unwrap();
                for _ in 0..3 {
                    near.send(b"x").expect(options);
                }
                assert!(!passes(&near, &far), "{options}: {fault:?}");
                agent.order(heal.clone()).unwrap();
                wait_until_passes(&near, &far);
            }
        }
        let (near, far) = lab.udp_pair(0);
        agent.hold(&[link(&FAR, Direction::In, Link::CUT)]);
        assert!(!passes(&far, &near) && agent.count()[0] > 0, "{options}");
        agent.close();
        agent.wait();
        assert_eq!(rules(), before, "{options}");
    }
}

#[test]
fn missing_part_of_the_kernel_is_named() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent_with(&["--without-egress", "--without-rewriting"]);
    assert!(!agent.hello.features.rewriting && agent.hello.features.ingress);
    let late = Link { latency: firedrill_text::quantity::Span::millis(10), ..Link::default() };
    let error = agent.order(Order::Hold(shaped(late).to_vec())).unwrap_err();
    assert!(error.contains("not available") && error.contains("NFT_FWD_NETDEV"), "{error}");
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
    fn faults_work_on_each_kernel() {
        for options in KERNELS {
            let mut tests = Command::new(std::env::current_exe().unwrap());
            tests.args(["cuts::", "refusals::"]);
            if !options.contains("rewriting") {
                tests.args(["lifecycle::", "resolver::", "dns::"]);
            }
            let out = tests.env(OPTIONS, options).output().unwrap();
            let [output, errors] =
                [&out.stdout, &out.stderr].map(|text| String::from_utf8_lossy(text));
            assert!(out.status.success(), "{options}: {output}{errors}");
        }
    }
}
