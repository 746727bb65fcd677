//! An agent image for two architectures: each Kubernetes node of a cluster pulls and runs the variant for its own.

use firedrill_testkit::Home;
use firedrill_testkit::images::{for_arm64, name, stripped_binary};
use firedrill_testkit::lab;

mod long {
    use super::*;

    #[test]
    fn node_runs_its_variant_of_a_multi_arch_image() {
        let Some(cluster) = lab::cluster() else { return };
        if !cluster.is_lab() {
            return println!(
                "skipped: the cluster's Kubernetes nodes cannot be loaded with images from here"
            );
        }
        let home = Home::new();
        let name = name("both");
        let binary = stripped_binary(&home);
        let other = for_arm64(&home, &binary);
        let binary = binary.display();
        let other = other.display();
        home.run(&format!("image --tag {name} --tar both.tar --binary {other} --binary {binary}"))
            .expect(0, &["for amd64, arm64"]);
        cluster.load("1", &home.path("both.tar"));
        let pod = format!("both-{:08x}", rand::random::<u32>());
        let on_first = r#"{"spec":{"nodeName":"n1"}}"#;
        cluster.kubectl(&format!(
            "run {pod} --image {name} --image-pull-policy Never --restart Never --overrides {on_first} -- -V"
        ));
        let done =
            format!("wait pod {pod} --for jsonpath={{.status.phase}}=Succeeded --timeout 40s");
        let ended = cluster.try_kubectl(&done);
        let output = cluster.try_kubectl(&format!("logs {pod}"));
        let pods = cluster.kubectl(&format!("describe pod {pod}"));
        cluster.kubectl(&format!("delete pod {pod} --wait=false"));
        assert!(ended.status.success(), "{pods}");
        let output = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.trim(), format!("firedrill {}", env!("CARGO_PKG_VERSION")));
    }
}
