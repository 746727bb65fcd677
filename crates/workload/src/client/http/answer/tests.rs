//! Tests of selectors, and of the excerpts in errors.

use std::io::Write;

use super::*;

#[test]
fn answer_without_the_list_is_not_an_empty_list() {
    let count = |path, body| {
        Selector::json(path).unwrap().all(&Answer::of(body, &[])).ok().map(|all| all.len())
    };
    for (path, body, expected) in [
        ("$.m[*].text", r#"{"m": [{"text": "a"}, {"state": 1}, {"text": null}]}"#, Some(1)),
        ("$.m", r#"{"m": ["a", "b"]}"#, Some(2)),
        ("$['a-b'][*]", r#"{"a-b": []}"#, Some(0)),
        ("$.m[*].text", r#"{"m": null}"#, Some(0)),
        ("$.m.text", r#"{"m": null}"#, Some(0)),
        ("$[*].text", "[]", Some(0)),
        ("$..text", "{}", Some(0)),
        ("$.m[*].text", r#"{"error": "no database"}"#, None),
        ("$[*].text", r#"{"error": "no database"}"#, None),
        ("$.m[*].text", r#"{"m": "unavailable"}"#, None),
        ("$.m[*].text", r#"{"m": [{"text": "a"}"#, None),
        ("$.m[*].text", "", None),
        ("$.value", "{}", None),
        ("$.m[*].text", r#"{"m": null, "errors": [{"message": "no database"}]}"#, None),
        ("$.m[*].text", r#"{"m": [], "error": "no database"}"#, None),
        ("$.m[*].text", r#"{"m": [], "error": null, "errors": []}"#, Some(0)),
    ] {
        assert_eq!(count(path, body), expected, "{path} in {body}");
    }
}

#[test]
fn errors_without_data_are_no_success() {
    for (body, expected) in [
        (r#"{"errors": [{"message": "down"}], "data": null}"#, true),
        (r#"{"errors": [{"message": "down"}], "data": {"send": null}, "extensions": {}}"#, true),
        (r#"{"errors": [{"message": "down"}]}"#, true),
        (r#"{"errors": [{"message": "down"}], "data": {"room": 1, "users": null}}"#, false),
        (r#"{"errors": [], "data": null}"#, false),
        (r#"{"errors": [{"id": 7}], "total": 1}"#, false),
    ] {
        assert_eq!(Answer::of(body, &[]).has_only_errors(), expected, "{body}");
    }
}

#[test]
fn json_lines_are_a_list() {
    for (body, count) in [("", 0), ("{\"m\": 1}\n", 1), ("{\"m\": 1}\n{\"m\": 2}\n", 2)] {
        let answer = Answer::of(body, &[("content-type", "application/x-ndjson")]);
        assert_eq!(Selector::json("$[*].m").unwrap().all(&answer).unwrap().len(), count);
    }
}

#[test]
fn length_of_a_list_includes_items_without_the_field() {
    let answer = Answer::of(r#"{"m": [{"text": "a"}, {"photo": 1}]}"#, &[]);
    for path in ["$.m[*].text", "$.m[?@.text].text"] {
        assert_eq!(Selector::json(path).unwrap().list_length(&answer), Some(2), "{path}");
    }
}

#[test]
fn excerpt_hides_credentials_that_were_not_captured() {
    let body = r#"{"access_token": "abc", "jwt": "eyJhbGciOiJIUzI1NiJ9", "user": "drill"}"#;
    let excerpt = Answer::of(body, &[]).excerpt(true);
    assert_eq!(excerpt, r#"{"access_token":"<redacted>","jwt":"<redacted>","user":"drill"}"#);
    assert_eq!(Answer::of(&"é".repeat(999), &[]).excerpt(false).chars().count(), 303);
}

#[test]
fn gzip_must_be_complete_and_within_the_limit() {
    let mut encoder = flate2::write::GzEncoder::new(vec![], Default::default());
    encoder.write_all(&[b'x'; 1000]).unwrap();
    let packed = encoder.finish().unwrap();
    assert_eq!(decompress(&packed, 1000).unwrap().len(), 1000);
    assert!(matches!(decompress(&packed, 999), Err(AnswerError::TooLong(_))));
    let cut = decompress(&packed[..packed.len() - 1], 1000);
    assert!(matches!(cut, Err(AnswerError::InvalidGzip(_))));
}
