//! Whole drills of MariaDB with replicas, as in `scenarios/mariadb`.

use std::collections::BTreeSet;

use super::*;
use firedrill_record::history::{file, run};
use firedrill_testkit::{Home, repository};

#[test]
fn replica_that_filters_the_data_has_not_caught_up() {
    if Product::Mariadb.program().is_none() {
        return;
    }
    let home = Home::new();
    let script = std::fs::read_to_string(repository().join("scenarios/mariadb/server")).unwrap();
    let filter =
        "[ ! -d \"$data\" ] || set -- \"$@\" --replicate-wild-ignore-table=firedrill.%\nif [ ! -d";
    home.write("server", &script.replace("if [ ! -d", filter));
    home.write(
        "s.yaml",
        "name: filter\ntarget: {local: {nodes: {n1: dc1, n2: dc2}, ports: [client], peers: '{address.client}', ready: {timeout: 2m}, command: \
         [sh, server, '{index}', '{listen.client.host}', '{listen.client.port}', '{data}', '{peers}']}}\nworkload: {client: {mysql: {user: \
         drill, password: drill-password}}, model: counter, rate: 20/s}\nfaults: [{at: 4s, for: 1s, inject: {kill: {nodes: n2}}}]\n\
         recover: 3s\nchecks: [{redundancy: {within: 8s}}]\n",
    );
    home.run("run s.yaml").expect(1, &["FAIL  redundancy"]);
}

/// The primary acknowledges writes that its replica does not receive, and dies. Then the replica is promoted.
const FAILOVER: &str = r#"
name: failover
target:
  local:
    nodes: {n1: dc1, n2: dc2}
    command: [SERVER, "{index}", "{listen.client.host}", "{listen.client.port}", "DATA/{name}", "{peers}"]
    ports: [client]
    peers: "{address.client}"
    ready: {timeout: 120s}
workload: {client: {mysql: {user: drill, password: drill-password}}, model: set, rate: 30/s, timeout: 3s}
faults:
  - {at: 5s, for: 12s, inject: {partition: {isolate: n1}}}
  - {at: 9s, for: 8s, inject: {kill: {nodes: n1}}}
  - at: 12s
    for: 1s
    inject:
      command:
        nodes: n2
        inject: [sh, promote]
        prove: [test, -e, promoted]
        heal: [rm, -f, promoted]
checks: [lost-writes, convergence, {redundancy: {within: 5s}}]
recover: 3s
"#;

#[test]
fn lost_writes_of_a_failover_are_those_that_the_tables_show() {
    let Some(mut servers) = Servers::new(Product::Mariadb, 2) else { return };
    let home = Home::new();
    let server = repository().join("scenarios/mariadb/server").display().to_string();
    let data = servers.data.path().display().to_string();
    home.write("s.yaml", &FAILOVER.replace("SERVER", &server).replace("DATA", &data));
    let socket = servers.folder(1).join("server.sock").display().to_string();
    let promotion = "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF";
    let client = format!("mariadb --no-defaults -u root -S '{socket}'");
    home.write("promote", &format!("{client} -e '{promotion}' && touch promoted"));
    let output = home.run("run s.yaml").expect(1, &["there is no single primary"]);

    let record = file::read(&run::find_history(&home.run_folder()).unwrap()).unwrap();
    let acknowledged = record.operations.iter().filter_map(|operation| match operation.call {
        Call::Insert { key, element } if operation.outcome.is_ok() => {
            Some(format!("{key}\t{element}"))
        }
        _ => None,
    });
    let acknowledged: BTreeSet<String> = acknowledged.collect();
    let [old, new] = [0, 1].map(|index| {
        servers.start(index, &[]);
        let rows = servers.sql(index, "SELECT id, element FROM firedrill.firedrill_elements");
        rows.lines().map(String::from).collect::<BTreeSet<_>>()
    });
    let lost = &acknowledged - &new;
    assert!(!lost.is_empty() && lost.is_subset(&old), "{lost:?}");
    output.expect(
        1,
        &[&format!(" {} of {} acknowledged writes lost", lost.len(), acknowledged.len())],
    );
}
