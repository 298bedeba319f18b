//! Checks without a cluster that the manual still fits the cases that follow it.

use std::fs;

use kraftlet_e2e::cluster::files::walk;
use kraftlet_e2e::manual::{PATTERN_START, check_output, code_blocks, is_excerpt, pages, read_page, split_page};
use kraftlet_e2e::repository;
use regex::Regex;
use serde_json::json;

#[test]
fn expected_output_is_the_pattern_or_else_the_sample() {
    let check = |after: &str, want: &str| {
        let page = format!("Run:\n\n```sh\ndate\n```\n{after}\nThen:\n\n```sh\ntrue\n```\n");
        let blocks = code_blocks(&page);
        assert_eq!(blocks[0].expected_output(), want);
        assert_eq!(blocks.last().unwrap().introduction, "Then:");
    };
    check("", "");
    check("```text\nMonday\n```\n", "Monday\n");
    check("<!-- the test expects:\n...day\n-->\n", "...day\n");
    check("<!-- the test expects:\n...day\n-->\n```text\nMonday\n```\n", "...day\n");
    check("\nIt can fail:\n\n```text\nno clock\n```\n", "");
}

#[test]
fn output_needs_all_lines_in_their_order() {
    let matches = |output| check_output("leader ..., 3 voters\nhealthy\n", output).is_ok();
    assert!(matches("leader 0, 3 voters\nepoch 1\nhealthy\n"));
    assert!(!matches("leader 0, 2 voters\nhealthy\n"));
    assert!(!matches("healthy\nleader 0, 3 voters\n"));
}

#[test]
fn excerpt_may_only_leave_things_out() {
    let pod = json!({"containers": [{"name": "kraftlet", "port": 9640}, {"name": "kafka", "port": 9092}]});
    assert!(is_excerpt(&json!({"containers": [{"name": "kafka"}]}), &pod));
    assert!(!is_excerpt(&json!({"containers": [{"name": "kafka", "port": 9640}]}), &pod));
    assert!(!is_excerpt(&json!({"volumes": []}), &pod));
}

#[test]
fn every_sample_matches_its_pattern() {
    let mut checked = 0;
    for page in pages().unwrap() {
        // Blocks in a numbered list are indented.
        let text = fs::read_to_string(&page).unwrap().replace("\n   ", "\n");
        let blocks = code_blocks(&text);
        let patterns = blocks.iter().filter(|block| block.pattern.is_some()).count();
        assert_eq!(patterns, text.matches(PATTERN_START).count(), "{page:?} has a pattern that follows no block");

        for block in blocks {
            let Some(sample) = block.sample else { continue };
            if let Some(pattern) = block.pattern {
                check_output(pattern, sample).unwrap_or_else(|error| panic!("{page:?}: {error}"));
                checked += 1;
            } else {
                assert!(!sample.contains("..."), "{page:?} shows a pattern as output:\n{sample}");
            }
        }
    }
    assert!(checked > 15, "found only {checked} samples");
}

#[test]
fn every_section_that_a_case_names_exists() {
    let link = Regex::new(r#""([a-z][\w/-]*\.md(?:#[^"{]+)?)""#).unwrap();
    let split = Regex::new(r#"split_page\((?:&format!\()?"([^"]+)"\)?,\s+"([^"]+)""#).unwrap();
    let cases = walk(&[repository().join("e2e/src/cases/kubernetes")]).unwrap();

    let mut checked = 0;
    for file in cases.keys().filter(|path| path.is_file()) {
        let code = expand_constants(&fs::read_to_string(file).unwrap());
        for found in link.captures_iter(&code) {
            read_page(found[1].trim_start_matches("docs/")).unwrap();
            checked += 1;
        }
        for found in split.captures_iter(&code) {
            split_page(&found[1], &found[2]).unwrap();
        }
    }
    assert!(checked > 60, "found only {checked} links");
}

/// Replaces `{GUIDE}` in format strings with the page that this constant names.
fn expand_constants(code: &str) -> String {
    let constant = Regex::new(r#"const (\w+): &str = "(\S+\.md)";"#).unwrap();
    let mut expanded = code.to_owned();
    for found in constant.captures_iter(code) {
        expanded = expanded.replace(&format!("{{{}}}", &found[1]), &found[2]);
    }
    expanded
}
