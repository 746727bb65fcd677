//! Programs of `tests` next to containers, and in them.

use std::process::Command;

use firedrill_testkit::containers::{docker, engine, try_docker};
use firedrill_testkit::{Home, own_tests};

/// A web server whose published port changes with each start.
struct Server(String);

impl Server {
    fn start() -> Option<Server> {
        if !engine() {
            return None;
        }
        let name = format!("web-{:08x}", rand::random::<u32>());
        docker(&format!(
            "run --detach --init --name {name} --publish 127.0.0.1::8000 --entrypoint python3 firedrill/patroni -m http.server"
        ));
        Some(Server(name))
    }

    fn target(&self) -> String {
        format!("{{docker: {{containers: [{}], ports: {{client: 8000}}}}}}", self.0)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        try_docker(&format!("rm --force --volumes {}", self.0));
    }
}

#[test]
fn address_outlasts_a_restart_on_another_port() {
    let Some(server) = Server::start() else { return };
    let home = Home::new();
    let run = || home.command("run s.yaml --yes");
    own_tests::address_outlasts_its_node(
        &home,
        &server.target(),
        &server.0,
        "{kill: {nodes: all}}",
        run,
    );
    home.run("run s.yaml --yes --set tests.0.in=all --set faults.0.for=1s")
        .expect(3, &["its own node was hit"]);
}

#[test]
fn nothing_stays_in_a_container_after_sigkill() {
    let Some(server) = Server::start() else { return };
    let home = Home::new();
    own_tests::nothing_stays_in_the_node(
        &home,
        &server.target(),
        "all",
        || home.command("run s.yaml --yes"),
        |line| {
            let output =
                Command::new("docker").args(["exec", &server.0, "sh", "-c", line]).output();
            String::from_utf8(output.unwrap().stdout).unwrap()
        },
    );
    home.run("heal").expect(0, &[]);
}
