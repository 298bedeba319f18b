//! Splits the text of a shell script into commands and words. Nothing is evaluated.

use std::iter::Peekable;
use std::mem;
use std::str::Chars;

/// It has no `Debug`, because the script may be in a Secret.
#[derive(Default)]
pub(super) struct ShellCommand {
    /// Without quotes, and without keywords such as `then`.
    pub words: Vec<String>,
    /// The lines of its here-document.
    pub document: String,
    /// The first file after `>` or `>>` that is not a device such as `/dev/null`.
    pub target: Option<String>,
    /// Whether it is from a mounted file that does not seem to be a script.
    pub is_data: bool,
    pub is_secret: bool,
}

#[derive(Default)]
struct ScriptSplitter {
    commands: Vec<ShellCommand>,
    command: ShellCommand,
    word: Option<String>,
    /// The operator to which the next word belongs.
    redirection: Option<char>,
    /// The index of each command whose here-document follows this line, and the word that ends the document.
    documents: Vec<(usize, String)>,
    /// The number of open parentheses.
    depth: usize,
}

type ScriptText<'a> = Peekable<Chars<'a>>;

/// These only structure a script.
const KEYWORDS: [&str; 13] =
    ["if", "then", "elif", "else", "fi", "while", "until", "do", "done", "esac", "{", "}", "!"];

/// These run the program or script that follows them.
const WRAPPERS: [&str; 9] = ["exec", "env", "sh", "bash", "source", ".", "nohup", "command", "pipefail"];

impl ShellCommand {
    /// The name of the program, without its folder.
    pub(super) fn program(&self) -> &str {
        let words = self.words.iter().filter(|word| !word.contains('=') && !word.starts_with('-'));
        words.filter_map(|path| path.rsplit('/').next()).find(|name| !WRAPPERS.contains(name)).unwrap_or_default()
    }

    /// Each `NAME=value` before the program, or after `export` or its like.
    pub(super) fn assignments(&self) -> impl Iterator<Item = (&str, &str)> {
        let is_declaration = ["export", "declare", "local", "readonly"].contains(&self.program());
        let is_prefix = move |word: &&String| is_declaration || word.contains('=') || WRAPPERS.contains(&word.as_str());
        let pairs = self.words.iter().take_while(is_prefix).filter_map(|word| word.split_once('='));
        pairs.filter(|(name, _)| name.chars().all(|char| char.is_ascii_alphanumeric() || char == '_'))
    }

    pub(super) fn has(&self, part: &str) -> bool {
        self.words.iter().any(|word| word.contains(part))
    }
}

pub(super) fn split(script: &str) -> Vec<ShellCommand> {
    let script = script.replace("\r\n", "\n") + "\n";
    let text = &mut script.chars().peekable();
    let mut splitter = ScriptSplitter::default();
    while let Some(char) = text.next() {
        splitter.read(char, text);
    }
    splitter.end_command();
    splitter.commands
}

impl ScriptSplitter {
    fn read(&mut self, char: char, text: &mut ScriptText<'_>) {
        match char {
            ' ' | '\t' => self.end_word(),
            '#' if self.word.is_none() => while text.next_if(|next| *next != '\n').is_some() {},
            '\\' if text.next_if_eq(&'\n').is_some() => {}
            '\\' => self.word.get_or_insert_default().extend(text.next()),
            '\'' => self.word.get_or_insert_default().extend(text.take_while(|next| *next != '\'')),
            '"' => copy_quoted(text, self.word.get_or_insert_default()),
            '<' => {
                self.end_word();
                if text.next_if_eq(&'<').is_some() && text.next_if_eq(&'<').is_none() {
                    text.next_if_eq(&'-');
                    self.redirection = Some('<');
                }
            }
            '>' => {
                self.word.take_if(|word| word == "1" || word == "2");
                self.end_word();
                text.next_if_eq(&'>');
                self.redirection = text.next_if_eq(&'&').or(Some('>'));
            }
            '(' if text.next_if_eq(&')').is_some() => {
                self.end_word();
                if self.command.words.len() == 1 {
                    self.command.words.insert(0, "function".to_owned());
                }
                self.end_command();
            }
            '(' => {
                self.depth += 1;
                self.end_command();
            }
            ')' => {
                // Without an open parenthesis, it ends a pattern of `case`.
                if self.depth == 0 {
                    self.command.words.insert(0, "case".to_owned());
                }
                self.depth = self.depth.saturating_sub(1);
                self.end_command();
            }
            ';' | '&' | '|' => self.end_command(),
            '\n' => {
                self.end_command();
                self.read_documents(text);
            }
            _ => copy_unquoted(char, text, self.word.get_or_insert_default()),
        }
    }

