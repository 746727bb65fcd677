//! `damage`, which needs no privilege.

use super::*;
use crate::recovery::home;

const DISKS: &str = "fault 1 damage: disks";

#[test]
fn redis_serves_a_truncated_file() {
    let Some(home) = home("redis-server") else { return };
    let fault = "faults.0.inject={damage: {nodes: all, how: truncate}}";
    run(&home, &shipped("redis"), &[fault, "seed=1"]).expect(1, &["FAIL  lost-writes"]);
    assert_case(&home, DISKS, "ok", "truncated appendonlydir/appendonly.aof.1.incr.aof from ");
}

mod long {
    use super::*;

    #[test]
    fn node_that_refuses_to_start_has_done_right() {
        let Some(home) = home("sh") else { return };
        let fault = "faults.0.inject={damage: {nodes: follower, files: log}}";
        let checks = "checks=[lost-writes, convergence]";
        run(&home, &shipped("replicas"), &[fault, "target.local.bugs=[]", checks]).expect(0, &[]);
        assert_case(&home, DISKS, "ok", "refuses to run");
        assert_case(&home, DISKS, "ok", "corrupt record at byte");
    }

    #[test]
    fn pattern_without_a_match_is_not_proven() {
        let Some(home) = home("redis-server") else { return };
        let fault = "faults.0.inject={damage: {nodes: all, files: '**/*.blk'}}";
        let drill = home.start_command(command(&home, &shipped("redis"), &[fault]));
        drill
            .end()
            .expect(3, &["no file with data matches `**/*.blk`; the largest are appendonlydir/"]);
    }
}
