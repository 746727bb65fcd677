//! `power-loss`.

use firedrill_record::history::{Call, Record};

use super::*;

const CUT: &str = "{at: 4s, for: 1s, inject: {power-loss: {nodes: all}}}";
const DISKS: &str = "fault 1 power-loss: disks";

fn record(home: &Home) -> Record {
    let history =
        firedrill_record::history::run::find_history(&home.runs().pop().unwrap()).unwrap();
    firedrill_record::history::file::read(&history).unwrap()
}

#[test]
fn redis_loses_writes_unless_it_syncs_each_one() {
    let Some(home) = home("redis-server") else { return };
    // Each start first copies the server's log.
    let start = "target.local.command.2=cat {data}/appendonlydir/*.aof >copy.aof; \
                 exec redis-server --appendonly yes \"$@\"";
    let output = run(&home, &shipped("redis"), &[start]);
    let record = record(&home);
    let kept = home.read("copy.aof");
    let heal = record.faults[0].healed.as_ref().unwrap().issued;
    let before = record.operations.iter().filter(|o| o.outcome.is_ok() && o.returned < Some(heal));
    let lost = before.filter(|operation| {
        let Call::Insert { element, .. } = operation.call else { return false };
        !kept.contains(&format!("}}\r\n${}\r\n{element}\r\n", element.to_string().len()))
    });
    output.expect(1, &[&format!("FAIL  lost-writes: {} of ", lost.count())]);
    assert_case(&home, DISKS, "ok", "db: appendonlydir/appendonly.aof.1.incr.aof lost ");
    assert_case(
        &home,
        "fault 1 power-loss: injected",
        "ok",
        "canary in {data} that was not synced",
    );
    let output = run(&home, &shipped("redis"), &["target.local.env.APPENDFSYNC=always"]);
    assert!(!output.expect(0, &[]).out.contains("unsynced-writes"));
}

#[test]
fn connection_stays_silent_after_the_heal_until_its_caller_sends() {
    let Some(home) = home("redis-server") else { return };
    let caller = "import os, select, socket, sys, time
while not os.path.exists('ready'): time.sleep(0.1)
db = socket.create_connection(sys.argv[1].split(':'))
db.send(b'ping\\n'); db.recv(99)
while not os.path.exists('healed'): time.sleep(0.1)
before = select.select([db], [], [], 2)[0]
db.send(b'ping\\n')
try: after = db.recv(99)
except ConnectionResetError: after = 'reset'
print(before, after, file=open('seen', 'w'), flush=True)
time.sleep(600)
";
    let scenario = "name: silent
target:
  local:
    groups:
      db: {command: [redis-server, --bind, '{listen.client.host}', --port, '{listen.client.port}',
                     --dir, '{data}']}
      caller: {ports: [], command: [python3, caller.py, '{nodes.db.client}']}
initialize: [{run: [touch, ready]}]
workload: {client: redis, model: set, rate: 20/s}
faults:
  - at: 4s
    for: 1s
    inject: {power-loss: {nodes: db}}
    failover: [{stop: db}]
    failback: [{start: db}, {run: [touch, healed], until: [test, -s, seen], timeout: 1m}]
recover: 2s
checks: [{recovery: {within: 20s, from: heal}}, {lost-writes: null}]
";
    home.write("caller.py", caller);
    home.write("s.yaml", scenario);
    home.run("run s.yaml").expect(0, &[]);
    assert_eq!(home.read("seen"), "[] reset\n");
}

mod long {
    use super::*;

    /// Cuts the power 100 times, each time after the server has accepted writes again.
    fn assert_survives_100_cuts(home: &Home, file: &str, setting: &str) {
        let cut = "{after: previous, for: 100ms, inject: {power-loss: {nodes: all}}}";
        let faults = format!("faults=[{CUT}, {}]", vec![cut; 99].join(", "));
        let settings = [setting, &faults, "steady_state.window=500ms"];
        run(home, file, &settings).expect(0, &[]);
        assert_case(home, "fault 100 power-loss: disks", "ok", "");
    }

    #[test]
    fn redis_survives_100_cuts() {
        let Some(home) = home("redis-server") else { return };
        assert_survives_100_cuts(&home, &shipped("redis"), "target.local.env.APPENDFSYNC=always");
    }

    #[test]
    fn postgres_survives_100_cuts() {
        let Some(home) = home("psql") else { return };
        assert_survives_100_cuts(&home, &shipped("postgres"), "target.local.env.FSYNC=on");
    }

    #[test]
    fn sqlite_needs_synchronous_full() {
        let Some(home) = home("python3") else { return };
        write_journal_drill(&home, ("sqlite-NORMAL", "{data}"), CUT);
        run(&home, "s.yaml", &[]).expect(1, &["FAIL  lost-writes"]);
        assert_survives_100_cuts(&home, "s.yaml", "target.local.command.2=sqlite-FULL");
    }