    fn end_word(&mut self) {
        let Some(word) = self.word.take() else { return };
        match (self.redirection.take(), word.as_str()) {
            (Some('<'), _) => self.documents.push((self.commands.len(), word)),
            (Some('>'), file) if !file.starts_with("/dev/") => drop(self.command.target.get_or_insert(word)),
            (Some(_), _) => {}
            (None, "{") if self.command.program() == "function" => self.end_command(),
            (None, keyword) if self.command.words.is_empty() && KEYWORDS.contains(&keyword) => {}
            (None, _) => self.command.words.push(word),
        }
    }

    fn end_command(&mut self) {
        self.end_word();
        let command = mem::take(&mut self.command);
        if !command.words.is_empty() || command.target.is_some() {
            self.commands.push(command);
        }
    }

    fn read_documents(&mut self, text: &mut ScriptText<'_>) {
        for (index, end) in mem::take(&mut self.documents) {
            let Some(command) = self.commands.get_mut(index) else { continue };
            while text.peek().is_some() {
                let line = String::from_iter(text.take_while(|next| *next != '\n'));
                if line.trim() == end {
                    break;
                }
                command.document += &(line + "\n");
            }
        }
    }
}

/// Copies up to the closing double quote.
fn copy_quoted(text: &mut ScriptText<'_>, word: &mut String) {
    while let Some(char) = text.next().filter(|char| *char != '"') {
        match char {
            '\\' if text.next_if_eq(&'\n').is_some() => {}
            '\\' => word.push(text.next_if(|next| "\"\\$`".contains(*next)).unwrap_or('\\')),
            _ => copy_unquoted(char, text, word),
        }
    }
}

/// Copies a character, or the whole substitution that begins with it.
fn copy_unquoted(char: char, text: &mut ScriptText<'_>, word: &mut String) {
    word.push(char);
    let (open, close, mut depth) = match (char, text.peek()) {
        ('$', Some('(')) => ('(', ')', 0),
        ('$', Some('{')) => ('{', '}', 0),
        ('`', _) => ('\0', '`', 1),
        _ => return,
    };
    for next in text {
        word.push(next);
        depth += i32::from(next == open) - i32::from(next == close);
        if depth == 0 {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_have_their_words() {
        let check = |script: &str, want: &[&str]| {
            let line = |one: &ShellCommand| one.words.join("|") + &one.document;
            assert_eq!(Vec::from_iter(split(script).iter().map(line)), want, "{script}");
        };
        check("a 'b c' \"d\\\"\"e \\\n f # g\r\nh", &["a|b c|d\"e|f", "h"]);
        check("a=${B##*-} c=\"$(d \"e f\")\" 2>&1 >> g", &["a=${B##*-}|c=$(d \"e f\")"]);
        check("cat <<-'END' > a && b\nit's\n\tEND\nc", &["catit's\n", "b", "c"]);
        check("if a; then b; else c; fi; d", &["a", "b", "c", "d"]);
        check("a && b ||\n c; [ d ] && (e)", &["a", "b", "c", "[|d|]", "e"]);
        check("a()\n{ b; }\nfunction c { d; }\n{ e; } > f", &["function|a", "b", "function|c", "d", "e", ""]);
        check("case a in\nb) c;; esac", &["case|a|in", "case|b", "c"]);
        check("a \"b", &["a|b\n"]);
    }
}
