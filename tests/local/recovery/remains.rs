//! `erasure` in data and backups, and `no-plaintext` in log files.

use firedrill_testkit::parallel::map_parallel;

use super::{assert_case, home, run};

const REDIS: &str = "name: remains
duration: 6s
target:
  local:
    nodes: {db: dc1}
    ports: [client]
    command: [redis-server, --bind, '{listen.client.host}', --port, '{listen.client.port}', --dir, '{data}',
              --appendonly, 'no']
workload: {client: redis, model: set, rate: 40/s, keys: 2}
backup: {every: 2s, run: [sh, -c, 'redis-cli -u redis://{listen.client} save && cp {data}/dump.rdb {backups}/$$']}
checks: [{erasure: {within: 500ms, in: [backups]}}]
";

#[test]
fn erased_elements_are_gone_from_snapshots_but_not_from_the_journal() {
    let in_data = ["backup=null", "checks.0.erasure.in=[data]", "target.local.command.8=yes"];
    let hidden = ["backup.run=[sh, -c, 'date >{backups}/$$']"];
    let rows: [(&[&str], _, _, _); 3] = [
        (&[], 0, "ok", "none was found in the backups"),
        (&in_data, 1, "erased-data-found", "incr.aof"),
        (&hidden, 3, "not-examined", "found only 0 of"),
    ];
    map_parallel(2, &rows, |(settings, exit_code, code, text)| {
        let Some(home) = home("redis-server") else { return };
        home.write("s.yaml", REDIS);
        home.run_command(super::command(&home, "s.yaml", settings)).expect(*exit_code, &[]);
        assert_case(&home, "erasure", code, text);
    });
}

mod long {
    use super::*;

    #[test]
    fn postgres_keeps_erased_rows_in_its_files_but_not_in_a_dump() {
        let Some(home) = home("psql") else { return };
        let dump = "backup={every: 2s, run: [pg_dump, -f, '{backups}/dump', 'postgresql://postgres@{nodes.primary.client}/postgres']}";
        let checks = "checks=[{erasure: {within: 500ms, in: [backups]}}, {erasure: {within: 500ms, in: [data]}}]";
        run(&home, "postgres-encryption", &[dump, checks, "faults=[]", "duration=6s"])
            .expect(1, &[]);
        assert_case(&home, "erasure", "ok", "none was found in the backups");
        assert_case(&home, "erasure 2", "erased-data-found", "still in the data");
    }

    #[test]
    fn logs_are_searched_wherever_a_node_writes_them() {
        // MONITOR prints each command.
        let monitor = "(sleep 0.5; exec redis-cli -h $1 -p $2 monitor";
        let rows = [
            (format!("{monitor} >$3/commands.log) &"), 1, "logs (db/{data}/commands.log)"),
            (format!("{monitor} >.hidden) &"), 1, ".hidden"),
            (
                format!("{monitor} | while read -r line; do echo $line >>app.log; done) &"),
                1,
                "app.log",
            ),
            (format!("{monitor} | while read -r line; do echo request; done) &"), 0, "found none"),
            (String::new(), 3, "did not grow under load"),
        ];
        map_parallel(2, &rows, |(logger, exit_code, text)| {
            let Some(home) = home("redis-server") else { return };
            home.write(
                "server",
                &format!("{logger}\nexec redis-server --bind $1 --port $2 --dir $3"),
            );
            home.write("s.yaml", REDIS);
            let settings = [
                "backup=null",
                "duration=3s",
                "checks=[{no-plaintext: {in: [logs]}}]",
                "target.local.command=[sh, server, '{listen.client.host}', '{listen.client.port}', '{data}']",
            ];
            home.run_command(super::super::command(&home, "s.yaml", &settings))
                .expect(*exit_code, &[]);
            assert!(home.read("j.json").contains(text), "{logger}: {}", home.read("j.json"));
        });
    }
}
