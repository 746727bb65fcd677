//! `disk-stall`.

use super::*;

const DISKS: &str = "fault 1 disk-stall: disks";

fn stall(options: &str) -> String {
    format!("{{at: 4s, for: 3s, inject: {{disk-stall: {{nodes: all, {options}}}}}}}")
}

#[test]
fn each_way_to_sync_is_delayed_and_survives_a_power_loss() {
    firedrill_testkit::parallel::map_parallel(2, &["fsync", "dsync", "direct", "mmap"], |mode| {
        let Some(home) = home("python3") else { return };
        let cut = "{at: 10s, for: 1s, inject: {power-loss: {nodes: all}}}";
        write_journal_drill(
            &home,
            (mode, "{data}"),
            &format!("{}, {cut}", stall("latency: 300ms")),
        );
        run(&home, "s.yaml", &[]).expect(0, &[]);
        // The server makes one sync at a time.
        let syncs = case(&home, DISKS)["figures"]["syncs"].as_f64().unwrap();
        assert!((1.0..30.0).contains(&syncs), "{mode}: {syncs}");
    });
}

#[test]
fn ignored_errors_lose_writes_in_a_power_loss() {
    let Some(home) = home("python3") else { return };
    let cut = "{at: 5s, for: 3s, inject: {power-loss: {nodes: all}}}";
    write_journal_drill(&home, ("careless", "{data}"), &stall("error: true"));
    run(&home, "s.yaml", &[]).expect(0, &["not tested  a loss of power while syncs fail"]);
    write_journal_drill(&home, ("careless", "{data}"), &format!("{}, {cut}", stall("error: true")));
    run(&home, "s.yaml", &[]).expect(1, &["FAIL  lost-writes"]);
}

mod long {
    use super::*;

    #[test]
    fn node_that_waits_for_its_disk_can_be_killed() {
        let Some(home) = home("python3") else { return };
        let kill = "{at: 5s, for: 3s, inject: {kill: {nodes: all}}}";
        write_journal_drill(&home, ("fsync", "{data}"), &format!("{}, {kill}", stall("")));
        run(&home, "s.yaml", &[]).expect(0, &[]);
        assert_case(&home, DISKS, "ok", "the fault met 1 sync of");
    }

    #[test]
    fn node_may_end_when_its_syncs_fail() {
        let Some(home) = home("python3") else { return };
        write_journal_drill(&home, ("fsync", "{data}"), &stall("error: true"));
        run(&home, "s.yaml", &[]).expect(0, &[]);
        assert_case(&home, DISKS, "ok", "the heal started it again");
    }

    #[test]
    fn stall_without_a_sync_is_inconclusive() {
        let Some(home) = home("python3") else { return };
        write_journal_drill(&home, ("never", "{data}"), &stall(""));
        home.run_command(command(&home, "s.yaml", &[])).expect(3, &[]);
        assert_case(&home, DISKS, "no-syncs", "");
    }

    #[test]
    fn node_that_starts_during_a_stall_does_not_delay_its_heal() {
        let Some(home) = home("psql") else { return };
        let cut = "{at: 5s, for: 500ms, inject: {power-loss: {nodes: all}}}";
        let faults = format!("faults=[{}, {cut}]", stall("").replace("3s", "5s"));
        let settings = [&faults, "target.local.env.FSYNC=on", "recover=6s"];
        run(&home, &shipped("postgres"), &settings).expect(0, &[]);
    }

    #[test]
    fn heal_of_a_stall_waits_for_a_cut_that_has_begun() {
        let Some(home) = home("python3") else { return };
        let cut = "{at: 6900ms, for: 1s, inject: {power-loss: {nodes: all}}}";
        write_journal_drill(&home, ("late", "{data}"), &format!("{}, {cut}", stall("")));
        run(&home, "s.yaml", &[]).expect(1, &["FAIL  lost-writes"]);
    }

    #[test]
    fn power_loss_does_not_blame_a_node_for_the_lack_of_syncfs() {
        let Some(home) = home("python3") else { return };
        let cut = "{at: 9s, for: 1s, inject: {power-loss: {nodes: all}}}";
        write_journal_drill(&home, ("syncfs", "{data}"), &format!("{}, {cut}", stall("")));
        home.run_command(command(&home, "s.yaml", &[])).expect(3, &[]);
        assert_case(
            &home,
            "fault 2 power-loss: injected",
            "fault-not-proven",
            "db syncs with `syncfs`",
        );
    }
}
