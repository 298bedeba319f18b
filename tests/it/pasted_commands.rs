//! The commands of the manual must work when they are pasted into the interactive zsh of a Mac.

use std::fs;

/// macOS lacks these programs and options.
const ONLY_ON_LINUX: [&str; 5] = ["sha256sum", "base64 -w", "sed -i ", "date -d", "grep -P"];

/// The first difference to bash on Linux in a block of commands.
fn obstacle(block: &str) -> Option<&'static str> {
    let commands = without_here_documents(block);
    let mut quote = None;
    let mut unquoted = String::new();
    let mut characters = commands.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (None | Some('"'), '\\') => _ = characters.next(),
            (None, '"' | '\'') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            (Some(_), ' ') if ends_with_assignment(&unquoted) => {
                return Some("zsh does not split a variable into words");
            }
            (Some(_), _) => {}
            (None, _) => unquoted.push(character),
        }
    }
    let words = Vec::from_iter(unquoted.split_whitespace());
    if words.iter().any(|word| word.starts_with('#')) {
        return Some("an interactive zsh has no comments");
    }
    if words.iter().any(|word| word.contains(['[', '*', '?']) && !["[", "$?"].contains(word)) {
        return Some("zsh fails on a pattern that matches no file");
    }
    ONLY_ON_LINUX.into_iter().find(|program| commands.contains(program))
}

fn ends_with_assignment(text: &str) -> bool {
    let name = text.lines().last().and_then(|line| line.strip_suffix('='));
    name.is_some_and(|name| name.chars().all(|c| c.is_alphanumeric() || c == '_'))
}

fn without_here_documents(block: &str) -> String {
    let mut commands = Vec::new();
    let mut lines = block.lines().map(str::trim);
    while let Some(line) = lines.next() {
        commands.push(line);
        if let Some(end) = line.split_once("<<").and_then(|(_, rest)| rest.split_whitespace().next()) {
            lines.find(|line| *line == end.trim_matches('\''));
        }
    }
    commands.join("\n")
}

#[test]
fn forms_that_fail_on_a_mac_are_found() {
    for block in ["kind load x # or y", "a='-x -y'\nls $a", "helm --set a[0]=1", "cat <<'E'\nx\nE\nsha256sum x"] {
        assert!(obstacle(block).is_some(), "{block}");
    }
    assert_eq!(obstacle("cat <<'E'\na: [1] # it's YAML\nE\nkubectl get -o jsonpath='{.a[0]} {.b}'"), None);
}

#[test]
fn manual_has_no_such_form() {
    let folders = [".", "docs", "docs/adopt", "docs/how-to", "docs/reference"];
    let files = folders.into_iter().flat_map(|folder| fs::read_dir(folder).unwrap()).map(|entry| entry.unwrap().path());
    for page in files.filter(|file| file.extension().is_some_and(|extension| extension == "md")) {
        for block in fs::read_to_string(&page).unwrap().split("```").filter_map(|part| part.strip_prefix("sh\n")) {
            assert_eq!(obstacle(block), None, "{}:\n{block}", page.display());
        }
    }
}
