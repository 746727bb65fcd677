//! Tests that containers fulfil the contract that every target has with a drill.

use firedrill::runner::Overrides;
use firedrill_testkit::containers::{Nodes, engine};

use crate::conditions::assert_contract;
use crate::targets::{container, published};
use crate::unplanned::assert_unplanned_faults;

#[tokio::test(flavor = "multi_thread")]
async fn containers_meet_the_target_contract() {
    let Some(test_target) = container() else { return };
    assert_contract(test_target, false).await;
}

#[test]
fn unplanned_faults_affect_containers() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running(published());
    nodes.scenario("  []\n");
    let set = vec![("recover".into(), "8s".into())];
    let overrides = Overrides { set, ..Overrides::default() };
    assert_unplanned_faults(&nodes.home, "n2", &overrides, || nodes.snapshot("n2"));
    nodes.assert_no_run_containers();
}

mod long {
    use firedrill_testkit::containers::docker;
    use firedrill_testkit::containers::remote_engine::Remote;

    fn current_engine() -> Option<Remote> {
        if !crate::usual_host::is_built() {
            return None;
        }
        let engine = Remote::start(&["current"])?;
        let version = docker("version --format {{.Server.Version}}");
        assert!(version.split('.').next().unwrap().parse::<u32>().unwrap() >= 28, "{version}");
        assert!(docker("info").contains("io.containerd.snapshotter"));
        Some(engine)
    }

    /// Runs the other tests of this file on one of the engine's two hosts.
    fn assert_contract_holds(engine: &Remote, host: &str, variables: &[(&str, &str)]) {
        let mut tests = engine.on_host(host, std::env::current_exe().unwrap());
        tests.args(["docker::", "--skip", "long::", "--test-threads", "1"]).env("CI", "true");
        let output = tests.envs(variables.iter().copied()).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("ok. 2 passed"), "{text}{}", String::from_utf8_lossy(&output.stderr));
    }

    /// As with Docker Desktop, only published ports are reachable.
    #[test]
    fn current_engine_meets_the_contract_from_outside() {
        let Some(engine) = current_engine() else { return };
        let certificates = engine.path("certs").display().to_string();
        let variables = [
            ("DOCKER_HOST", "tcp://198.18.0.2:2376"),
            ("DOCKER_TLS_VERIFY", "1"),
            ("DOCKER_CERT_PATH", &certificates),
        ];
        assert_contract_holds(&engine, "runner", &variables);
    }
}
