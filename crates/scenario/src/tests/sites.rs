//! Tests of the targets `external` and `sites`.

use super::render_errors;

const SITES: &str = r#"name: drill
target:
  sites:
    east:
      kubernetes: {context: east, namespace: chat, groups: {api: {deployment: api}, db: {statefulset: pg}}, agent_image: registry.example.com/firedrill/agent}
      gateways: ["east.chat.example:5432"]
    west:
      docker: {engine: "ssh://west", project: chat}
      gateways: ["west.chat.example:5432"]
    accounts:
      zone: east
      external: {nodes: {users: "users-db.example:5432"}}
faults:
  - {at: 10s, for: 2m, inject: {datacenter-partition: {zone: east}}}
workload: {client: {http: {url: "https://chat.example"}}, model: requests, rate: 20/s}
checks: [{availability: {at_least: 99%}}]
"#;

const EXTERNAL: &str = r#"name: drill
target:
  external:
    nodes: {db: "chat-db.example:5432"}
workload: {client: {postgres: {user: drill}}, model: set, rate: 20/s}
faults:
  - at: 30s
    inject:
      switchover: {steps: [{run: [./start-failover], until: [./writer-has-changed]}]}
checks: [lost-writes, {recovery: {within: 1m}}]
"#;

fn assert_refused(valid: &str, cases: &[(&str, &str, &str)]) {
    assert_eq!(render_errors(valid), "no mistake");
    for (old, new, expected) in cases {
        let errors = render_errors(&valid.replace(old, new));
        assert!(
            errors.contains(expected) && errors.matches("drill.yaml:").count() == 1,
            "{new}: {errors}"
        );
    }
}

#[test]
fn each_mistake_in_a_site_gets_one_error() {
    assert_refused(
        SITES,
        &[
            ("west.chat.example:5432", "east.chat.example", "site `east` has this address too"),
            ("west.chat.example:5432", "10.0.0.0/33", "expected a host, an address or a range"),
            ("project: chat", "compose: compose.yaml", "and set `project`"),
            ("project: chat", "project: chat, zone_label: dc", "remove `zone_label`"),
            ("accounts:", "east-accounts:", "could have the same names"),
            ("zone: east\n", "gateways: [users.example]\n", "remove `gateways`"),
        ],
    );
}

#[test]
fn each_mistake_in_an_external_system_gets_one_error() {
    assert_refused(
        EXTERNAL,
        &[
            ("chat-db.example:5432", "chat-db.example", "expected one host with its port"),
            ("{db: \"chat-db.example:5432\"}", "{}", "the client `postgres` needs a server"),
            ("    nodes:", "    zones: {pg: dc1}\n    nodes:", "unknown node `pg`"),
        ],
    );
}
