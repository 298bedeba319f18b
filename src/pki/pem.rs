//! PEM (RFC 7468): returns all blocks of a text, or the number of the line that is malformed.
//!
//! Parsers that look for boundaries only at the start of a line may skip a block without an error, if files are
//! concatenated without a line break, begin with a byte order mark, or have lost a line. The missing certificate then
//! shows up later as an unknown issuer. Therefore a boundary is recognized anywhere in a line, and a malformed one is
//! an error. Only lines that are comments are skipped.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::pki::file_form;

pub(crate) struct PemBlock {
    /// The line of its `-----BEGIN`, counted from 1.
    pub(crate) line: usize,
    pub(crate) label: PemLabel,
    /// The decoded bytes; empty if the key is encrypted.
    pub(crate) der: Zeroizing<Vec<u8>>,
}

/// The supported types of blocks. Any other type may hold the main content of the file, so it is an error and not
/// ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PemLabel {
    Certificate,
    /// A certificate with the trust settings of OpenSSL.
    TrustedCertificate,
    Pkcs7,
    CertificateRequest,
    /// Only [`pem_blocks_with_crls`] returns it.
    Crl,
    PrivateKey(PrivateKeyFormat),
    /// Written by OpenSSL next to a key. Key and certificate contain the same data.
    Parameters,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PrivateKeyFormat {
    Pkcs8,
    Pkcs1,
    Sec1,
    /// With a password: as PKCS#8, or with a header (RFC 1421).
    Encrypted,
}

/// The unsupported types that a message names. Any other text after BEGIN may be part of a key.
const OTHER_LABELS: [&str; 5] = ["X509 CRL", "OPENSSH PRIVATE KEY", "DSA PRIVATE KEY", "RSA PUBLIC KEY", "PKCS12"];

impl PemLabel {
    fn parse(label: &[u8]) -> Option<Self> {
        Some(match label {
            b"CERTIFICATE" | b"X509 CERTIFICATE" => Self::Certificate,
            b"TRUSTED CERTIFICATE" => Self::TrustedCertificate,
            b"PKCS7" | b"CMS" | b"PKCS #7 SIGNED DATA" => Self::Pkcs7,
            b"CERTIFICATE REQUEST" | b"NEW CERTIFICATE REQUEST" => Self::CertificateRequest,
            b"X509 CRL" => Self::Crl,
            b"PRIVATE KEY" => Self::PrivateKey(PrivateKeyFormat::Pkcs8),
            b"RSA PRIVATE KEY" => Self::PrivateKey(PrivateKeyFormat::Pkcs1),
            b"EC PRIVATE KEY" => Self::PrivateKey(PrivateKeyFormat::Sec1),
            b"ENCRYPTED PRIVATE KEY" => Self::PrivateKey(PrivateKeyFormat::Encrypted),
            b"EC PARAMETERS" | b"DH PARAMETERS" | b"PUBLIC KEY" => Self::Parameters,
            _ => return None,
        })
    }
}

/// Parses every block, and ignores text between blocks. An error has the number of the malformed line and not its text,
/// which may be part of a key.
pub(crate) fn pem_blocks(text: &[u8]) -> Result<Vec<PemBlock>, String> {
    parse_blocks(text, |label| *label != PemLabel::Crl)
}

pub(crate) fn pem_blocks_with_crls(text: &[u8]) -> Result<Vec<PemBlock>, String> {
    parse_blocks(text, |_| true)
}

/// Whether the text ends in the middle of the first hyphens or letters of a boundary, which the parser takes for text.
pub(crate) fn ends_in_boundary(text: &[u8]) -> bool {
    let text = significant_text(text);
    let last_line = text.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    !last_line.is_empty() && b"-----BEGIN".starts_with(last_line)
}

fn parse_blocks(text: &[u8], is_supported: fn(&PemLabel) -> bool) -> Result<Vec<PemBlock>, String> {
    let text = significant_text(text);
    let mut rest = PemScanner { text: &text, line: 1 };
    let mut blocks = Vec::new();
    while let Some((_, begin)) = rest.next_boundary()? {
        let line = begin.line;
        let malformed = |what: &str| format!("line {line}: PEM block {what}");
        if !begin.is_begin {
            return Err(malformed("has an END line and no BEGIN line"));
        }
        let Some(label) = PemLabel::parse(begin.label).filter(is_supported) else {
            let name = OTHER_LABELS.iter().find(|name| name.as_bytes() == begin.label);
            let name = name.map(|name| format!("{name} ")).unwrap_or_default();
            return Err(malformed(&format!("{name}is neither a certificate nor a private key of a supported type")));
        };
        let body = match rest.next_boundary()? {
            Some((body, end)) if !end.is_begin && end.label == begin.label => body,
            _ => return Err(malformed("has a BEGIN line and no matching END line")),
        };
        let encrypted = PemLabel::PrivateKey(PrivateKeyFormat::Encrypted);
        // A key that is encrypted by a header has the same label as an unencrypted one.
        blocks.push(if label == encrypted || find(body, b"Proc-Type:").is_some() {
            PemBlock { line, label: encrypted, der: Zeroizing::default() }
        } else {
            PemBlock { line, label, der: decode(body, line)? }
        });
    }
    Ok(blocks)
}

