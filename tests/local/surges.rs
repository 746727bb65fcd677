//! Rates that change, surges and retries, on real processes.

use firedrill_testkit::{Home, repository};

#[test]
fn curve_from_a_file_sets_the_rate_and_the_duration() {
    let home = Home::new();
    let scenario = |rate: &str| {
        let workload = format!("{{client: store, model: register, timeout: 5s, rate: {rate}}}");
        home.write("s.yaml", &format!("name: day\ntarget: {{local: {{zones: {{dc1: 1}}}}}}\nworkload: {workload}\nrecover: 1s\nchecks: [linearizable]\n"));
    };
    scenario("{file: day.csv, speed: 3600}");
    home.run("plan s.yaml").expect(2, &["s.yaml:3", "day.csv"]);
    home.write("day.csv", "\u{feff}Zeit;Rate\r\n0:00;10\r\n3:00;50,0\r\n6:00;10\r\n");
    home.run("plan s.yaml").expect(0, &["6.000 s of load"]);
    home.run("run s.yaml").expect(0, &["10 to 50 operations/s"]);
    scenario("[{hold: 10/s, for: 30s}, {ramp: 50/s, for: 20s}]");
    home.run("plan s.yaml").expect(0, &["50.000 s of load"]);
    scenario("[{ramp: 50/s, for: 20s}]");
    home.run("plan s.yaml").expect(2, &["s.yaml:3", "begin with `hold`"]);
    home.write("s.yaml", "name: s\ntarget: {local: {}}\ninject_only: true\nfaults: [{at: 1s, for: 1s, inject: {surge: {factor: 2}}}]\n");
    home.run("plan s.yaml").expect(2, &["this scenario has none"]);
}

mod long {
    use super::*;

    #[test]
    fn retries_keep_only_an_unbounded_queue_overloaded() {
        let home = Home::new();
        std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
        let run = "run scenarios/surge/retry-storm.yaml";
        home.run(run).expect(1, &["FAIL  recovery"]);
        let page = std::fs::read_to_string(home.runs().pop().unwrap().join("report.html")).unwrap();
        assert!(page.contains("Offered and useful operations per second"));
        home.run(&format!("{run} --set target.local.command.4=10 -v"))
            .expect(0, &["planned operations started"]);
    }
}
