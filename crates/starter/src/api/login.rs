//! Turns the security scheme of a request into `headers` and `login`. Secrets come from the environment.

use serde_json::Value;

use super::endpoint::{Endpoint, Endpoints, FORM};
use super::request::{Request, Sample, comment};
use super::resource::Resource;
use super::schema::{entries, has_word, items, json_path};
use super::values;

const LABEL_GUESS: &str = "the word before the token is a guess";

/// How the clients identify themselves.
#[derive(Default)]
pub(super) struct Login {
    /// The fields of the client.
    pub fields: Request,
    /// What the user has to provide.
    pub advice: Vec<String>,
}

/// The kinds of schemes, the easiest for a drill first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Password,
    Bearer,
    Header,
    Basic,
    Cookie,
    Other,
}

fn kind_of(scheme: &Value) -> Kind {
    let is = |field: &str, text: &str| {
        scheme[field].as_str().is_some_and(|own| own.eq_ignore_ascii_case(text))
    };
    match () {
        () if token_url(scheme).is_some() => Kind::Password,
        () if is("scheme", "bearer") || is("type", "oauth2") || is("type", "openIdConnect") => {
            Kind::Bearer
        }
        () if is("in", "header") && is("name", "authorization") => Kind::Bearer,
        () if is("in", "header") => Kind::Header,
        () if is("scheme", "basic") || is("type", "basic") => Kind::Basic,
        () if is("in", "cookie") => Kind::Cookie,
        () => Kind::Other,
    }
}

/// Where OAuth 2 gives a token for a password, if that is at the API itself.
fn token_url(scheme: &Value) -> Option<&str> {
    let flow = if scheme["flow"] == "password" { scheme } else { &scheme["flows"]["password"] };
    flow["tokenUrl"].as_str().filter(|url| {
        !url.contains("//") && !url.contains(|c: char| c.is_whitespace() || "{#".contains(c))
    })
}

/// The choices of a request, the easiest first. Each has the schemes that it needs together.
fn choices<'a>(endpoint: &Endpoint<'a>) -> Vec<Vec<&'a Value>> {
    let document = endpoint.document;
    let root = &endpoint.document.root;
    let defined = root.get("securityDefinitions").unwrap_or(&root["components"]["securitySchemes"]);
    let choices = items(endpoint.operation.get("security").unwrap_or(&root["security"]));
    let choices = choices.map(|choice| {
        entries(choice).map(|(name, _)| document.resolve(&defined[name])).collect::<Vec<_>>()
    });
    let mut choices: Vec<_> = choices.into_iter().collect();
    // Where a login is optional, anonymous clients can rarely write.
    choices.sort_by_key(|all| (all.is_empty(), all.iter().map(|scheme| kind_of(scheme)).max()));
    choices
}

/// The word before the token in the header `Authorization`. For an API key, it is a guess from the scheme's text.
fn label(scheme: &Value) -> &'static str {
    let description = scheme["description"].as_str().unwrap_or_default();
    let is_shown = |word: &&str| {
        let is_quoted =
            ['"', '\'', '`'].iter().any(|quote| description.contains(&format!("{quote}{word}")));
        let is_example = description.split(['\n', ':']).any(|line| {
            let parts: Vec<_> = line.split_whitespace().collect();
            parts.len() == 2 && parts[0] == *word
        });
        scheme["type"] == "apiKey" && (is_quoted || is_example)
    };
    ["Bearer", "Token", "token", "JWT"].into_iter().find(is_shown).unwrap_or("Bearer")
}

/// The request that gives a token for a name and a password.
fn token_request(endpoints: &Endpoints, prefix: &str) -> Option<Request> {
    let is_login = |one: &&Endpoint| {
        one.method == "post"
            && !one.path.contains('{')
            && has_word(one.path, "login token signin authenticate")
    };
    endpoints.all.iter().filter(is_login).find_map(|endpoint| {
        let body = endpoint.body()?;
        let answer = endpoint.answer().fields();
        let names = ["access_token", "accessToken", "token", "access", "auth_token", "key", "jwt"];
        let (token, _) = names.iter().find_map(|name| {
            answer
                .iter()
                .find(|(path, field)| path.last() == Some(name) && field.kind() == "string")
        })?;
        let payload = endpoint.payload()?;
        let fields = payload.schema.properties();
        let user = ["username", "email", "login", "name"]
            .into_iter()
            .find(|name| fields.contains_key(name))?;
        fields.contains_key("password").then(|| {
            login_request(
                prefix.to_string() + endpoint.path,
                body.media_type == FORM,
                &payload.path,
                user,
                json_path("$", token),
            )
        })
    })
}

