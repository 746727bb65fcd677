//! Tests of the workloads that are written for descriptions of APIs.

use serde_json::{Value, json};

use super::*;
use crate::Scenario;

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
    Vec::from_iter(text.split_whitespace()).join(" ")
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
    json!({"required": Vec::from_iter(fields.as_object().unwrap().keys()), "properties": fields})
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
        "password": {"type": "string"},
    });
    let expected = [
        "color: red",
        "count: 5",
        "\"{value}@example.com\"",
        "# CHECK: it must match ^[A-Z]{3}$",
        "{env: API_PASSWORD}",
        "capture: {note: \"$.id\"}",
        "{get: \"/notes/{note}\", value: \"$.text\"}",
        "- lost-writes",
    ];
    assert!(!assert_has(&notes(fields), &expected).contains("made"));
}

#[test]
fn parents_are_created_first_and_a_circle_ends() {
    let mut api = notes(json!({"folderId": {"type": "integer"}}));
    api["paths"]["/teams/{team}/folders"] = post(object(json!({"folder_id": {"type": "integer"}})));
    api["paths"]["/teams"] = post(object(json!({"name": {"type": "string"}})));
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
        (api["security"], api["components"]) =
            (json!([{"own": []}]), json!({"securitySchemes": {"own": scheme}}));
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
    let utf16 = Vec::from_iter(
        "\u{feff}Size: {type: integer, example: 7}\r\n".encode_utf16().flat_map(u16::to_le_bytes),
    );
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
