//! Tests with models as `docker compose config` prints them.

use std::path::Path;
use std::time::{Duration, SystemTime};

use super::*;
use crate::api::used_resources::{Neighbour, Writer};

fn isolated(model: Value, used_resources: &UsedResources) -> Result<Isolated, ProjectError> {
    isolate(model, used_resources, &PinnedPorts::new(), &Sharing::default(), identity(), true)
}

fn identity() -> Identity<'static> {
    Identity { folder: Path::new("/shop"), project: Some("firedrill-1") }
}

fn writer(path: &Path) -> UsedResources {
    let started_at = Some(SystemTime::now() - Duration::from_secs(86_400));
    let container = "im-db-1".into();
    let project = Some("im".into());
    let writers = vec![Writer { path: path.into(), container, project, started_at }];
    UsedResources { writers, ..UsedResources::default() }
}

#[test]
fn service_of_a_provider_is_refused() {
    let model = json!({"services": {"api": {"image": "x"}, "db": {"provider": {"type": "cloud"}}}});
    let error = isolated(model, &UsedResources::default()).unwrap_err();
    assert!(matches!(error, ProjectError::HasProvider { service } if service == "db"));
}

#[test]
fn volumes_and_networks_become_project_owned() {
    let model = json!({
        "name": "im",
        "services": {"db": {"image": "x", "volumes": ["data:/data:rw", "old:/old"], "networks": {"corp": null}}},
        "volumes": {"data": {"name": "precious"}, "old": {"external": true, "name": "legacy"}},
        "networks": {"corp": {"external": true, "name": "corp"}, "edge": {"external": true, "name": "host"}},
    });
    let Isolated { model, notes, .. } = isolated(model, &UsedResources::default()).unwrap();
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
    let mut services = isolated(model, &UsedResources::default()).unwrap().model["services"].take();
    for service in services.as_object_mut().unwrap().values_mut() {
        service.as_object_mut().unwrap().remove("labels");
    }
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
        let result = isolated(json!({"services": {"a": service}}), &UsedResources::default());
        let message = result.unwrap_err().to_string();
        assert!(message.contains("`vpn`") && message.contains("project:"), "{message}");
    }
    let reads = json!({"services": {"a": {"volumes_from": ["container:vpn:ro"]}}});
    assert!(isolated(reads, &UsedResources::default()).is_ok());
}

