//! Checks rules for the source: the order of the modules, and which files may do I/O.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use kraftlet::base::{NamedEnum, Reason};
use syn::visit::{self, Visit};
use syn::{ItemMod, ItemUse, UseTree};

/// The last line in the header of each file that uses the clock, the disk, the network or random numbers.
const IO_MARK: &str = "//! This file does I/O.\n";

/// A source file and its text.
struct Source {
    path: PathBuf,
    text: String,
}

impl Source {
    /// `["kafka", "uuid"]` for `src/kafka/uuid.rs`; a `mod.rs` has the name of its folder.
    fn module(&self) -> Vec<String> {
        let inside = self.path.strip_prefix(root().join("src")).unwrap().with_extension("");
        let mut parts: Vec<String> =
            inside.iter().map(|part| part.to_str().unwrap().to_owned()).filter(|part| part != "mod").collect();
        parts.retain(|part| part != "lib");
        parts
    }

    fn name(&self) -> String {
        self.path.strip_prefix(root()).unwrap().display().to_string()
    }

    /// The lines before `mod tests`, without comments, with their numbers.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = self.text.lines().enumerate().map(|(index, line)| (index + 1, line));
        lines
            .take_while(|(_, line)| !line.ends_with("mod tests {") && !line.ends_with("mod testing {"))
            .filter(|(_, line)| !line.trim().starts_with("//"))
    }

    fn may_do_io(&self) -> bool {
        self.text.contains(IO_MARK)
    }
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn sources() -> Vec<Source> {
    sources_in("src")
}

fn sources_in(folder: &str) -> Vec<Source> {
    let mut folders = vec![root().join(folder)];
    let mut sources = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                sources.push(Source { text: fs::read_to_string(&path).unwrap(), path });
            }
        }
    }
    assert!(sources.len() > 40, "found only {} files: is this the right folder?", sources.len());
    sources.sort_by(|a, b| a.path.cmp(&b.path));
    sources
}

/// The modules that the `mod` lines of a file name, in their order.
fn listed_modules(file: &Path) -> Vec<String> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let names = text.lines().filter_map(|line| {
        let (visibility, name) = line.trim().strip_suffix(';')?.split_once("mod ")?;
        ["", "pub ", "pub(crate) ", "pub(super) "].contains(&visibility).then(|| name.to_owned())
    });
    names.collect()
}

/// The position of every module in the total order that lib.rs and the mod.rs files define.
fn module_positions() -> BTreeMap<Vec<String>, Vec<usize>> {
    let mut positions = BTreeMap::new();
    let mut pending = vec![(Vec::<String>::new(), Vec::<usize>::new(), root().join("src/lib.rs"))];
    while let Some((module, position, file)) = pending.pop() {
        for (index, name) in listed_modules(&file).into_iter().enumerate() {
            let child = [module.clone(), vec![name.clone()]].concat();
            let child_position = [position.clone(), vec![index]].concat();
            let folder = root().join("src").join(child.iter().collect::<PathBuf>());
            pending.push((child.clone(), child_position.clone(), folder.join("mod.rs")));
            positions.insert(child, child_position);
        }
    }
    positions
}

/// The paths that begin with `crate` in a file, without those of its tests.
#[derive(Default)]
struct CratePaths(Vec<Vec<String>>);

impl CratePaths {
    fn of(source: &Source) -> Vec<Vec<String>> {
        let mut paths = Self::default();
        // The tests end a file (clippy::items_after_test_module), and parsing them takes seconds.
        let code = source.text.split("\n#[cfg(test)]\nmod tests {").next().unwrap();
        paths.visit_file(&syn::parse_file(code).unwrap());
        paths.0
    }

    fn add(&mut self, path: Vec<String>) {
        if path.first().is_some_and(|root| root == "crate") {
            self.0.push(path.into_iter().skip(1).collect());
        }
    }

    fn add_use(&mut self, mut path: Vec<String>, tree: &UseTree) {
        match tree {
            UseTree::Path(part) => {
                path.push(part.ident.to_string());
                self.add_use(path, &part.tree);
            }
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.add_use(path.clone(), tree)),
            UseTree::Name(name) => self.add([path, vec![name.ident.to_string()]].concat()),
            UseTree::Rename(name) => self.add([path, vec![name.ident.to_string()]].concat()),
            _ => self.add(path),
        }
    }
}

