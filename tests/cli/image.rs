//! Tests that registries accept and return the agent's image, built from the real binary.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use firedrill_testkit::Home;
use firedrill_testkit::images::{Registry, for_arm64, stripped_binary};
use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::{certificates, connect_proxy, ports};

#[test]
fn registry_receives_the_image_once_and_returns_it_intact() {
    let home = Home::new();
    let Some(registry) = Registry::start(&home, "") else { return };
    let binary = stripped_binary(&home);
    let other = for_arm64(&home, &binary);
    let reference = format!("127.0.0.1:{}/firedrill/agent:1", registry.port);
    let push = format!("image --tag {reference} --push --binary {}", binary.display());
    home.run(&push).expect(0, &["2 blobs sent, 0 already present", "for amd64"]);
    home.run(&push).expect(0, &["0 blobs sent, 2 already present"]);
    home.run(&format!("{push} --binary {}", other.display()))
        .expect(0, &["2 blobs sent, 2 already present", "for amd64, arm64"]);
}

fn challenge(realm: &str, service: &str) -> Response {
    let bearer = format!("Bearer realm=\"{realm}\",service=\"{service}\"");
    Response::status(401).header("www-authenticate", bearer)
}

mod long {
    use super::*;

    #[test]
    fn push_uses_the_credentials_of_docker_login() {
        let home = Home::new();
        let users = "drill:$2b$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a\n";
        let users = home.write("users", users);
        let wants = format!("auth: {{htpasswd: {{realm: r, path: {}}}}}\n", users.display());
        let Some(registry) = Registry::start(&home, &wants) else { return };
        let host = format!("127.0.0.1:{}", registry.port);
        let binary = stripped_binary(&home);
        let push = || {
            let push = format!("image --tag {host}/agent:1 --push --binary {}", binary.display());
            let mut command = home.command(&push);
            command.env("DOCKER_CONFIG", home.path("docker"));
            let path = std::env::var("PATH").unwrap();
            command.env("PATH", format!("{}:{path}", home.path("bin").display()));
            home.run_command(command)
        };
        push().expect(3, &["does not exist)", &format!("docker login {host}")]);
        for (auth, code, expected) in [
            ("ZHJpbGw6d3Jvbmc=", 3, "with the credentials from Docker's configuration"),
            ("ZHJpbGw6c2VjcmV0", 0, "2 blobs sent"),
        ] {
            let config = format!(r#"{{"auths": {{"{host}": {{"auth": "{auth}"}}}}}}"#);
            home.write("docker/config.json", &config);
            push().expect(code, &[expected]);
        }

        // A credential helper, as for ECR, with an answer for this registry only.
        let helper = home.write(
            "bin/docker-credential-lab",
            &format!(
                "#!/bin/sh\n[ \"$1\" = get ] && [ \"$(cat)\" = {host} ] || {{ echo expired; exit 1; }}\n\
                 echo '{{\"ServerURL\": \"{host}\", \"Username\": \"drill\", \"Secret\": \"secret\"}}'\n"
            ),
        );
        std::fs::set_permissions(&helper, PermissionsExt::from_mode(0o755)).unwrap();
        let helpers = format!(r#"{{"credHelpers": {{"{host}": "lab"}}}}"#);
        for (config, code, expected) in [
            (helpers.as_str(), 0, "0 blobs sent, 2 already present"),
            (r#"{"credsStore": "lab"}"#, 0, "0 blobs sent, 2 already present"),
            (
                r#"{"credsStore": "lost"}"#,
                3,
                "cannot run the credential helper docker-credential-lost",
            ),
        ] {
            home.write("docker/config.json", config);
            push().expect(code, &[expected]);
        }
        home.write("bin/docker-credential-lab", "#!/bin/sh\necho expired\nexit 1\n");
        home.write("docker/config.json", &helpers);
        push().expect(3, &["docker-credential-lab failed", "expired"]);
    }

    #[test]
    fn token_is_requested_with_the_password_and_sent_only_to_the_registry() {
        let storage = MockServer::always(Response::status(201));
        let tokens = MockServer::always(Response::json(r#"{"token": "permitted"}"#));
        let realm = tokens.url() + "/token";
        let upload = storage.url() + "/up?state=x";
        let server = MockServer::start(move |request| {
            match (request.header("authorization"), request.method.as_str()) {
                (Some("Bearer permitted"), "HEAD") => Response::status(404),
                (Some("Bearer permitted"), "POST") => {
                    Response::status(202).header("location", &upload)
                }
                (Some("Bearer permitted"), "PUT") => Response::status(201),
                _ => challenge(&realm, "a registry"),
            }
        });
        let registry = server.address();
        let home = Home::new();
        home.write(
            "docker/config.json",
            &format!(r#"{{"auths": {{"{registry}": {{"auth": "YTpi"}}}}}}"#),
        );
        let binary = stripped_binary(&home);
        let push = format!("image --tag {registry}/a/b:1 --push --binary {}", binary.display());
        let mut command = home.command(&push);
        command.env("DOCKER_CONFIG", home.path("docker"));
        home.run_command(command).expect(0, &["2 blobs sent"]);

        let [token] = &tokens.requests()[..] else { panic!("not one request: {tokens:?}") };
        assert_eq!(token.line(), "GET /token?scope=repository:a/b:pull,push&service=a%20registry");
        assert_eq!(token.header("authorization"), Some("Basic YTpi"));
        assert_eq!(storage.requests().len(), 2);
        for upload in storage.requests() {
            assert!(
                upload.line().starts_with("PUT /up?state=x&digest=sha256:"),
                "{}",
                upload.line()
            );
            assert_eq!(upload.header("authorization"), None, "the token is only for the registry");
        }
        let requests = server.requests();
        assert!(requests.iter().all(|r| r.header("authorization") != Some("Basic YTpi")));
        assert_eq!(requests.last().unwrap().line(), "PUT /v2/a/b/manifests/1");
    }

    #[test]
    fn identity_token_is_exchanged_for_an_access_token() {
        let tokens = MockServer::always(Response::json(r#"{"access_token": "permitted"}"#));
        let realm = tokens.url() + "/oauth2/token";
        let server = MockServer::start(move |request| match request.header("authorization") {
            Some("Bearer permitted") => Response::status(201),
            _ => challenge(&realm, "acr"),
        });
        let registry = server.address();
        let home = Home::new();
        // `az acr login` writes a user name without a password.
        let login = r#"{"auth": "MDAwMDAwMDA6", "identitytoken": "a+b"}"#;
        home.write("docker/config.json", &format!(r#"{{"auths": {{"{registry}": {login}}}}}"#));
        let binary = stripped_binary(&home);
        let push = format!("image --tag {registry}/a:1 --push --binary {}", binary.display());
        let mut command = home.command(&push);
        command.env("DOCKER_CONFIG", home.path("docker"));
        home.run_command(command).expect(0, &["2 already present"]);
        let form = "grant_type=refresh_token&client_id=firedrill&refresh_token=a%2Bb&\
                    scope=repository:a:pull,push&service=acr";
        let [token] = &tokens.requests()[..] else { panic!("not one request: {tokens:?}") };
        assert_eq!(token.line(), "POST /oauth2/token");
        assert_eq!(token.header("content-type"), Some("application/x-www-form-urlencoded"));
        assert_eq!((token.body.as_str(), token.header("authorization")), (form, None));
    }

    /// The registry has a name that only the proxy knows.
    #[test]
    fn image_is_pushed_through_a_proxy() {
        let home = Home::new();
        certificates::make(&home.path(""));
        let [pem, key] = ["server.pem", "server.key"].map(|name| home.path(name));
        let tls = format!(", tls: {{certificate: {}, key: {}}}", pem.display(), key.display());
        let Some(registry) = Registry::serve(&home, &tls, "") else { return };
        let (proxy, requests) = connect_proxy::start(registry.port);
        let push = |proxy: &str| {
            let binary = home.path("firedrill");
            let name = "shop.example:5000/agent:1";
            let push = format!("image --tag {name} --push --binary {}", binary.display());
            let mut command = home.command(&push);
            command.env("SSL_CERT_FILE", home.path("ca.pem"));
            command.env("HTTPS_PROXY", proxy).env_remove("NO_PROXY").env_remove("no_proxy");
            home.run_command(command)
        };
        stripped_binary(&home);
        push(&proxy.to_string()).expect(0, &["2 blobs sent"]);
        assert_eq!(requests.recv().unwrap(), "CONNECT shop.example:5000 HTTP/1.1");
        push("socks5://127.0.0.1:9").expect(3, &["HTTPS_PROXY", "only through an `http://` proxy"]);
        drop(registry);
    }

    #[test]
    fn invalid_image_commands_are_reported() {
        let home = Home::new();
        let expected = ["--tar <FILE>", "--docker", "--push"];
        home.run("image --tag a/b:1").expect(2, &expected);
        home.run("image --tag a/b:1 --docker --push").expect(2, &["cannot be used with"]);
        home.run("image --tag a/b --docker").expect(2, &["`a/b` has no tag"]);
        let foreign = for_arm64(&home, Path::new("/bin/sh"));
        home.run(&format!("image --tag a:1 --tar x --binary {}", foreign.display()))
            .expect(2, &["it is not a static binary", "a machine for arm64"]);
        let this_binary = env!("CARGO_BIN_EXE_firedrill");
        home.run(&format!("image --tag a:1 --tar x --binary {this_binary} --binary {this_binary}"))
            .expect(2, &["two binaries are for amd64"]);
        // A closed port.
        let port = ports::one();
        home.run(&format!(
            "image --tag 127.0.0.1:{port}/a:1 --push --binary {}",
            stripped_binary(&home).display()
        ))
        .expect(3, &["no registry answers at http://127.0.0.1", "refused"]);
        assert!(!home.path("x").exists());
    }
}
