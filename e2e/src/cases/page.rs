//! Tests the agent's web page in a real browser: layout on small screens, contrast in light and dark colour schemes,
//! and the content security policy.

use std::path::PathBuf;
use std::process::Command;
use std::{fs, thread};

use anyhow::{Context, Result, anyhow};

use crate::cases::monitoring::run_tests;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::apt::BROWSER;
use crate::process::output_of;
use crate::repository;
use crate::testbed::programs::target_folder;

/// The name of a colour scheme, and the Blink setting that selects it.
const SCHEMES: [(&str, &str); 2] = [("light", "preferredColorScheme=1"), ("dark", "preferredColorScheme=0")];

/// Widths in pixels: a phone, a desktop, and the 320 pixels of WCAG 2.2 (1.4.10).
const WIDTHS: &str = "390,1200,320";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Source, "source/page-in-browser", 6, run)
            .exclusive("cargo")
            .needs_programs(&[BROWSER]),
    ]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let browser = BROWSER.find().with_context(|| BROWSER.advice())?;
    let browser = &browser.display().to_string();
    run_tests(context, "page::")?;
    let mut pages: Vec<PathBuf> =
        fs::read_dir(target_folder().join("tmp/page"))?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    pages.retain(|page| page.extension().is_some_and(|extension| extension == "html"));
    context.verify("the tests have written pages", !pages.is_empty())?;
    // In parallel, because most of the time is the start of the browser.
    thread::scope(|scope| {
        let pages = &pages;
        let checks = SCHEMES.map(|scheme| scope.spawn(move || check_pages(context, browser, scheme, pages)));
        checks.into_iter().try_for_each(|check| check.join().map_err(|_| anyhow!("a check has panicked"))?)
    })
}

/// Checks each page with `e2e/page.html`, which shows it in a frame.
fn check_pages(
    context: &CaseContext<'_>,
    browser: &str,
    (scheme, setting): (&str, &str),
    pages: &[PathBuf],
) -> Result<()> {
    let inspector = repository().join("e2e/page.html");
    for page in pages {
        let url = format!("file://{}?page=file://{}", inspector.display(), page.display());
        let url = format!("{url}&widths={WIDTHS}&scheme={scheme}");
        let dom = browse(context, browser, scheme, setting, &url)?;
        // The script of the page has written its result to this element.
        let result = dom.split_once("<pre id=\"found\">").and_then(|(_, rest)| rest.split('<').next());
        let result = result.unwrap_or_default();
        let name = page.file_stem().unwrap_or_default().to_string_lossy();
        let claim = format!("the page {name} passes all checks of e2e/page.html with the {scheme} colour scheme");
        context.verify_observed(&claim, result == "passed", result)?;
    }
    Ok(())
}

/// Opens `url` and returns the DOM after its scripts have run. Each colour scheme has its own browser profile. The
/// browser's sandbox is disabled, because it does not work for root or in containers. All pages are local files of this
/// repository.
fn browse(context: &CaseContext<'_>, browser: &str, scheme: &str, setting: &str, url: &str) -> Result<String> {
    let profile = context.folder.join(scheme);
    let mut command = Command::new("timeout");
    command.args(["300", browser, "--headless", "--no-sandbox", "--disable-gpu", "--hide-scrollbars"]);
    command.args(["--allow-file-access-from-files", "--virtual-time-budget=5000"]);
    command.arg(format!("--user-data-dir={}", profile.display())).arg(format!("--blink-settings={setting}"));
    output_of(command.args(["--window-size=1400,1000", "--dump-dom", url]))
}