#[test]
fn occupied_host_port_is_left_to_the_engine() {
    let ports = json!([
        "127.0.0.1:8080:80/tcp", "9000:9000", "53",
        {"published": "8080-8081", "target": 81}, {"published": 8443, "target": 443},
    ]);
    let model = json!({"services": {"web": {"ports": ports}}});
    let used_resources =
        UsedResources { ports: [(8080, "im-web-1".into())].into(), ..UsedResources::default() };
    let Isolated { model, notes, .. } = isolated(model, &used_resources).unwrap();
    let ports = json!([
        "127.0.0.1::80/tcp", "9000:9000", "53", {"target": 81}, {"published": 8443, "target": 443},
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
    let Isolated { model, notes, .. } = isolated(model, &UsedResources::default()).unwrap();
    let mounts = &model["services"]["db"]["volumes"];
    for (index, target) in [(0, "a"), (5, "f"), (6, "g"), (7, "h")] {
        assert_eq!(mounts[index], json!(format!("folder-1:/{target}:nocopy")));
    }
    assert!(mounts[8].is_object(), "Compose reports the missing folder");
    assert_eq!(model["volumes"], json!({"folder-1": {}}));
    let copied = ["conf", "empty", "full"].map(path).join(", ");
    assert_eq!(notes, [format!("the drill uses its own copy of {copied}")]);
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
    let message = isolated(mount(""), &writer(&path)).unwrap_err().to_string();
    assert!(message.contains("im-db-1") && message.contains("`project: im`"), "{message}");
    assert!(isolated(mount(":ro"), &writer(&path)).is_ok(), "it only reads");
    assert!(
        isolated(mount(""), &writer(&path.join("other"))).is_err(),
        "a folder that is gone is written to"
    );
}

#[test]
fn file_that_a_running_container_writes_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().canonicalize().unwrap().join("app.db");
    std::fs::write(&file, "rows").unwrap();
    let model = |path: &Path| json!({"services": {"db": {"volumes": [format!("{}:/data", path.display())]}}});
    assert!(isolated(model(&file), &writer(&file)).unwrap_err().to_string().contains("im-db-1"));
}

#[test]
fn volume_keeps_no_driver_that_could_write_to_existing_storage() {
    let nfs = json!({"driver_opts": {"type": "nfs", "o": "addr=192.0.2.1", "device": ":/a"}});
    let memory = json!({"driver": "local", "driver_opts": {"type": "tmpfs", "device": "tmpfs"}});
    let mounts = ["nfs:/a", "bind:/b", "plugin:/c:ro", "memory:/d", "read:/e:ro"];
    let model = json!({
        "services": {"db": {"volumes": mounts, "volume_driver": "rexray"}},
        "volumes": {
            "nfs": nfs, "read": nfs, "memory": memory, "plugin": {"driver": "rexray"},
            "bind": {"driver": "local", "driver_opts": {"type": "none", "o": "bind", "device": "/srv"}},
        },
    });
    let Isolated { model, notes, .. } = isolated(model, &UsedResources::default()).unwrap();
    let expected = json!({"nfs": {}, "bind": {}, "plugin": {}, "memory": memory, "read": nfs});
    assert_eq!(model["volumes"], expected);
    assert_eq!(model["services"]["db"]["volumes"], json!(mounts));
    assert_eq!(notes.len(), 3, "{notes:?}");
}

fn with_taken_port() -> UsedResources {
    let host = host::Host { addresses: [[10, 9, 0, 1].into()].into(), ..Default::default() };
    UsedResources { ports: [(6379, "im-db-1".into())].into(), host, ..UsedResources::default() }
}

#[test]
fn pinned_port_is_published_even_if_it_is_taken() {
    let ports = json!(["10.9.0.1:6379:6379/tcp", "6379:1", {"published": 6379, "target": 2}]);
    let model = json!({"services": {"db": {"ports": ports}}});
    for port in [6379, 16000] {
        let copy = isolate(
            model.clone(),
            &with_taken_port(),
            &[(6379, port)].into(),
            &Sharing::default(),
            identity(),
            true,
        );
        let long = json!({"published": port.to_string(), "target": 2});
        let ports = json!([format!("10.9.0.1:{port}:6379/tcp"), format!("{port}:1"), long]);
        assert_eq!(copy.unwrap().model["services"]["db"]["ports"], ports);
    }
}

#[test]
fn configuration_that_names_a_moved_port_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("app.yml");
    std::fs::write(&file, "redis:\n  host: 10.9.0.1\n  port: 6379\n").unwrap();
    let copy = |app: &Value, used_resources: &UsedResources| {
        let services = json!({"app": app, "db": {"ports": ["6379:6379"]}});
        let configs = json!({"inline": {"content": "server 10.9.0.1:6379"}, "own": {"file": file}});
        isolated(json!({"services": services, "configs": configs}), used_resources)
    };
    for app in [
        json!({"environment": {"URL": "redis://host.docker.internal:6379"}}),
        json!({"command": ["--replicaof", "10.9.0.1", "6379"]}),
        json!({"entrypoint": "app gw:6379", "extra_hosts": ["gw:host-gateway"]}),
        json!({"command": "app localhost:6379", "network_mode": "host"}),
        json!({"configs": [{"source": "inline"}]}),
        json!({"configs": ["own"]}),
        json!({"volumes": [format!("{}:/etc/app:ro", folder.path().display())]}),
    ] {
        let message = copy(&app, &with_taken_port()).unwrap_err().to_string();
        assert!(message.contains("service `app`") && message.contains("im-db-1"), "{message}");
        assert!(copy(&app, &UsedResources::default()).is_ok(), "the port is free");
    }
    let settings = json!({"command": "--listen 0.0.0.0:6379 db:6379 localhost:6379 10.9.0.1:80"});
    assert_eq!(copy(&settings, &with_taken_port()).unwrap().changes.announced, None);
    let announces = json!({"environment": {"ADVERTISED_LISTENERS": "PLAIN://localhost:6379"}});
    assert!(copy(&announces, &with_taken_port()).unwrap().changes.announced.is_some());
}

