//! Drills real chat servers through their users' libraries, and compares the results with the servers' own logs.

use std::collections::BTreeSet;

use super::Drill;

const PROSODY: &str = "scenarios/prosody/restart.yaml";

impl Drill {
    /// The logs of all nodes.
    fn logs(&self) -> String {
        let files = self.home.run_folder().join("nodes").read_dir().unwrap();
        files.filter_map(|file| std::fs::read_to_string(file.unwrap().path()).ok()).collect()
    }
}

#[test]
fn prosody_keeps_messages_for_offline_users() {
    let Some(drill) = Drill::new("prosody") else { return };
    let output = drill.run(PROSODY, &["target.local.env.LOG_LEVEL=debug"], 0);
    output.expect(0, &["delivered to 10 users, on some device"]);
    assert!(drill.logs().contains("Saved to offline storage"));
}

mod long {
    use super::*;

    #[test]
    fn prosody_without_offline_storage_loses_what_it_has_bounced() {
        let Some(drill) = Drill::new("prosody") else { return };
        drill.run(PROSODY, &["target.local.env={OFFLINE: 'off', LOG_LEVEL: debug}"], 1);
        let logs = drill.logs();
        let is_bounce =
            |line: &&str| line.contains("Sending[c2s]: <message") && line.contains("'error'");
        // A message that is sent while its recipient leaves does not count.
        let lost = drill.figure("lost_messages");
        let bounced = logs.lines().filter(is_bounce).count();
        assert!(
            lost > 0 && lost <= bounced && bounced - lost <= 6,
            "{lost} lost, {bounced} bounced"
        );
    }

    /// The numbers of the messages that Centrifugo has written to connections: different ones, and all.
    fn pushed(logs: &str) -> (usize, usize) {
        let lines = logs.lines().filter(|line| line.contains("-out->"));
        let texts = lines.flat_map(|line| line.split(['"', '\\']));
        let all: Vec<_> =
            texts.filter(|text| text.starts_with("fd") && text.contains('m')).collect();
        (all.iter().collect::<BTreeSet<_>>().len(), all.len())
    }

    #[test]
    fn centrifugo_recovers_only_with_a_history() {
        let library = "scenarios/centrifugo/node-killed-library.yaml";
        for (recovery, code) in [(true, 0), (false, 1)] {
            let Some(drill) = Drill::new("centrifugo") else { return };
            let env =
                format!("target.local.env={{RECOVERY: '{recovery}', CENTRIFUGO_LOG_LEVEL: trace}}");
            drill.run(library, &[&env, "workload.offline=none", "workload.keys=1"], code);
            let (messages, _) = pushed(&drill.logs());
            let acknowledged = drill.figure("acknowledged_messages");
            assert!(messages >= acknowledged, "{messages} in the log, {acknowledged} acknowledged");
            assert_eq!(drill.figure("missing_deliveries") == 0, recovery);
        }
    }
}
