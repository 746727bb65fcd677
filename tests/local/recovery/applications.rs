//! An application over HTTP. One of its nodes is restored from an old backup.

use firedrill_record::history::Stage;
use firedrill_record::history::run::find_history;
use firedrill_testkit::Home;

use super::{assert_case, run};

const SERVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/copies.py");

fn drill(model: &str, operations: &str, checks: &str) -> Home {
    // A single credential is often revoked at the time of the backup, which then has none to bring back.
    let home = Home::new();
    let keys = if model == "access" { 20 } else { 1 };
    let scenario = format!(
        "name: app\ntarget: {{local: {{zones: {{a: 3}}, ports: [client], command: [python3, '{SERVER}', '{{listen.client.host}}', \
         '{{listen.client.port}}', '{{data}}']}}}}\nworkload: {{model: {model}, rate: 30/s, timeout: 5s, keys: {keys}, client: {{http: \
         {{operations: {{{operations}}}}}}}}}\nbackup: {{run: [cp, '{{data}}/journal', '{{backups}}/{{name}}']}}\nfaults: [{{at: 9s, inject: \
         {{disaster: {{nodes: n3, restore: [cp, '{{backups}}/n3', '{{data}}/journal']}}}}}}]\nrecover: 1s\nchecks: [{checks}]\n"
    );
    home.write("s.yaml", &scenario);
    run(&home, "s.yaml", &[]).expect(1, &[]);
    home
}

mod long {
    use super::*;
    use firedrill_record::history::Record;

    #[test]
    fn each_node_is_asked_for_lost_and_erased_data() {
        let operations = "insert: {post: '/add/{key}/{value}'}, remove: {post: '/del/{key}/{value}'}, \
                          elements: {get: '/{key}', values: '$[*]'}";
        let home = drill("set", operations, "{data-loss: {at_most: 2s}}, {erasure: {within: 1s}}");
        assert_case(&home, "data-loss", "data-loss-too-high", "at the end, n3 has");
        assert_case(&home, "erasure", "erased-data-found", "fault 1");
    }

    #[test]
    fn each_node_is_asked_for_credentials() {
        let operations = "grant: {post: '/add/t/{password}'}, revoke: {post: '/del/t/{password}'}, \
                          use: {get: '/t/{password}'}";
        let home = drill("access", operations, "{revocation: {within: 1s}}");
        assert_case(&home, "revocation", "revoked-access", "n3 accepted credential");
        let record = Record::read(&find_history(&home.runs().pop().unwrap()).unwrap()).unwrap();
        let answers =
            record.operations.iter().filter(|o| o.stage == Stage::Replica && o.outcome.is_ok());
        assert_eq!(answers.map(|o| &o.node).collect::<std::collections::BTreeSet<_>>().len(), 3);
    }
}
