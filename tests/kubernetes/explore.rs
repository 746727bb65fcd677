//! `firedrill explore` on pods.

use firedrill_testkit::lab::{cluster, items, text_at};

mod long {
    use super::*;

    #[test]
    fn pods_that_would_lose_their_data_are_not_deleted() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members_with_disks();
        members.scenario("  []\n");
        let pods = || {
            items(&members.get("pods"))
                .iter()
                .map(|pod| text_at(pod, "/metadata/uid"))
                .collect::<Vec<_>>()
        };
        let before = pods();
        let search = members
            .as_admin("explore s.yaml --yes --trials 2 --set explore.for=3s --set recover=8s");
        members.home.run_command(search).expect(
            0,
            &["kill; stop; evict on leader, follower: it would empty", "Nothing found in 2 trials"],
        );
        assert_eq!(pods(), before);
    }
}
