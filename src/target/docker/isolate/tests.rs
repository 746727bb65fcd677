//! Tests with models as `docker compose config` prints them.

use std::time::{Duration, SystemTime};

use super::*;
use crate::target::docker::occupied::Writer;

fn isolated(model: Value, occupied: &Occupied) -> Result<Isolated, String> {
    isolate(model, occupied, true)
}

fn writer(path: &Path) -> Occupied {
    let since = Some(SystemTime::now() - Duration::from_secs(86_400));
    let (container, project) = ("im-db-1".into(), Some("im".into()));
    let writers = vec![Writer { path: path.into(), container, project, since }];
    Occupied { writers, ..Occupied::default() }
}

#[test]
fn volumes_and_networks_become_project_owned() {
    let model = json!({
        "name": "im",
        "services": {"db": {"image": "x", "volumes": ["data:/data:rw", "old:/old"], "networks": {"corp": null}}},
        "volumes": {"data": {"name": "precious"}, "old": {"external": true, "name": "legacy"}},
        "networks": {"corp": {"external": true, "name": "corp"}, "edge": {"external": true, "name": "host"}},
    });
    let Isolated { model, notes } = isolated(model, &Occupied::default()).unwrap();
    assert_eq!(model.get("name"), None);
    assert_eq!(model["volumes"], json!({"data": {}, "old": {}}));
    let edge = json!({"external": true, "name": "host"});
    assert_eq!(model["networks"], json!({"corp": {}, "edge": edge}));
    assert_eq!(notes.len(), 2, "{notes:?}");
}

#[test]
fn container_name_becomes_a_network_alias() {
    let model = json!({"services": {
        "db": {"container_name": "im-db"},
        "web": {"container_name": "im-web", "networks": ["front"]},
        "log": {"network_mode": "container:im-db", "volumes_from": ["container:im-db:ro"]},
    }});
    let services = isolated(model, &Occupied::default()).unwrap().model["services"].clone();
    assert_eq!(services["db"], json!({"networks": {"default": {"aliases": ["im-db"]}}}));
    assert_eq!(services["web"], json!({"networks": {"front": {"aliases": ["im-web"]}}}));
    let log = json!({"network_mode": "service:db", "volumes_from": ["db:ro"]});
    assert_eq!(services["log"], log);
}

#[test]
fn joining_a_foreign_container_is_refused() {
    for service in [
        json!({"network_mode": "container:vpn"}),
        json!({"pid": "container:vpn"}),
        json!({"volumes_from": ["container:vpn"]}),
    ] {
        let refused = isolated(json!({"services": {"a": service}}), &Occupied::default());
        let why = refused.unwrap_err();
        assert!(why.contains("`vpn`") && why.contains("project:"), "{why}");
    }
    let reads = json!({"services": {"a": {"volumes_from": ["container:vpn:ro"]}}});
    assert!(isolated(reads, &Occupied::default()).is_ok());
}

#[test]
fn occupied_host_port_is_left_to_the_engine() {
    let ports = json!([
        "127.0.0.1:8080:80/tcp", "9000:9000", "53",
        {"published": "8080-8081", "target": 81}, {"published": 8443, "target": 443},
    ]);
    let model = json!({"services": {"web": {"ports": ports}}});
    let occupied = Occupied { ports: [(8080, "im-web-1".into())].into(), ..Occupied::default() };
    let Isolated { model, notes } = isolated(model, &occupied).unwrap();
    let ports = json!([
        "80/tcp", "9000:9000", "53", {"target": 81}, {"published": 8443, "target": 443},
    ]);
    assert_eq!(model["services"]["web"]["ports"], ports);
    assert!(notes[0].contains("8080") && notes[0].contains("im-web-1"), "{notes:?}");
}

#[test]
fn missing_folder_becomes_a_volume() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    std::fs::create_dir_all(folder.path().join("full/data")).unwrap();
    std::fs::create_dir(folder.path().join("empty")).unwrap();
    std::fs::write(folder.path().join("conf"), "x").unwrap();
    let volumes = json!([
        format!("{}:/a:rw", path("missing")), format!("{}:/b", path("full")),
        format!("{}:/c", path("empty")), format!("{}:/d", path("conf")), format!("{}:/e:ro", path("full")),
        {"type": "bind", "source": path("missing"), "target": "/f", "bind": {"create_host_path": true}},
        {"type": "bind", "source": path("missing"), "target": "/g", "bind": {}},
        {"type": "bind", "source": path("missing"), "target": "/h"},
        {"type": "bind", "source": path("missing"), "target": "/i", "read_only": true,
         "bind": {"create_host_path": false}},
    ]);
    let model = json!({"services": {"db": {"volumes": volumes}}});
    let Isolated { model, notes } = isolated(model, &Occupied::default()).unwrap();
    let mounts = &model["services"]["db"]["volumes"];
    for (at, target) in [(0, "a"), (5, "f"), (6, "g"), (7, "h")] {
        assert_eq!(mounts[at], json!(format!("folder-1:/{target}:nocopy")));
    }
    assert!(mounts[8].is_object(), "Compose reports the missing folder");
    assert_eq!(model["volumes"], json!({"folder-1": {}}));
    assert_eq!(notes, [format!("service db writes to {}, which contains data", path("full"))]);
}

#[test]
fn folder_that_a_running_container_writes_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("PG_VERSION"), "15").unwrap();
    let path = folder.path().canonicalize().unwrap();
    let mount = |mode: &str| {
        let volumes = json!([format!("{}:/data{mode}", path.display())]);
        json!({"services": {"db": {"volumes": volumes}}})
    };
    let why = isolated(mount(""), &writer(&path)).unwrap_err();
    assert!(why.contains("im-db-1") && why.contains("`project: im`"), "{why}");
    assert!(isolated(mount(":ro"), &writer(&path)).is_ok(), "it only reads");
    assert!(
        isolated(mount(""), &writer(&path.join("other"))).is_err(),
        "a folder that is gone is written to"
    );
    // The same folder, mounted through the driver options of a volume.
    let options = json!({"type": "none", "o": "bind", "device": path});
    let model = json!({
        "services": {"db": {"volumes": ["data:/data"]}},
        "volumes": {"data": {"driver_opts": options}},
    });
    assert!(isolated(model, &writer(&path)).unwrap_err().contains("volume data"));
}

#[test]
fn occupied_subnet_is_dropped_unless_addresses_are_fixed() {
    let occupied = Occupied {
        subnets: vec![("10.9.0.0/16".into(), "im_default".into())],
        ..Occupied::default()
    };
    let model = |own: Value| {
        let ipam = json!({"config": [{"subnet": "10.9.1.0/24"}]});
        json!({"services": {"db": {"networks": {"n": own}}}, "networks": {"n": {"ipam": ipam}}})
    };
    let free = isolated(model(Value::Null), &occupied).unwrap().model;
    assert_eq!(free["networks"]["n"], json!({}));
    let why = isolated(model(json!({"ipv4_address": "10.9.1.2"})), &occupied).unwrap_err();
    assert!(why.contains("im_default") && why.contains("10.9.1.0/24"), "{why}");
}

#[test]
fn built_image_is_named_after_the_project() {
    let service = json!({"build": {"context": "."}, "image": "im/app"});
    let model = json!({"services": {"app": service}});
    let built = isolated(model.clone(), &Occupied::default()).unwrap().model;
    assert_eq!(built["services"]["app"], json!({"build": {"context": "."}}));
    let occupied = Occupied { images: ["im/app:latest".into()].into(), ..Occupied::default() };
    assert_eq!(isolated(model, &occupied).unwrap().model["services"]["app"], service);
}
