//! One node of the embedded store on its own network, with an address that Docker assigns. A second container can take
//! this address while the node is down.

use rustix::process::{Signal, kill_process};

use super::{IMAGE, docker, try_docker};
use crate::Home;

#[derive(Debug)]
pub struct SingleNode {
    pub home: Home,
    /// The name of the node's container and of its network.
    pub name: String,
}

impl SingleNode {
    pub fn start() -> SingleNode {
        SingleNode::with("")
    }

    /// With additional options for `docker run`, in which `NAME` stands for the container's name.
    pub fn with(options: &str) -> SingleNode {
        let single_node =
            SingleNode { home: Home::new(), name: format!("lone-{:08x}", rand::random::<u32>()) };
        let name = &single_node.name;
        docker(&format!("network create --subnet {}.0/24 {name}", super::free_network()));
        single_node.run(name, options);
        single_node
    }

    /// Starts another container with the same command on the node's network.
    pub fn run(&self, container: &str, options: &str) {
        let name = &self.name;
        let options = options.replace("NAME", &self.name);
        docker(&format!(
            "run --detach --name {container} --network {name} {options} {IMAGE} store --name n1 \
             --listen-client 0.0.0.0:7000 --listen-peer 127.0.0.1:7001 --member n1=127.0.0.1:7001 \
             --data /data"
        ));
    }

    /// Writes a scenario with these faults and a very low steady-state threshold.
    pub fn scenario(&self, faults: &str) {
        self.home.write(
            "s.yaml",
            &format!(
                "name: lone\ntarget: {{docker: {{containers: [{}], ports: {{client: 7000}}}}}}\nlease: 2s\n\
                 workload: {{client: store, model: register, workers: 5, rate: 20/s, keys: 5, timeout: 2s}}\n\
                 steady_state: {{window: 500ms, success: 1%, rate: 1%}}\nrecover: 1s\nblast_radius: {{nodes: 1, \
                 zones: 1}}\nfaults:\n{faults}checks: [{{availability: {{at_least: 0%}}}}]\n",
                self.name
            ),
        );
    }

    /// Injects the scenario's faults, then kills the runner and its watchdog, so that only `firedrill heal` can revert
    /// them.
    pub fn abandon_drill(&self, faults: usize) {
        let mut drill = self.home.start("run s.yaml");
        for fault in 1..=faults {
            drill.wait_for(&format!("fault {fault}: injected"));
        }
        kill_process(self.home.process("watchdog"), Signal::KILL).unwrap();
        drill.signal(Signal::KILL);
        drill.end();
    }

    /// Runs `docker inspect` with this format.
    pub fn inspect(container: &str, format: &str) -> String {
        docker(&format!("inspect --format {{{{{format}}}}} {container}"))
    }

    /// The node's current address.
    pub fn address(&self) -> String {
        let template = "{{range.NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        docker(&format!("inspect --format {template} {}", self.name))
    }

    /// Starts a container with this address that does not accept clients.
    pub fn occupy_address(&self, address: &str) {
        let name = &self.name;
        docker(&format!(
            "run --detach --name {name}-stranger --network {name} --ip {address} {IMAGE} store --name n1 \
             --listen-client 127.0.0.1:7000 --listen-peer 127.0.0.1:7001 --member n1=127.0.0.1:7001 \
             --data /data"
        ));
    }
}

impl Drop for SingleNode {
    fn drop(&mut self) {
        let name = &self.name;
        try_docker(&format!("rm --force --volumes {name} {name}-stranger {name}-other"));
        try_docker(&format!("volume rm {name}"));
        try_docker(&format!("network rm {}", self.name));
    }
}
