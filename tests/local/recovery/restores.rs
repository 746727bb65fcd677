//! Backups, disasters, data loss and erasure.

use std::collections::BTreeSet;

use firedrill_record::history::run::find_history;
use firedrill_record::history::{Call, Record};
use firedrill_testkit::with_faults;
use rustix::process::Signal;

use super::{assert_case, case, command, home, run};

const RESTORE: &str = "faults.0.inject.disaster.restore";
/// A limit that holds on a busy machine, and still tells a backup from none.
const WIDE: [&str; 2] = ["checks.0.data-loss.at_most=20s", "faults.0.at=25s"];

#[test]
fn loss_equals_what_the_restored_database_lacks() {
    let Some(home) = home("psql") else { return };
    let steps = format!(
        "{RESTORE}=[{{run: [./postgres, restore, '{{backups}}', '{{data}}']}}, {{name: list, when: after-start, retry: true, run: \
         [sh, -c, 'psql postgresql://postgres@{{nodes.db.client}}?target_session_attrs=primary -Atc \"table firedrill.elements\" >rows']}}]"
    );
    run(&home, "postgres-restore", &[WIDE[0], WIDE[1], &steps]).expect(0, &["ok    set"]);
    let folder = home.runs().pop().unwrap();
    let record = Record::read(&find_history(&folder).unwrap()).unwrap();
    let restored = record.faults[0].healed.as_ref().unwrap().issued;
    let rows = home.read("rows");
    let rows: BTreeSet<&str> = rows.lines().map(|row| row.split_once('|').unwrap().1).collect();
    let missing = record.operations.iter().filter(|o| o.outcome.is_ok() && o.invoked < restored).filter(
        |o| matches!(o.call, Call::Insert { key, element } if !rows.contains(format!("{key}|{element}").as_str())),
    );
    assert_eq!(case(&home, "data-loss")["figures"]["lost_writes"], missing.count() as f64);
    let page = std::fs::read_to_string(folder.join("report.html")).unwrap();
    assert!(
        ["<h2>Restores</h2>", "The latest backup, number 1", "limit 20s"]
            .iter()
            .all(|text| page.contains(text))
    );
    home.run(&format!("check {}", folder.display())).expect(0, &["ok    data-loss"]);
}

#[test]
fn erased_data_returns_unless_the_restore_replays_erasures() {
    let Some(home) = home("redis-server") else { return };
    let only_erasure = "checks=[{erasure: {within: 1s}}]";
    run(&home, "redis-erasure", &[only_erasure]).expect(0, &["ok    erasure"]);
    run(&home, "redis-erasure", &[only_erasure, &format!("{RESTORE}.1.run=['true']")])
        .expect(1, &[]);
    assert_case(&home, "erasure", "erased-data-found", "fault 1");
}

#[test]
fn killed_runner_leaves_no_data() {
    let Some(home) = home("redis-server") else { return };
    for (setting, text) in [("backup.run", "backup: sleep"), (RESTORE, "restore: sleep")] {
        let mut drill = home.start_command(command(
            &home,
            "redis-restore",
            &[&format!("{setting}=[sleep, '999']"), "faults.0.at=5s"],
        ));
        drill.wait_for(text).signal(Signal::KILL);
        home.assert_nothing_left();
    }
}

#[test]
fn only_data_of_the_run_is_destroyed() {
    let Some(home) = home("redis-server") else { return };
    std::fs::create_dir(home.path("mine")).unwrap();
    home.write("mine/file", "text");
    let link = format!("backup.run=[ln, -sfn, {}, '{{data}}/link']", home.path("mine").display());
    home.run_command(command(&home, "redis-restore", &[&link, "faults.0.at=6s"]))
        .expect(3, &["did not create"]);
    assert_eq!(home.read("mine/file"), "text");
    home.write(
        "s.yaml",
        &with_faults("  - {at: 1s, inject: {disaster: {nodes: all, restore: [./missing]}}}\n"),
    );
    home.run("run s.yaml").expect(2, &["cannot find the program `./missing`"]);
    home.write(
        "copy.yaml",
        &with_faults(
            "  - {at: 1s, inject: {restore-copy: {run: [date], into: {address: 'localhost:1'}}}}\n",
        ),
    );
    home.run("plan copy.yaml").expect(2, &["only the check `data-loss`"]);
    for target in ["{docker:{project:shop}}", "{kubernetes:{statefulset:db}}"] {
        let mut plan = home.command("plan s.yaml --set");
        plan.arg(format!("target={}", target.replace(':', ": ")));
        home.run_command(plan).expect(2, &["destroys only data that this run created"]);
    }
}

