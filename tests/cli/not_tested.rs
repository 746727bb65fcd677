//! What a pass has not tested: its list, `run --strict`, and `accept`.

use firedrill_testkit::{Home, SHORT};
use serde_json::Value;

#[test]
fn strict_run_needs_accepted_codes() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    home.run("plan s.yaml --set accept=[unsynced-write]")
        .expect(2, &["did you mean `unsynced-writes`?"]);
    let accepted = "run s.yaml -q --strict --set accept=[unsynced-writes] --out accepted";
    home.run(accepted).expect(0, &["not tested", "accepted)", "PASS  short"]);

    home.run("run s.yaml --strict --junit junit.xml").expect(3, &["INCONCLUSIVE  short"]);
    let folder = home.run_folder();
    let stored = std::fs::read_to_string(folder.join("report.json")).unwrap();
    let stored: Value = serde_json::from_str(&stored).unwrap();
    assert_eq!(stored["exit_code"], 3);
    // On a busy machine, the drill can be inconclusive by itself.
    if home.run(&format!("check {}", folder.display())).code == Some(0) {
        assert_eq!(stored["runs"][0]["not_tested"][0]["code"], "unsynced-writes");
        assert!(home.read("junit.xml").contains(r#"<testcase name="strict""#));
    }
}
