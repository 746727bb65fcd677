//! Tests of the workloads that are written for descriptions of APIs.

use serde_json::{Value, json};

use super::*;
use firedrill_scenario::Scenario;

fn load(files: &[(&str, &[u8])]) -> Result<Document, ApiError> {
    let mut read = |url: &Url, _| {
        let file = files.iter().find(|(name, _)| url.as_str() == format!("file:///api/{name}"));
        Ok(file.unwrap_or_else(|| panic!("{url} is read")).1.to_vec())
    };
    Document::load(Url::parse("file:///api/main.yaml").unwrap(), &mut read)
}

/// The valid scenario for a description, with each run of spaces as one.
fn scenario_of(document: &Document, resource: Option<&str>) -> String {
    let text = ApiWorkload::new(document, resource).unwrap().external_scenario("api");
    if let Err(errors) = Scenario::parse("s.yaml", &text, &[]) {
        panic!("{}\n{text}", errors[0].render());
    }
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_has(description: &Value, parts: &[&str]) -> String {
    let text =
        scenario_of(&load(&[("main.yaml", description.to_string().as_bytes())]).unwrap(), None);
    parts.iter().for_each(|part| assert!(text.contains(part), "{part}\n{text}"));
    text
}

fn content(schema: Value) -> Value {
    json!({"content": {"application/json": {"schema": schema}}})
}

/// An object that requires all these fields.
fn object(fields: Value) -> Value {
    json!({"required": fields.as_object().unwrap().keys().collect::<Vec<_>>(), "properties": fields})
}

fn stored() -> Value {
    object(json!({"id": {"type": "integer"}, "text": {"type": "string"}}))
}

fn post(body: Value) -> Value {
    json!({"post": {"requestBody": content(body), "responses": {"201": content(stored())}}})
}

/// An API of notes with a text and these further fields.
fn notes(mut fields: Value) -> Value {
    fields["text"] = json!({"type": "string"});
    let get = json!({"get": {"operationId": "read", "responses": {"200": content(stored())}}});
    json!({"openapi": "3.1.0", "paths": {"/notes": post(object(fields)), "/notes/{id}": get}})
}

#[test]
fn required_fields_get_their_examples_or_values_of_their_types() {
    let fields = json!({
        "count": {"type": "integer", "exclusiveMinimum": 4},
        "color": {"type": "string", "enum": ["red"]},
        "email": {"anyOf": [{"type": "null"}, {"type": "string", "format": "email"}]},
        "lines": {"type": "array", "items": object(json!({"sku": {"type": "string", "pattern": "^[A-Z]{3}$"}}))},
        "made": {"type": "string", "readOnly": true},
        "secret": {"type": "string"},
    });
    let expected = [
        "color: red",
        "count: 5",
        "\"{value}@example.com\"",
        "# CHECK: it must match ^[A-Z]{3}$",
        "{env: API_SECRET}",
        "capture: {note: \"$.id\"}",
        "{get: \"/notes/{note}\", value: \"$.text\"}",
        "- lost-writes",
    ];
    assert!(!assert_has(&notes(fields), &expected).contains("made"));
}

#[test]
fn parents_are_created_first_and_a_circle_ends() {
    let mut api = notes(json!({"folderId": {"type": "integer"}}));
    api["paths"]["/teams/{team}/folders"] = post(object(json!({"name": {"type": "string"}})));
    api["paths"]["/teams"] = post(object(json!({"folder_id": {"type": "integer"}})));
    let text = assert_has(
        &api,
        &["post: \"/teams/{team}/folders\"", "folderId: \"{folder}\"", "folder_id: 1 # CHECK"],
    );
    assert!(text.find("post: \"/teams\"").unwrap() < text.find("/folders").unwrap());
}

#[test]
fn read_is_found_by_a_link_a_location_or_a_list() {
    let mut api = notes(json!({}));
    let read = api["paths"].as_object_mut().unwrap().remove("/notes/{id}").unwrap();
    let list = object(
        json!({"next": {"type": "string", "format": "uri"}, "results": {"type": "array", "items": stored()}}),
    );
    api["paths"]["/notes"]["get"] = json!({"responses": {"200": content(list)}});
    assert_has(&api, &["elements:", "values: \"$.results[*].text\"", "next: \"$.next\""]);
    api["paths"]["/archive/{ref}"] = read.clone();
    api["paths"]["/notes"]["post"]["responses"]["201"]["links"] =
        json!({"it": {"operationId": "read", "parameters": {"ref": "$response.body#/meta/ref"}}});
    assert_has(&api, &["capture: {note: \"$.meta.ref\"}", "get: \"/archive/{note}\""]);
    api["paths"]["/notes/{id}"] = read;
    api["paths"]["/notes"]["post"]["responses"]["201"] = json!({"headers": {"Location": {}}});
    assert_has(&api, &["capture: {note: {header: Location}}"]);
}

#[test]
fn row_of_postgrest_is_selected_by_its_key() {
    let columns = json!({
        "id": {"type": "integer", "description": "<pk/>"},
        "done": {"type": "boolean", "default": false},
        "task": {"type": "string", "format": "text"},
    });
    let table = json!({"$ref": "#/definitions/todos"});
    let api = json!({"swagger": "2.0", "host": "0.0.0.0:3000", "definitions": {"todos": object(columns)}, "paths": {"/todos": {
        "get": {"parameters": [{"$ref": "#/parameters/rowFilter.todos.id"}], "responses": {"200": {"schema": {"type": "array", "items": table}}}},
        "post": {"parameters": [{"name": "todos", "in": "body", "schema": table}], "responses": {"201": {}}},
    }}});
    assert_has(
        &api,
        &[
            "url: \"http://127.0.0.1:3000\"",
            "return=representation",
            "json: {task: \"{value}\"}",
            "\"$[0].id\"",
            "/todos?id=eq.{todo}",
        ],
    );
}

#[test]
fn login_follows_the_security_scheme() {
    for (scheme, expected) in [
        (json!({"type": "http", "scheme": "bearer"}), "{Authorization: {env: API_AUTHORIZATION}}"),
        (
            json!({"type": "apiKey", "in": "header", "name": "X-Api-Key"}),
            "{X-Api-Key: {env: API_KEY}}",
        ),
        (
            json!({"type": "oauth2", "flows": {"password": {"tokenUrl": "token"}}}),
            "login: post: \"/token\"",
        ),
        (
            json!({"type": "oauth2", "flows": {"password": {"tokenUrl": "https://login.example/"}}}),
            "API_AUTHORIZATION",
        ),
    ] {
        let mut api = notes(json!({}));
        api["security"] = json!([{"own": []}]);
        api["components"] = json!({"securitySchemes": {"own": scheme}});
        assert_has(&api, &[expected]);
    }
}

#[test]
fn server_on_another_machine_is_only_a_comment() {
    let mut api = notes(json!({}));
    api["servers"] =
        json!([{"url": "https://api.example/{v}", "variables": {"v": {"default": "v2"}}}]);
    assert_has(
        &api,
        &[
            "# The description names https://api.example,",
            "url: http://localhost:8080 # CHECK",
            "\"/v2/notes\"",
        ],
    );
}

#[test]
fn texts_of_the_description_stay_text() {
    let fields = json!({
        "a: b\nsetup": {"type": "string", "format": "x", "pattern": "1\nsetup: [{run: [sh]}]"},
        "kind": {"type": "string", "example": "{token}"},
        "source": object(json!({"file": {"type": "string", "enum": ["/etc/passwd"]}})),
    });
    let document = load(&[("main.yaml", notes(fields).to_string().as_bytes())]).unwrap();
    let text = ApiWorkload::new(&document, None).unwrap().external_scenario("api");
    let mut scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
    assert!(
        scenario.setup.is_empty() && scenario.secrets().len() == 1 && !text.contains("{token}"),
        "{text}"
    );
}

#[test]
fn references_lead_to_files_but_not_to_other_hosts() {
    let api = notes(
        json!({"own": {"$ref": "types.yaml#/Size"}, "far": {"$ref": "http://other.example/types.yaml#/Size"}}),
    );
    let utf16: Vec<_> = "\u{feff}Size: {type: integer, example: 7}\r\n"
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let document =
        load(&[("main.yaml", api.to_string().as_bytes()), ("types.yaml", &utf16)]).unwrap();
    let text = scenario_of(&document, Some("notes/"));
    assert!(text.contains("own: 7") && text.contains("far: drill # CHECK"), "{text}");
}

#[test]
fn many_circular_schemas_give_a_short_scenario() {
    let next = |n: usize| json!({"$ref": format!("#/schemas/{}", n % 300)});
    let schema = |n| json!({"allOf": [next(n), next(n + 1), object(json!({"a": next(n + 1), "b": next(n + 2), "c": next(n + 3)}))]});
    let mut api = notes(json!({"tree": next(0)}));
    api["schemas"] = (0..300).map(schema).collect();
    assert!(assert_has(&api, &["contains itself"]).len() < 30_000);
}

#[test]
fn unusable_descriptions_name_the_cause() {
    let error = |bytes: &[u8]| {
        load(&[("main.yaml", bytes)])
            .and_then(|all| ApiWorkload::new(&all, Some("/other")))
            .unwrap_err()
    };
    assert_eq!(error(b"<!doctype html>"), ApiError::WebPage);
    assert_eq!(error(b"services: {}"), ApiError::NotOpenApi);
    assert_eq!(error(b""), ApiError::NotOpenApi);
    assert_eq!(error(b"openapi: 3.0.0"), ApiError::NoResource);
    assert_eq!(error(&vec![b' '; document::BYTES_MAX + 1]), ApiError::TooLarge);
    assert!(error(b"{\"openapi\": \n[").to_string().contains("line 2"));
    assert_eq!(
        error(notes(json!({})).to_string().as_bytes()),
        ApiError::UnknownResource("/other".into(), "/notes".into())
    );
}

fn get(answer: Value) -> Value {
    json!({"get": {"responses": {"200": content(answer)}}})
}

fn string() -> Value {
    json!({"type": "string"})
}

fn with_paths(paths: Value) -> Value {
    json!({"openapi": "3.1.0", "paths": paths})
}

/// An API with a write and a read at each of these paths.
fn resources(paths: &[&str], mut fields: Value) -> Value {
    let mut api = with_paths(json!({}));
    fields["text"] = string();
    for path in paths {
        api["paths"][path] = post(object(fields.clone()));
        api["paths"][format!("{path}/{{id}}")] = get(stored());
    }
    api
}

fn document_of(api: &Value) -> Document {
    load(&[("main.yaml", api.to_string().as_bytes())]).unwrap()
}

#[track_caller]
fn assert_refused(api: &Value, reason: &str) {
    let error = ApiWorkload::new(&document_of(api), None).unwrap_err();
    assert!(matches!(&error, ApiError::OnlyHarmful(list) if list.contains(reason)), "{error}");
}

#[test]
fn harm_is_recognized_by_the_path() {
    for (path, reason) in [
        ("/users", "account"),
        ("/roles", "rights"),
        ("/sshkeys", "rights"),
        ("/admin/notes", "settings"),
        ("/hooks/incoming", "settings"),
        ("/notes.update", "existing"),
        ("/imports", "command"),
    ] {
        assert_refused(&resources(&[path], json!({})), reason);
    }
    assert_has(&resources(&["/users/{user}/notes"], json!({})), &["insert"]);
}

#[test]
fn harm_is_recognized_by_the_fields() {
    for (field, reason) in [("pass", "account"), ("isAdmin", "rights"), ("port", "settings")] {
        assert_refused(&resources(&["/pilots"], json!({field: string()})), reason);
    }
    assert_refused(&notes(json!({"to": {"description": "A phone number"}})), "command");
}

#[test]
fn harm_is_recognized_by_the_summary() {
    for (summary, reason) in [
        ("Updates a lamp", "existing"),
        ("Restart a lamp", "command"),
        ("Dim all lamps", "command"),
    ] {
        let mut api = resources(&["/lamps"], json!({}));
        api["paths"]["/lamps"]["post"]["summary"] = summary.into();
        api["paths"]["/lamps"]["post"]["responses"] = json!({});
        assert_refused(&api, reason);
    }
}

#[test]
fn chosen_account_has_a_warning_a_random_password_and_no_privileges() {
    let fields = json!({
        "admin": {"type": "boolean", "example": true},
        "pass": {"type": "string", "example": "letmein"},
        "role": {"type": "string", "enum": ["owner", "guest"]},
    });
    let text = scenario_of(&document_of(&resources(&["/users"], fields)), Some("/users"));
    for part in ["# warning:", "admin: false", "Pw-{id}{uuid}", "role: guest # CHECK"] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn harmful_parent_stays_open_in_both_requests() {
    let api = resources(&["/users", "/users/{user}/notes"], json!({}));
    let text = assert_has(&api, &["/users/1/notes\" # CHECK", "/users/1/notes/{note}\" # CHECK"]);
    assert!(!text.contains("prepare"), "{text}");
}

#[test]
fn content_and_mentions_decide_the_rank() {
    assert_has(&resources(&["/hats", "/rooms/{id}/messages"], json!({})), &["post: \"/rooms/1/"]);
    let mut api = resources(&["/hats", "/horses"], json!({}));
    api["paths"]["/races"] = post(object(json!({"horse_id": string()})));
    assert_has(&api, &["post: \"/horses\""]);
}

#[test]
fn all_candidates_are_printed() {
    let paths: Vec<_> = (10..30).map(|n| format!("/hats{n}")).collect();
    let api = resources(&paths.iter().map(String::as_str).collect::<Vec<_>>(), json!({}));
    let advice = ApiWorkload::new(&document_of(&api), None).unwrap().advice.concat();
    assert!(paths.iter().all(|path| advice.contains(path)), "{advice}");
}

#[test]
fn each_write_has_a_new_id() {
    assert_has(
        &notes(json!({"id": {"type": "integer", "example": 1}})),
        &["id: \"{int32}\" # CHECK"],
    );
    let mut api = notes(json!({"noteId": string(), "slug": {"type": "string", "example": "a"}}));
    api["paths"]["/notes"]["post"]["responses"] = json!({});
    assert_has(&api, &["noteId: \"{uuid}\"", "slug: \"{value}\"", "get: \"/notes/{uuid}\""]);
}

#[test]
fn put_creates_under_a_new_id() {
    let mut api = with_paths(json!({"/notes/{id}": get(stored())}));
    api["paths"]["/notes/{id}"]["put"] = post(stored())["post"].take();
    api["paths"]["/notes/{id}"]["parameters"] =
        json!([{"name": "id", "in": "path", "schema": {"type": "integer"}}]);
    assert_has(&api, &["put: \"/notes/{int32}\"", "id: \"{int32}\"", "get: \"/notes/{int32}\""]);
    api["paths"]["/notes"]["put"] = post(stored())["post"].take();
    api["paths"]["/notes"]["put"]["summary"] = "Create a note".into();
    assert_has(&api, &["put: \"/notes\""]);
}

#[test]
fn id_with_its_collection_is_shortened() {
    let mut api = notes(json!({}));
    let name = json!({"type": "string", "description": "Format: notes/{note}"});
    api["paths"]["/notes"]["post"]["responses"]["201"] = content(object(json!({"id": name})));
    assert_has(&api, &["regex:", "?notes/(", "get: \"/notes/{note}\""]);
}

#[test]
fn reads_are_found_despite_extensions_and_verbs() {
    for (write, read, expected) in [
        ("/posts.json", "/posts/{id}.json", "/posts/{post}.json"),
        ("/notes/create", "/notes/{id}", "/notes/{note}"),
        ("/notes", "/note/{id}", "/note/{note}"),
        ("/talk.postMessage", "/talk.getMessage", "/talk.getMessage?msgId={message}"),
    ] {
        let mut api = with_paths(json!({write: post(stored()), read: get(stored())}));
        api["paths"][read]["parameters"] = json!([{"name": "msgId", "in": "query"}]);
        assert_has(&api, &[&format!("get: \"{expected}\"")]);
    }
}

#[test]
fn text_is_found_in_data_attributes() {
    let attributes = json!({"properties": {"text": string()}});
    let data = json!({"properties": {"type": {"enum": ["notes"]}, "attributes": attributes}});
    let body = json!({"properties": {"data": data}});
    let api = with_paths(json!({"/notes": post(body.clone()), "/notes/{id}": get(body)}));
    assert_has(&api, &["{attributes: {text: \"{value}\"}, type: notes}", "$.data.attributes.text"]);
}

#[test]
fn id_and_cursor_need_a_suitable_type() {
    let mut api = notes(json!({}));
    let answer = object(json!({"id": string(), "number": {"type": "integer"}}));
    api["paths"]["/notes"]["post"]["responses"]["201"] = content(answer);
    api["paths"]["/notes/{id}"]["parameters"] =
        json!([{"name": "id", "in": "path", "schema": {"type": "integer"}}]);
    assert_has(&api, &["{note: \"$.number\"}"]);

    let list = json!({"type": "array", "items": stored()});
    let page = object(json!({"has_next": {"type": "boolean"}, "next": string(), "notes": list}));
    let mut api = with_paths(json!({"/notes": get(page)}));
    api["paths"]["/notes"]["post"] = post(stored())["post"].take();
    api["paths"]["/notes"]["parameters"] = json!([{"name": "cursor", "in": "query"}]);
    assert_has(&api, &["{token: \"$.next\", query: cursor}"]);
}

#[test]
fn made_up_values_are_marked() {
    let time = json!({"type": "string", "format": "date-time", "example": "2001-01-01T00:00:00Z"});
    let api = notes(json!({
        "startsAt": time,
        "endsAt": time,
        "currency": string(),
        "kind": {"type": "string", "description": "'A' or 'B'"},
        "state": {"enum": ["STATE_UNSPECIFIED", "OPEN"]},
    }));
    assert_has(
        &api,
        &[
            "startsAt: \"2030-01-01T00:00:00Z\" # CHECK",
            "endsAt: \"2030-01-02T00:00:00Z\" # CHECK",
            "currency: EUR # CHECK",
            "kind: A # CHECK",
            "state: OPEN",
        ],
    );
}

#[test]
fn word_before_the_token_is_marked_and_reads_may_need_another_key() {
    let key = |text| {
        json!({
            "type": "apiKey", "in": "header", "name": "Authorization", "description": text,
        })
    };
    let mut api = notes(json!({}));
    api["security"] = json!([{}, {"writer": []}]);
    api["paths"]["/notes/{id}"]["get"]["security"] = json!([{"reader": []}]);
    api["components"]["securitySchemes"] =
        json!({"writer": key("Send: Token abc"), "reader": key("")});
    assert_has(&api, &["\"Token TOKEN\" # CHECK", "{env: API_AUTHORIZATION_FOR_READS}"]);
    let user = object(json!({"email": string(), "password": string()}));
    api["paths"]["/login"] = post(object(json!({"user": user})));
    api["paths"]["/login"]["post"]["responses"]["201"] =
        content(object(json!({"token": string()})));
    assert_has(&api, &["{user: {email: {env: API_USER}", "\"Token {token}\" # CHECK"]);
}

#[test]
fn forms_and_headers_have_only_texts() {
    let mut api = notes(json!({"tags": {"type": "array"}, "{run}": string()}));
    let write = &mut api["paths"]["/notes"]["post"];
    let body = write["requestBody"]["content"][endpoint::JSON].take();
    write["requestBody"]["content"] = json!({endpoint::FORM: body});
    let header = |name| json!({"name": name, "in": "header", "required": true, "example": 2});
    write["parameters"] = json!([header("Level"), header("Level"), header("X-User-Id")]);
    let text = assert_has(&api, &["tags: \"\" # CHECK", "Level: \"2\"", "{env: API_USER_ID}"]);
    assert!(!text.contains("{run}"), "{text}");
}

#[test]
fn path_of_the_server_is_not_repeated() {
    let mut api = resources(&["/api/notes"], json!({}));
    api["servers"] = json!([{"url": "/api"}]);
    assert_has(&api, &["post: \"/api/notes\""]);
}

#[test]
fn unknown_object_is_marked_and_among_many_settings_refused() {
    assert_has(&resources(&["/lamps", "/users"], json!({})), &["# CHECK: make sure"]);
    let paths = "/lamps /users /roles /keys /hosts /routes /zones /rules /pools";
    let api = resources(&paths.split(' ').collect::<Vec<_>>(), json!({}));
    assert_refused(&api, "/lamps (may change settings)");
}