#[test]
fn fixed_address_in_an_external_network_is_dropped_unless_a_service_names_it() {
    let model = |command: &str| {
        let db = json!({"networks": {"corp": {"ipv4_address": "10.9.0.5", "aliases": ["a"]}}});
        let services = json!({"db": db, "app": {"command": command}});
        json!({"services": services, "networks": {"corp": {"external": true}}})
    };
    let copy = isolated(model("app db"), &UsedResources::default()).unwrap().model;
    assert_eq!(copy["services"]["db"]["networks"]["corp"], json!({"aliases": ["a"]}));
    let message =
        isolated(model("app 10.9.0.5:80"), &UsedResources::default()).unwrap_err().to_string();
    assert!(message.contains("10.9.0.5") && message.contains("network corp"), "{message}");
}

#[test]
fn occupied_subnet_is_dropped_unless_addresses_are_fixed() {
    let used_resources = UsedResources {
        subnets: vec![("10.9.0.0/16".into(), "im_default".into())],
        ..UsedResources::default()
    };
    let model = |settings: Value| {
        let ipam = json!({"config": [{"subnet": "10.9.1.0/24"}]});
        json!({"services": {"db": {"networks": {"n": settings}}}, "networks": {"n": {"ipam": ipam}}})
    };
    let free = isolated(model(Value::Null), &used_resources).unwrap().model;
    assert_eq!(free["networks"]["n"], json!({}));
    let fixed = json!({"ipv4_address": "10.9.1.2"});
    let first_copy = |settings| isolated(model(settings), &UsedResources::default()).unwrap();
    assert!(first_copy(fixed.clone()).has_fixed_addresses);
    assert!(!first_copy(Value::Null).has_fixed_addresses);
    let message = isolated(model(fixed), &used_resources).unwrap_err().to_string();
    assert!(message.contains("im_default") && message.contains("10.9.1.0/24"), "{message}");
}

#[test]
fn built_image_is_named_after_the_project() {
    let service = json!({"build": {"context": "."}, "image": "im/app"});
    let model = json!({"services": {"app": service, "worker": {"image": "im/app:latest"}}});
    let built = isolated(model.clone(), &UsedResources::default()).unwrap().model;
    let app = &built["services"]["app"];
    assert_eq!((&app["build"], app.get("image")), (&json!({"context": "."}), None));
    assert_eq!(built["services"]["worker"], built["services"]["app"]);
    let used_resources =
        UsedResources { images: ["im/app:latest".into()].into(), ..UsedResources::default() };
    assert_eq!(
        isolated(model, &used_resources).unwrap().model["services"]["app"]["image"],
        "im/app"
    );
}

