//! Tests that a Docker engine can load, pull and run the agent's image, built from the real binary.

use std::fs;

use firedrill_testkit::Home;
use firedrill_testkit::containers;
use firedrill_testkit::images::{Registry, for_arm64, name, stripped_binary};

/// Returns the output of `docker run NAME -V`, and removes the image.
fn version_in_docker(name: &str) -> String {
    let output = containers::docker(&format!("run --rm --network none {name} -V"));
    containers::docker(&format!("image rm {name}"));
    output
}

#[test]
fn docker_pulls_the_pushed_image() {
    if !containers::engine() {
        return;
    }
    let home = Home::new();
    let Some(registry) = Registry::start(&home, "") else { return };
    let binary = stripped_binary(&home);
    let other = for_arm64(&home, &binary);
    let reference = format!("127.0.0.1:{}/firedrill/agent:1", registry.port);
    let binary = binary.display();
    let other = other.display();
    home.run(&format!("image --tag {reference} --push --binary {binary} --binary {other}"))
        .expect(0, &["for amd64, arm64"]);
    // From a multi-platform index, the engine pulls the image for its own platform and verifies each digest.
    containers::docker(&format!("pull --quiet {reference}"));
    let version = format!("firedrill {}", env!("CARGO_PKG_VERSION"));
    assert_eq!(version_in_docker(&reference), version);
}

mod long {
    use super::*;

    #[test]
    fn docker_loads_the_image_from_a_file_and_directly() {
        if !containers::engine() {
            return;
        }
        let home = Home::new();
        let binary = stripped_binary(&home);
        let version = format!("firedrill {}", env!("CARGO_PKG_VERSION"));
        let other = for_arm64(&home, &binary);
        for more in [String::new(), format!(" --binary {}", other.display())] {
            let binary = format!("--binary {}{more}", binary.display());
            let name = name("filed");
            let tar = format!("image --tag {name} --tar image.tar {binary}");
            home.run(&tar).expect(0, &[&name, "image.tar", "sha256:"]);
            let first = fs::read(home.path("image.tar")).unwrap();
            home.run(&tar).expect(0, &[]);
            assert!(first == fs::read(home.path("image.tar")).unwrap(), "same binary, same bytes");
            containers::docker(&format!(
                "load --quiet --input {}",
                home.path("image.tar").display()
            ));
            assert_eq!(version_in_docker(&name), version);
        }
        let name = name("loaded");
        let direct = format!("image --tag {name} --docker --binary {}", binary.display());
        home.run(&direct).expect(0, &[&name, "loaded into the Docker engine", "for amd64"]);
        assert_eq!(version_in_docker(&name), version);
    }
}