/// The message for a file whose `blocks` do not have what is `wanted`. It names the form of the file, if that is known.
pub(crate) fn describe_missing(wanted: &str, file: &[u8], blocks: &[PemBlock]) -> String {
    let other_der = file_form::is_der(file).then_some("it is DER that is encrypted or has other content");
    match file_form::unreadable_form(file).or(other_der) {
        Some(form) if blocks.is_empty() => format!("no {wanted} found: {form}"),
        Some(_) | None => format!("no {wanted} found"),
    }
}

/// The text without comments, with the same numbers of lines.
///
/// PEM is ASCII, so dropping the zero bytes decodes it from UTF-16, which Windows PowerShell writes. Unlike a decoder,
/// this also works if `>>` has appended UTF-16 to a file in another encoding.
fn significant_text(file: &[u8]) -> Zeroizing<Vec<u8>> {
    // Allocated at once, because a buffer that grows leaves copies of a key in memory.
    let mut text = Zeroizing::new(Vec::with_capacity(file.len()));
    for line in file.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
        let start = text.len();
        text.extend(line.iter().filter(|byte| **byte != 0));
        if text.get(start..).is_some_and(is_comment) {
            text.truncate(start);
            text.extend(line.last().filter(|end| **end == b'\n'));
        }
    }
    text
}

/// Spaces or a byte order mark may come first. A line of base64 can begin with two slashes, but no space follows them.
fn is_comment(line: &[u8]) -> bool {
    let start = line.iter().position(u8::is_ascii_graphic).unwrap_or_default();
    matches!(line.split_at(start).1, [b'#' | b';', ..] | [b'/', b'/', b' ', ..])
}

/// `-----BEGIN label-----` or `-----END label-----`.
struct PemBoundary<'a> {
    line: usize,
    is_begin: bool,
    label: &'a [u8],
}

/// The rest of the text, and the number of its first line.
struct PemScanner<'a> {
    text: &'a [u8],
    line: usize,
}

const HYPHENS: &[u8] = b"-----";

impl<'a> PemScanner<'a> {
    /// Returns the next boundary and the text before it.
    fn next_boundary(&mut self) -> Result<Option<(&'a [u8], PemBoundary<'a>)>, String> {
        // Matching two hyphens finds a boundary that has lost some of its five, but not a name such as BACK-END.
        let marks = [&b"--BEGIN"[..], b"--END"];
        let found = marks.into_iter().filter_map(|mark| Some((find(self.text, mark)?, mark)));
        let Some((at, mark)) = found.min_by_key(|(at, _)| *at) else { return Ok(None) };
        let before = self.take(at + 2);
        let line = self.line;
        let incomplete =
            || format!("line {line}: PEM boundary is incomplete, expected five hyphens before and after it");
        let before = before.strip_suffix(HYPHENS).ok_or_else(incomplete)?;
        self.take(mark.len() - 2);
        let label = find(self.text, HYPHENS).map(|end| self.take(end)).ok_or_else(incomplete)?;
        if label.contains(&b'\n') {
            return Err(incomplete());
        }
        self.take(HYPHENS.len());
        Ok(Some((before, PemBoundary { line, is_begin: mark == b"--BEGIN", label: label.trim_ascii() })))
    }

    fn take(&mut self, count: usize) -> &'a [u8] {
        let (taken, rest) = self.text.split_at(count);
        self.text = rest;
        self.line += lines(taken);
        taken
    }
}

/// One block with lines of 64 characters.
pub(crate) fn encode(label: &str, der: &[u8]) -> Zeroizing<String> {
    let body = Zeroizing::new(STANDARD.encode(der));
    // Allocated at once, because a string that grows leaves copies of a key in memory.
    let mut pem = Zeroizing::new(String::with_capacity(body.len() + body.len() / 64 + 2 * label.len() + 64));
    pem.push_str(&format!("-----BEGIN {label}-----"));
    for line in body.as_bytes().chunks(64) {
        pem.extend(["\n", str::from_utf8(line).expect("base64 is ASCII")]);
    }
    pem.push_str(&format!("\n-----END {label}-----\n"));
    pem
}

/// `line` is the number of the first line of `body`.
fn decode(body: &[u8], line: usize) -> Result<Zeroizing<Vec<u8>>, String> {
    let malformed = |line| format!("line {line}: PEM block is not valid base64");
    let is_foreign = |byte: &u8| !byte.is_ascii_alphanumeric() && !byte.is_ascii_whitespace() && !b"+/=".contains(byte);
    if let Some(at) = body.iter().position(is_foreign) {
        return Err(malformed(line + lines(body.split_at(at).0)));
    }
    // Allocated at once, because a buffer that grows leaves copies of a key in memory.
    let mut packed = Zeroizing::new(Vec::with_capacity(body.len()));
    packed.extend(body.iter().filter(|byte| !byte.is_ascii_whitespace()));
    STANDARD.decode(&*packed).map(Zeroizing::new).map_err(|_| malformed(line))
}

