//! The model `messages` on containers: subscribers leave a node that is dead, frozen or cut off, and resume elsewhere.

use firedrill_testkit::containers::{Nodes, engine};

mod long {
    use super::*;

    #[test]
    fn subscribers_move_to_other_containers() {
        if !engine() {
            return;
        }
        let nodes = Nodes::planned("");
        let scenario = format!(
            "name: messages
target: {{{}}}
workload:
  {{client: store, model: messages, rate: 25/s, keys: 2, subscribers: 9, reconnect: {{heartbeat: 1s}}}}
steady_state: {{window: 900ms, success: 20%, rate: 10%}}
faults:
  - {{at: 1s, for: 3s, inject: {{partition: {{isolate: n1, clients: true}}}}}}
  - {{at: 6s, for: 3s, inject: {{pause: {{nodes: n2}}}}}}
  - {{at: 11s, for: 1s, inject: {{kill: {{nodes: n3}}}}}}
recover: 2s
checks: [{{delivery: {{guarantee: exactly-once}}}}, {{reconnect: {{within: 60s, from: heal}}}}]
",
            nodes.target()
        );
        nodes.home.write("s.yaml", &scenario);
        let output = nodes.home.run("run s.yaml");
        output.expect(0, &["delivered to 18 subscribers exactly once", "received again"]);
        nodes.assert_no_run_containers();
    }
}