#[test]
fn mounts_that_overlap_on_the_host_overlap_in_the_copies() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().canonicalize().unwrap();
    for name in ["app/data", "app/results", "settings"] {
        std::fs::create_dir_all(root.join(name)).unwrap();
    }
    let _socket = std::os::unix::net::UnixListener::bind(root.join("socket")).unwrap();
    let at = |mounts: &[&str]| -> Vec<String> {
        mounts.iter().map(|mount| mount.replace('@', &root.display().to_string())).collect()
    };
    let model = json!({"services": {
        "app": {"volumes": at(&["@/app:/app", "@/app/logs:/logs", "@/socket:/socket", "/dev:/dev"])},
        "db": {"volumes": at(&["@/app/data:/data", "@/settings:/settings:ro"])},
        "web": {"volumes": at(&["@/app/data:/static:ro", "@:/all:ro"])},
    }});
    let sharing = Sharing { shared: vec![root.join("app/results")], needs_paths: false };
    let used = UsedResources::default();
    let Isolated { mut model, folders, .. } =
        isolate(model, &used, &PinnedPorts::new(), &sharing, identity(), true).unwrap();
    assert_eq!(folders.copied, [root.join("app")].into());
    assert!(folders.empty().eq(&["app/logs", "app/results"].map(|name| root.join(name))));

    folders.redirect(&mut model, Path::new("/copy"));
    let mounts = |service: &str| model["services"][service]["volumes"].clone();
    let app = [
        "/copy@/app:/app",
        "/copy@/app/logs:/logs",
        "@/socket:/socket",
        "/dev:/dev",
        "@/app/results:/app/results:rw",
    ];
    assert_eq!(mounts("app"), json!(at(&app)));
    assert_eq!(mounts("db"), json!(at(&["/copy@/app/data:/data", "@/settings:/settings:ro"])));
    let web = [
        "/copy@/app/data:/static:ro",
        "@:/all:ro",
        "/copy@/app:/all/app:ro",
        "@/app/results:/all/app/results:ro",
    ];
    assert_eq!(mounts("web"), json!(at(&web)));
}

#[test]
fn writable_root_of_the_host_is_refused() {
    let model = json!({"services": {"agent": {"volumes": ["/:/host"]}}});
    let message = isolated(model, &UsedResources::default()).unwrap_err().to_string();
    assert!(message.contains("`share_folders: [/]`"), "{message}");
}

/// A project whose service has routes, and with `has_proxy` its own Traefik.
fn routed(has_proxy: bool) -> Value {
    let labels = json!({"traefik.http.routers.web.rule": "Host(`a`)", "traefik.docker.network": "edge", "dc": "1"});
    let mut model = json!({
        "services": {"web": {"labels": labels}},
        "networks": {"front": {"name": "edge", "external": true}},
    });
    if has_proxy {
        model["services"]["lb"] = json!({
            "image": "traefik:3",
            "command": ["--providers.docker.network=shop_default"],
            "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
        });
    }
    model
}

fn next_to(neighbour: Neighbour) -> UsedResources {
    let neighbour = Neighbour { name: "other-1".into(), ..neighbour };
    UsedResources { neighbours: vec![neighbour], ..UsedResources::default() }
}

#[test]
fn routes_are_hidden_from_the_proxies_of_others() {
    let proxy = next_to(Neighbour { is_proxy: true, uses_engine: true, ..Neighbour::default() });
    let Isolated { model, uses_engine, .. } = isolated(routed(false), &proxy).unwrap();
    assert_eq!(model["services"]["web"]["labels"], json!({"dc": "1", "traefik.enable": "false"}));
    assert!(!uses_engine);
}

#[test]
fn service_with_several_networks_is_reached_in_that_of_the_proxy() {
    let mut model = routed(true);
    model["services"]["web"] = json!({"networks": {"default": null, "front": null}});
    model["services"]["lb"]["networks"] = json!({"front": null});
    let model = isolated(model, &UsedResources::default()).unwrap().model;
    assert_eq!(model["services"]["web"]["labels"]["traefik.docker.network"], "firedrill-1_front");
}

#[test]
fn own_proxy_gets_the_networks_of_the_drill_and_runs_only_alone() {
    let Isolated { model, uses_engine, .. } =
        isolated(routed(true), &next_to(Neighbour::default())).unwrap();
    assert_eq!(model["services"]["web"]["labels"]["traefik.docker.network"], "firedrill-1_front");
    assert_eq!(
        model["services"]["lb"]["command"][0],
        "--providers.docker.network=firedrill-1_default"
    );
    assert!(uses_engine);

    let none = Neighbour::default;
    for (neighbour, expected) in [
        (Neighbour { is_proxy: true, uses_engine: true, ..none() }, "other-1 would adopt them"),
        (Neighbour { has_routes: true, ..none() }, "adopt the running container other-1"),
        (
            Neighbour { project: Some("shop".into()), folder: Some("/shop".into()), ..none() },
            "`project: shop`",
        ),
    ] {
        let message = isolated(routed(true), &next_to(neighbour)).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}