fn lines(text: &[u8]) -> usize {
    text.iter().filter(|byte| **byte == b'\n').count()
}

fn find(text: &[u8], part: &[u8]) -> Option<usize> {
    text.windows(part.len()).position(|window| window == part)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ONE: &str = "-----BEGIN CERTIFICATE-----\nb25l\n-----END CERTIFICATE-----\n";
    const TWO: &str = "-----BEGIN CERTIFICATE-----\ndHdv\n-----END CERTIFICATE-----\n";
    const KEY: &str = "-----BEGIN PRIVATE KEY-----\na2V5\n-----END PRIVATE KEY-----\n";

    /// Line, label and content of each block, or the error.
    fn read(text: &str) -> String {
        let shown =
            |block: &PemBlock| format!("{} {:?} {}", block.line, block.label, String::from_utf8_lossy(&block.der));
        match pem_blocks(text.as_bytes()) {
            Ok(blocks) => blocks.iter().map(shown).collect::<Vec<_>>().join(", "),
            Err(error) => error,
        }
    }

    #[test]
    fn blocks_are_found_anywhere_in_a_line() {
        let check = |text: &str, want: &str| assert_eq!(read(text), want, "{text}");
        let both = "1 Certificate one, 4 Certificate two";
        check(&format!("{ONE}{TWO}"), both);
        check(&format!("{ONE}{TWO}").replace('\n', "\r\n"), both);
        check(&format!("\u{feff}{ONE}\u{feff}{TWO}"), both);
        check(&format!("{}{TWO}", ONE.trim()), "1 Certificate one, 3 Certificate two");
        check(&format!("{ONE}{KEY}").replace('\n', " "), "1 Certificate one, 1 PrivateKey(Pkcs8) key");
        check(&format!("subject=CN = BACK-END CA\n----------\n  {ONE}"), "3 Certificate one");
        check("no PEM", "");
        let encrypted = KEY.replace("a2V5", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\na2V5");
        check(&encrypted, "1 PrivateKey(Encrypted) ");
    }

    #[test]
    fn malformed_blocks_are_errors_with_a_line_number() {
        let check = |text: &str, want: &str| assert_eq!(read(&format!("{ONE}{text}")), want, "{text}");
        let incomplete = "PEM boundary is incomplete, expected five hyphens before and after it";
        check(&TWO[1..], &format!("line 4: {incomplete}"));
        check(&TWO.replace("-----\nd", "----\nd"), &format!("line 4: {incomplete}"));
        check(TWO.trim_end().trim_end_matches('-'), &format!("line 6: {incomplete}"));
        let no_end = "line 4: PEM block has a BEGIN line and no matching END line";
        check(&TWO[..30], no_end);
        check(&format!("{}{ONE}", &TWO[..33]), no_end);
        check(&TWO.replace("END CERTIFICATE", "END PRIVATE KEY"), no_end);
        check(&TWO[28..], "line 5: PEM block has an END line and no BEGIN line");
        let base64 = "PEM block is not valid base64";
        check(&TWO.replace("dHdv", "dHdv\ndH*v"), &format!("line 6: {base64}"));
        check(&TWO.replace("dHdv", "dHdvd"), &format!("line 4: {base64}"));
        check(&TWO.replace('\n', "\\n"), &format!("line 4: {base64}"));
        let unsupported = "is neither a certificate nor a private key of a supported type";
        check(&TWO.replace("CERTIFICATE", "X509 CRL"), &format!("line 4: PEM block X509 CRL {unsupported}"));
        check(&TWO.replace("CERTIFICATE", "a2V5"), &format!("line 4: PEM block {unsupported}"));
    }

    #[test]
    fn blocks_in_comments_are_skipped() {
        let check = |text: &str, want: &str| assert_eq!(read(text), want, "{text}");
        check(&format!("# retired: {}\n{TWO}", ONE.replace('\n', "")), "2 Certificate two");
        for mark in ["# ", "#", "\u{feff}  # ", "; ", "// "] {
            let commented: String = ONE.lines().map(|line| format!("{mark}{line}\n")).collect();
            check(&format!("{commented}{TWO}"), "4 Certificate two");
            check(&format!("{commented}{TWO}").replace('\n', "\r\n"), "4 Certificate two");
            check(&format!("{commented}{TWO}").replace('\n', "\r"), "1 Certificate two");
        }
        assert_eq!(*pem_blocks(ONE.replace("b25l", "////").as_bytes()).unwrap()[0].der, [0xff; 3]);
    }

    proptest! {
        /// Either every `-----BEGIN` gives a block, or there is an error.
        #[test]
        fn no_begin_is_passed_over(parts in prop::collection::vec(0..9usize, 0..12)) {
            let of = [ONE, TWO, KEY, ONE.trim(), "\u{feff}", "-----", "-", "\n", "-----BEGIN CERTIFICATE"];
            let text: String = parts.iter().map(|part| of[*part]).collect();
            if let Ok(blocks) = pem_blocks(text.as_bytes()) {
                prop_assert_eq!(blocks.len(), text.matches("-----BEGIN").count());
            }
        }
    }
}