fn login_request(
    path: String,
    is_form: bool,
    wrappers: &[&str],
    user: &str,
    token: String,
) -> Request {
    let mut request = Request::default();
    let body = if is_form { "form" } else { "json" };
    request.set("post", Sample::text(path));
    let mut fields = Sample::object([
        (user, Sample::Env("API_USER".into())),
        ("password", Sample::Env("API_PASSWORD".into())),
    ]);
    if !is_form {
        for name in wrappers.iter().rev() {
            fields = Sample::object([(name, fields)]);
        }
    }
    request.set(body, fields);
    request.add("capture", "token", Sample::text(token));
    request
}

impl Login {
    /// The login for a resource. A read that does not accept the key of the write gets another one.
    pub fn of(resource: &mut Resource, endpoints: &Endpoints, prefix: &str) -> Login {
        let of_write = choices(&resource.create);
        let of_read = choices(&resource.read);
        let mut login = Login::default();
        let mut easiest = of_write.first().into_iter().chain(of_read.first());
        let Some(schemes) = easiest.find(|all| !all.is_empty()) else { return login };
        for scheme in schemes {
            login.add(scheme, endpoints, prefix);
        }
        if !of_read.contains(schemes) && !of_read.iter().any(Vec::is_empty) {
            for scheme in of_read
                .iter()
                .take(1)
                .flatten()
                .filter(|one| one["in"] == "header" && !schemes.contains(one))
            {
                let header = comment(scheme["name"].as_str().unwrap_or_default());
                let variable = values::variable(&header) + "_FOR_READS";
                login.advice.push(format!(
                    "set {variable} to the header {header} of reads, which need another key"
                ));
                resource.fetch.add("headers", &header, Sample::Env(variable));
            }
        }
        login
    }

    fn add(&mut self, scheme: &Value, endpoints: &Endpoints, prefix: &str) {
        let kind = kind_of(scheme);
        let name = comment(scheme["name"].as_str().unwrap_or_default());
        let of_oauth = token_url(scheme).map(|url| {
            let path = format!("/{}", url.trim_start_matches(['.', '/']));
            let path = if path.starts_with(prefix) { path } else { prefix.to_string() + &path };
            let mut request = login_request(path, true, &[], "username", "$.access_token".into());
            request.add("form", "grant_type", Sample::text("password"));
            request
        });
        let login = match of_oauth {
            None if kind == Kind::Bearer => token_request(endpoints, prefix),
            request => request,
        };
        if let Some(request) = login {
            self.fields.set("login", request.into());
            let header = format!("{} {{token}}", label(scheme));
            let header = if scheme["type"] == "apiKey" {
                Sample::Guess(header.into(), LABEL_GUESS.into())
            } else {
                Sample::text(header)
            };
            self.fields.add("headers", "Authorization", header);
            let advice = "set API_USER and API_PASSWORD to those of a user that exists in the \
                          drilled system";
            return self.advice.push(advice.into());
        }
        let (header, value) = match kind {
            Kind::Password | Kind::Bearer => {
                ("Authorization", format!("\"{} TOKEN\"", label(scheme)))
            }
            Kind::Basic => {
                ("Authorization", "\"Basic $(printf %s USER:PASSWORD | base64)\"".into())
            }
            Kind::Header => (name.as_str(), "your key".into()),
            Kind::Cookie => {
                ("Cookie", format!("\"{name}=VALUE\", or log in with `login` (docs/http.md)"))
            }
            Kind::Other => {
                return self.advice.push(format!(
                    "add the login `{name}` yourself; firedrill sends secrets \
                     only in headers and bodies"
                ));
            }
        };
        let variable = values::variable(header);
        self.advice.push(format!("set {variable} to {value}"));
        if kind == Kind::Bearer && scheme["type"] == "apiKey" {
            self.advice.push(format!("CHECK: {LABEL_GUESS}"));
        }
        self.fields.add("headers", header, Sample::Env(variable));
    }
}