    #[test]
    fn mariadb_must_flush_its_log_at_each_commit() {
        let Some(home) = home("mariadb-install-db") else { return };
        run(&home, &shipped("mariadb"), &[]).expect(1, &["FAIL  lost-writes"]);
        assert_survives_100_cuts(&home, &shipped("mariadb"), "target.local.env.FLUSH_LOG=1");
    }

    #[test]
    fn jetstream_must_sync_always() {
        let Some(home) = home("nats-server") else { return };
        run(&home, &shipped("nats"), &[]).expect(1, &["FAIL  delivery"]);
        assert_survives_100_cuts(&home, &shipped("nats"), "target.local.env.SYNC_INTERVAL=always");
    }

    #[test]
    fn replicas_without_syncs_survive_only_the_loss_of_one() {
        let Some(home) = home("sh") else { return };
        let drill =
            |fault: &str| run(&home, &shipped("replicas"), &[&format!("faults.0.inject={fault}")]);
        drill("{datacenter-loss: {zone: dc1, how: power}}").expect(1, &["FAIL  lost-writes"]);
        drill("{power-loss: {nodes: leader}}").expect(0, &[]);
        drill("{kill: {nodes: all}}").expect(0, &["`power-loss` tests that"]);
    }

    #[test]
    fn clients_get_no_goodbye() {
        let Some(home) = home("redis-server") else { return };
        let settings = ["target.local.env.APPENDFSYNC=always", "faults.0.for=3s"];
        run(&home, &shipped("redis"), &settings).expect(0, &[]);
        let record = record(&home);
        let fault = &record.faults[0];
        let during =
            fault.injected.as_ref().unwrap().effective..fault.healed.as_ref().unwrap().issued;
        let ended =
            record.operations.iter().filter(|o| o.returned.is_some_and(|at| during.contains(&at)));
        let errors: Vec<_> =
            ended.filter(|o| !o.outcome.is_ok()).map(|o| format!("{:?}", o.outcome)).collect();
        let is_silence = |error: &String| error.contains("time-out") || error.contains("no answer");
        assert!(!errors.is_empty() && errors.iter().all(is_silence), "{errors:?}");
    }

    #[test]
    fn node_that_cannot_start_fails_with_its_log() {
        let Some(home) = home("python3") else { return };
        write_journal_drill(&home, ("torn", "{data}"), CUT);
        run(&home, "s.yaml", &[])
            .expect(1, &["db cannot run on its own files: it ended (exit code 1)"]);
        assert_case(&home, DISKS, "node-not-started", "the journal is shorter than its marker");
    }

    #[test]
    fn data_outside_of_the_disk_is_inconclusive() {
        for mode in ["never", "reopen", "mapped"] {
            let Some(home) = home("python3") else { return };
            write_journal_drill(&home, (mode, home.path("").to_str().unwrap()), CUT);
            home.run_command(command(&home, "s.yaml", &[])).expect(3, &[]);
            assert_case(&home, DISKS, "data-elsewhere", "/journal, which the fault does not reach");
        }
    }

    #[test]
    fn answer_just_before_its_sync_is_too_early() {
        for (mode, rate) in [("late", 5), ("group", 80), ("sqlite-DELETE", 15)] {
            let Some(home) = home("python3") else { return };
            write_journal_drill(&home, (mode, "{data}"), CUT);
            let settings = [&format!("workload.rate={rate}/s"), "workload.timeout=10s"];
            run(&home, "s.yaml", &settings).expect(1, &["FAIL  lost-writes"]);
        }
    }

    #[test]
    fn file_that_is_rewritten_in_place_is_lost() {
        let Some(home) = home("python3") else { return };
        write_journal_drill(&home, ("rewrite", "{data}"), CUT);
        run(&home, "s.yaml", &["workload.rate=10/s"]).expect(1, &["FAIL  lost-writes"]);
    }

    #[test]
    fn cache_of_the_disk_and_unsynced_renames_are_lost() {
        for mode in ["unflushed", "range", "rename"] {
            let Some(home) = home("python3") else { return };
            write_journal_drill(&home, (mode, "{data}"), CUT);
            let settings = ["workload.rate=10/s", "workload.timeout=10s"];
            run(&home, "s.yaml", &settings).expect(1, &["FAIL  lost-writes"]);
        }
    }

    #[test]
    fn syncs_through_aio_need_a_stall() {
        let stalled = format!("{{at: 3s, for: 3s, inject: {{disk-stall: {{nodes: all}}}}}}, {CUT}");
        for (mode, faults, code) in
            [("aio", CUT, 3), ("aio", &stalled, 0), ("aio-late", &stalled, 1)]
        {
            let Some(home) = home("python3") else { return };
            write_journal_drill(&home, (mode, "{data}"), faults);
            home.run_command(command(&home, "s.yaml", &[])).expect(code, &[]);
            if faults == CUT {
                assert_case(&home, DISKS, "syncs-not-held", "during a `disk-stall`");
            }
        }
    }
}
