//! The model `access`, and its check.

use super::{assert_case, home, run};

/// Turns the shipped restore of PostgreSQL into a drill of its roles.
const ROLES: [&str; 4] = [
    "workload={client: postgres, model: access, rate: 10/s, timeout: 5s}",
    "checks=[{revocation: {within: 1s}}]",
    "target.local.env={PASSWORDS: 'on'}",
    "recover=8s",
];
const RESTART: &str = "faults=[{at: 15s, for: 1s, inject: {kill: {nodes: all}}}]";

#[test]
fn redis_does_not_replicate_its_users() {
    let Some(home) = home("redis-server") else { return };
    run(&home, "redis-revocation", &[]).expect(1, &[]);
    assert_case(&home, "revocation", "access-lost", "refused credential");
}

mod long {
    use super::*;

    #[test]
    fn dump_without_roles_loses_access() {
        let Some(home) = home("psql") else { return };
        let url = "postgresql://postgres@{nodes.db.client}";
        let backup =
            format!("backup={{at: 8s, run: [pg_dump, '{url}', '--file={{backups}}/dump']}}");
        let restore = format!(
            "faults.0.inject.disaster.restore=[{{when: after-start, retry: true, timeout: 1m, run: [psql, '{url}', '--file={{backups}}/dump']}}]"
        );
        run(&home, "postgres-restore", &[&ROLES[..], &[&backup, &restore]].concat()).expect(1, &[]);
        assert_case(&home, "revocation", "access-lost", "fault 1");
    }

    #[test]
    fn etcd_keeps_its_users_in_a_crash() {
        let Some(home) = home("etcdctl") else { return };
        let initialize = "initialize=[{retry: true, run: [sh, -c, 'export ETCDCTL_ENDPOINTS={nodes.n1.client}; etcdctl user add root:drill; \
                          etcdctl auth enable']}]";
        let workload = "workload={client: {etcd: {username: root, password: drill}}, model: access, rate: 6/s, timeout: 5s}";
        let settings = [initialize, workload, ROLES[1], RESTART, "backup=null", "recover=10s"];
        run(&home, "etcd-restore", &settings).expect(0, &["ok    revocation"]);
    }

    #[test]
    fn postgres_keeps_its_roles_in_a_crash() {
        let Some(home) = home("psql") else { return };
        run(&home, "postgres-restore", &[&ROLES[..], &[RESTART]].concat())
            .expect(0, &["ok    revocation"]);
    }

    #[test]
    fn restore_brings_back_a_dropped_role() {
        let Some(home) = home("psql") else { return };
        let settings = [
            "target.local.env.ARCHIVE_TIMEOUT=1h",
            "backup.at=10s",
            "faults.0.at=30s",
            "workload.keys=3",
            // With some seeds, the backup has no role that is dropped later.
            "seed=2",
        ];
        run(&home, "postgres-restore", &[&ROLES[..], &settings].concat()).expect(1, &[]);
        assert_case(&home, "revocation", "revoked-access", "fault 1");
    }

    #[test]
    fn etcd_without_authentication_accepts_anybody() {
        let Some(home) = home("etcdctl") else { return };
        let workload = "workload={client: etcd, model: access, rate: 5/s, timeout: 5s}";
        run(&home, "etcd-restore", &[workload, ROLES[1], "faults=[]", "duration=5s"])
            .expect(1, &[]);
        assert_case(&home, "revocation", "anonymous-access", "without a credential");
    }
}
