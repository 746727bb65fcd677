//! Property tests: any input either parses or gives errors with positions. The parser never panics or hangs.

use super::*;
use proptest::prelude::*;

/// Checks that the text either parses, or gives a limited number of errors with valid positions.
fn parses_or_reports(text: &str, overrides: &[(String, String)]) -> Result<(), TestCaseError> {
    let Err(errors) = Scenario::parse("drill.yaml", text, overrides) else { return Ok(()) };
    prop_assert!(!errors.is_empty());
    prop_assert!(errors.len() <= 20 + overrides.len());
    for diagnostic in errors {
        prop_assert!(diagnostic.line >= 1 && diagnostic.column >= 1, "{:?}", diagnostic);
        prop_assert!(!diagnostic.message.is_empty(), "{:?}", diagnostic);
        let normalized = text.replace("\r\n", "\n").replace('\r', "\n");
        let lines = normalized.lines().count().max(1) as u32;
        let inside = diagnostic.file == "--set" || diagnostic.line <= lines;
        prop_assert!(inside, "line {} of {lines}: {:?}", diagnostic.line, diagnostic);
        prop_assert!(diagnostic.render().contains(&diagnostic.message));
    }
    Ok(())
}

fn seeds() -> impl Strategy<Value = String> {
    prop_oneof![
        Just(EXAMPLE.to_string()),
        Just(SMALL.to_string()),
        Just(include_str!("../../../starter/src/local.yaml").to_string()),
        Just(include_str!("../../../../scenarios/etcd-five.yaml").to_string()),
        Just(include_str!("../../../../scenarios/random-hour-in-small.yaml").to_string()),
    ]
}

fn fragment() -> impl Strategy<Value = String> {
    let fragments = [
        "{",
        "}",
        "[",
        "]",
        ": ",
        "- ",
        "\n",
        "  ",
        "&a ",
        "*a",
        "!!str ",
        "|\n",
        ">\n",
        "\"",
        "'",
        "#",
        "%",
        "---\n",
        "...\n",
        "\t",
        "null",
        "~",
        "1e999",
        "-1",
        "0x10",
        ".nan",
        "9999999999999999999",
        "zone: leader",
        "all",
        "5s..1s",
        "\u{feff}",
        "\u{0}",
        "\u{2028}",
        "\r",
        "<<: *a",
        "? ",
        ",",
    ];
    prop_oneof![prop::sample::select(fragments.to_vec()).prop_map(String::from), ".{0,6}"]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn mutated_scenario_parses_or_fails_with_a_position(
        text in seeds(),
        cuts in prop::collection::vec((any::<prop::sample::Index>(), 0..12_usize, fragment()), 1..6),
    ) {
        let mut chars: Vec<char> = text.chars().collect();
        for (index, removed, fragment) in cuts {
            let at = index.index(chars.len() + 1);
            let end = (at + removed).min(chars.len());
            chars.splice(at..end, fragment.chars());
        }
        parses_or_reports(&chars.into_iter().collect::<String>(), &[])?;
    }

    #[test]
    fn any_text_parses_or_fails_with_a_position(text in "(?s).{0,200}") {
        parses_or_reports(&text, &[])?;
    }

    #[test]
    fn any_override_parses_or_fails_with_a_position(
        path in prop_oneof![
            "[a-z.0-9]{0,20}",
            Just("faults.0.inject.kill.nodes".to_string()),
            Just("target.local.zones.dc1".to_string()),
            Just("checks.0".to_string()),
        ],
        value in prop_oneof![fragment(), "[0-9]{1,12}", Just("{a: [b]}".to_string())],
    ) {
        parses_or_reports(SMALL, &[(path, value)])?;
    }
}