mod long {
    use super::*;

    #[test]
    fn silent_failures_of_postgres_are_found() {
        let Some(home) = home("psql") else { return };
        let sql = "psql postgresql://postgres@{nodes.db.client}";
        let empty_dump = [
            "backup.run=[sh, -c, 'pg_dump --port 1 | gzip >{backups}/dump.gz']".into(),
            format!(
                "{RESTORE}=[{{when: after-start, retry: true, run: [sh, -c, 'gzip -d <{{backups}}/dump.gz | {sql}']}}]"
            ),
        ];
        let gap = format!(
            "{RESTORE}=[{{run: [sh, -c, 'rm $(ls {{backups}}/wal/* | tail -n 4 | head -n 1)']}}, {{run: [./postgres, restore, \
             '{{backups}}', '{{data}}']}}]"
        );
        let unlogged = format!(
            "backup.run=[sh, -c, '{sql} -c \"alter table firedrill.elements set unlogged\" && scenarios/disaster-recovery/postgres \
             backup {{nodes.db.client}} {{backups}}']"
        );
        let all: [(&[&str], _, _); 4] = [
            (&[&empty_dump[0], &empty_dump[1]], "restore-failed", "dump.gz (20 bytes)"),
            (
                &["target.local.env={ARCHIVE_TIMEOUT: 1h}"],
                "data-loss-too-high",
                "the backup folder last changed",
            ),
            (
                &[&gap, "checks.0.data-loss.at_most=4s"],
                "data-loss-too-high",
                "a part of the archive",
            ),
            (&[&unlogged], "nothing-restored", "older than that backup"),
        ];
        for (settings, code, text) in all {
            run(&home, "postgres-restore", settings).expect(1, &[]);
            assert_case(&home, "data-loss", code, text);
        }
    }

    #[test]
    fn truncated_append_only_file_is_found() {
        let Some(home) = home("redis-server") else { return };
        let backup = "backup.run=[sh, -c, 'cp -r {data}/appendonlydir {backups} && cd {backups}/appendonlydir && truncate -s 2000 *incr.aof']";
        let restore = format!("{RESTORE}=[cp, -r, '{{backups}}/appendonlydir', '{{data}}']");
        run(&home, "redis-restore", &["target.local.command.10=yes", backup, &restore])
            .expect(1, &[]);
        assert_case(&home, "data-loss", "data-loss-too-high", "older than that backup");
    }

    #[test]
    fn archive_that_ends_at_a_failover_is_found() {
        let Some(home) = home("psql") else { return };
        run(&home, "postgres-failover", &[]).expect(1, &[]);
        assert_case(
            &home,
            "data-loss",
            "data-loss-too-high",
            "do backups and archiving still work after it?",
        );
    }

    #[test]
    fn snapshot_that_redis_ignores_restores_nothing() {
        let Some(home) = home("redis-server") else { return };
        run(&home, "redis-restore", &["target.local.command.10=yes"]).expect(1, &[]);
        assert_case(
            &home,
            "data-loss",
            "nothing-restored",
            "it is incomplete, or was not restored",
        );
    }

    #[test]
    fn failed_commands_fail_the_drill_with_their_output() {
        let Some(home) = home("redis-server") else { return };
        run(
            &home,
            "redis-restore",
            &["backup.run=[sh, -c, 'echo disk full; exit 1']", "faults.0.at=6s"],
        )
        .expect(1, &[]);
        assert_case(&home, "backups", "backup-failed", "disk full");
        assert_case(&home, "fault 1 disaster: restored", "restore-failed", "No such file");
    }
}