impl<'ast> Visit<'ast> for CratePaths {
    fn visit_item_mod(&mut self, module: &'ast ItemMod) {
        if !module.attrs.iter().any(|attribute| attribute.path().is_ident("cfg")) {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_use(&mut self, item: &'ast ItemUse) {
        self.add_use(Vec::new(), &item.tree);
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        self.add(path.segments.iter().map(|segment| segment.ident.to_string()).collect());
        visit::visit_path(self, path);
    }
}

fn assert_none(violations: &[String], rule: &str) {
    assert!(violations.is_empty(), "{rule}:\n{}", violations.join("\n"));
}

#[test]
fn modules_use_only_modules_listed_above() {
    let positions = module_positions();
    let mut violations = Vec::new();
    let mut checked = 0;
    for source in sources() {
        let Some(own) = positions.get(&source.module()) else { continue };
        for path in CratePaths::of(&source) {
            let used = (1..=path.len()).rev().find_map(|length| positions.get(&path[..length]));
            let is_inside = |used: &Vec<usize>| used.starts_with(own) && source.path.ends_with("mod.rs");
            checked += usize::from(used.is_some());
            if used.is_some_and(|used| used >= own && !own.starts_with(used) && !is_inside(used)) {
                violations.push(format!("{}: crate::{}", source.name(), path.join("::")));
            }
        }
    }
    assert!(checked > 2000, "found only {checked} paths");
    assert_none(&violations, "uses a module that lib.rs or mod.rs lists later");
}

#[test]
fn modules_of_e2e_use_only_modules_listed_above() {
    let modules = listed_modules(&root().join("e2e/src/lib.rs"));
    let position = |name: &str| modules.iter().position(|module| module == name);
    let mut violations = Vec::new();
    let mut checked = 0;
    for source in sources_in("e2e/src") {
        let name = source.name();
        let Some(own) = name.split(['/', '.']).nth(2).and_then(position) else { continue };
        for (number, line) in source.code() {
            let used = line.strip_prefix("use crate::").unwrap_or_default();
            let used = used.split("::").next().unwrap().split(['{', '}', ',', ' ', ';']);
            for used in used.filter_map(position) {
                checked += 1;
                if used > own {
                    violations.push(format!("{name}:{number}: {line}"));
                }
            }
        }
    }
    assert!(checked > 200, "found only {checked} imports");
    assert_none(&violations, "uses a module that e2e/src/lib.rs lists later");
}

#[test]
fn files_of_a_module_are_private() {
    // The folders of `base` and the operations have their own exports, and serde needs the other two as modules.
    let public = ["base/yaml", "base/reporting", "base/disk", "base/network"];
    let for_serde = ["base/reporting/json_format", "base/reporting/open_enum"];
    let mut found = Vec::new();
    for source in sources().iter().filter(|source| !source.module().is_empty()) {
        for (_, line) in source.code() {
            let name = line.strip_prefix("pub mod ").or_else(|| line.strip_prefix("pub(crate) mod "));
            if let Some(name) = name.filter(|name| *name != "testing;") {
                found.push(format!("{}/{}", source.module().join("/"), name.trim_end_matches(';')));
            }
        }
    }
    let operations = listed_modules(&root().join("src/operations/mod.rs"));
    found.retain(|module| operations.iter().all(|name| *module != format!("operations/{name}")));
    assert_eq!(found, [public.as_slice(), &for_serde].concat(), "export the items in the `pub use` block instead");
}

#[test]
fn files_that_comments_name_exist() {
    let mut named = Vec::new();
    for source in sources() {
        let paths = source.text.split('`').filter(|text| text.starts_with("src/") && text.ends_with(".rs"));
        named.extend(paths.map(str::to_owned));
    }
    assert!(named.len() > 10, "found only {named:?}");
    named.retain(|path| !root().join(path).exists());
    assert_none(&named, "no such file");
}

#[test]
fn every_file_is_in_a_mod_list() {
    let positions = module_positions();
    let unlisted: Vec<String> = sources()
        .iter()
        .filter(|source| !source.module().is_empty() && source.name() != "src/main.rs")
        .filter(|source| !positions.contains_key(&source.module()))
        .map(Source::name)
        .collect();
    assert_none(&unlisted, "not in a `mod` list");
}

#[test]
fn imports_are_absolute_and_grouped_by_module() {
    let mut violations = Vec::new();
    for source in sources() {
        let mut modules = BTreeSet::new();
        for (number, line) in source.code() {
            let group = line.strip_prefix("use ").and_then(|path| path.split_once("::{"));
            if line.contains("super::") || group.is_some_and(|(module, _)| !modules.insert(module)) {
                violations.push(format!("{}:{number}: {}", source.name(), line.trim()));
            }
        }
    }
    assert_none(&violations, "write one `use crate::module::file::{A, B};` for each module");
}

#[test]
fn only_marked_files_do_io() {
    const IO_NAMES: &[&str] = &[
        "std::fs",
        "std::net::Tcp",
        "std::env",
        "std::process",
        "SystemTime::now",
        "Instant::now",
        "tokio::",
        "SystemRandom",
        "nix::",
        "println!",
        "print!(",
        "eprintln!",
        "steady_now(",
        "print_note(",
        "tracing::",
        "disk::read(",
        "disk::apply(",
        "read_file(",
    ];
    let mut violations = Vec::new();
    for source in sources().iter().filter(|source| !source.may_do_io()) {
        for (number, line) in source.code() {
            if let Some(name) = IO_NAMES.iter().find(|name| line.contains(**name)) {
                violations.push(format!("{}:{number}: {name}", source.name()));
            }
        }
    }
    assert_none(&violations, "a pure file does I/O; pass the value as an argument, or mark the file in its header");

    // A false mark would exempt a verdict.
    let mut marked = sources();
    marked.retain(|source| {
        source.may_do_io() && ["src/quorum/", "src/health/"].iter().any(|name| source.name().starts_with(name))
    });
    marked.retain(|source| !source.code().any(|(_, line)| IO_NAMES.iter().any(|name| line.contains(name))));
    assert_none(&Vec::from_iter(marked.iter().map(Source::name)), "a file does no I/O; remove its mark");
}

#[test]
fn no_open_tasks_ignored_tests_or_sleeps() {
    let forbidden = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("#[ig", "nore"),
        concat!("thread::", "sleep"),
        concat!("park_", "timeout"),
    ];
    let mut files = sources();
    // Each of these files has one loop that polls for a condition.
    let wait_files = ["e2e/src/wait.rs", "tests/it/support/wait.rs"].map(|file| root().join(file));
    let mut folders = ["tests", "e2e/src", "e2e/tests"].map(|folder| root().join(folder)).to_vec();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") && !wait_files.contains(&path) {
                files.push(Source { text: fs::read_to_string(&path).unwrap(), path });
            }
        }
    }
    for file in wait_files {
        let sleeps = fs::read_to_string(&file).unwrap().matches(forbidden[3]).count();
        assert_eq!(sleeps, 1, "{} sleeps in one place", file.display());
    }
    let mut violations = Vec::new();
    for source in files {
        for (index, line) in source.text.lines().enumerate() {
            if forbidden.iter().any(|text| line.contains(text)) {
                violations.push(format!("{}:{}: {}", source.name(), index + 1, line.trim()));
            }
        }
    }
    assert_none(&violations, "finish the task, or wait for a condition");
}

#[test]
fn severity_is_not_written_as_text() {
    let mut violations = Vec::new();
    for source in sources().iter().filter(|source| source.name() != "src/base/finding.rs") {
        let lines = source.code().filter(|(_, line)| line.contains("\"warning: ") || line.contains("\"note: "));
        violations.extend(lines.map(|(number, _)| format!("{}:{number}", source.name())));
    }
    assert_none(&violations, "use a Finding, or Severity::label");
}

#[test]
fn every_reason_is_used() {
    // These files are modules of tests.
    let is_code = |source: &&Source| {
        !["testing.rs", "scenarios.rs", "stop_tests.rs"].iter().any(|name| source.path.ends_with(name))
    };
    let sources = sources();
    let lines = sources.iter().filter(is_code).flat_map(Source::code);
    let paths = lines.flat_map(|(_, line)| line.split("Reason::").skip(1));
    let used: BTreeSet<&str> =
        paths.filter_map(|rest| rest.split(|char: char| !char.is_alphanumeric()).next()).collect();
    let unused = Reason::ALL.iter().filter(|reason| !used.contains(reason.name()));
    assert_none(&unused.map(Reason::to_string).collect::<Vec<_>>(), "no code has this reason");
}
