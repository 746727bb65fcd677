//! Runs the shipped suite of the chat application.

mod long {
    use firedrill_testkit::containers::engine;
    use firedrill_testkit::{Home, repository};
    use serde_json::Value;

    #[test]
    fn suite_passes_with_two_jobs() {
        if !engine() {
            return;
        }
        let home = Home::new();
        let mut command = home.command("run --jobs 2 --json r.json");
        command.arg(repository().join("scenarios/chat-api/drills"));
        home.run_command(command).expect(0, &["known failure"]);
        let report: Value = serde_json::from_str(&home.read("r.json")).unwrap();
        let runs = report["runs"].as_array().unwrap().iter();
        let verdicts: Vec<[&str; 2]> =
            runs.map(|run| ["scenario", "verdict"].map(|key| run[key].as_str().unwrap())).collect();
        let expected = [
            ["api-hangs", "fail"],
            ["api-killed", "pass"],
            ["primary-killed", "pass"],
            ["standby-killed", "pass"],
        ];
        assert_eq!(verdicts, expected);
    }
}
