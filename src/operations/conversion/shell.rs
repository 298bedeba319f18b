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
    /// The file after `>` or `>>`.
    pub target: Option<String>,
    pub appends: bool,
    /// Whether it is in a branch, a loop or a function, and so may not run.
    pub is_conditional: bool,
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
    /// For each open block, whether it is conditional.
    blocks: Vec<bool>,
    /// Whether the next command follows `||`, a test, or the name of a function.
    is_guarded: bool,
}

type ScriptText<'a> = Peekable<Chars<'a>>;

impl ShellCommand {
    /// The name of the program, without its folder.
    pub(super) fn program(&self) -> &str {
        let word = self.words.iter().find(|word| !word.contains('=') && !["exec", "env"].contains(&word.as_str()));
        word.and_then(|path| path.rsplit('/').next()).unwrap_or_default()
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
                self.command.appends |= text.next_if_eq(&'>').is_some();
                self.redirection = text.next_if_eq(&'&').or(Some('>'));
            }
            '&' | '|' => {
                let is_double = text.next_if_eq(&char).is_some();
                let was_guarded = self.is_guarded;
                self.end_command();
                let program = self.commands.last().map_or("", ShellCommand::program);
                let is_test = ["[", "[[", "test", "grep"].contains(&program);
                self.is_guarded = was_guarded || (is_double && (char == '|' || is_test));
            }
            '(' if text.next_if_eq(&')').is_some() => {
                let is_array = self.word.as_ref().is_some_and(|word| word.ends_with('='));
                self.end_command();
                self.is_guarded = !is_array;
            }
            ';' | '(' | ')' => self.end_command(),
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
            (Some('>'), _) => drop(self.command.target.get_or_insert(word)),
            (Some(_), _) => {}
            (None, "{") if self.command.words.first().is_some_and(|first| first == "function") => {
                self.command.words.clear();
                self.blocks.push(true);
            }
            _ if !self.command.words.is_empty() => self.command.words.push(word),
            (None, "if" | "case" | "for" | "while" | "until") => self.blocks.push(true),
            (None, "{") => self.blocks.push(mem::take(&mut self.is_guarded)),
            (None, "fi" | "esac" | "done" | "}") => drop(self.blocks.pop()),
            (None, "then" | "elif" | "else" | "do" | "!") => {}
            (None, _) => self.command.words.push(word),
        }
    }

    fn end_command(&mut self) {
        self.end_word();
        let mut command = mem::take(&mut self.command);
        if !command.words.is_empty() {
            command.is_conditional = mem::take(&mut self.is_guarded) || self.blocks.contains(&true);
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
    fn commands_have_their_words_and_conditions() {
        let check = |script: &str, want: &[&str]| {
            let line = |one: &ShellCommand| {
                format!("{}{}{}", if one.is_conditional { "?" } else { "" }, one.words.join("|"), one.document)
            };
            assert_eq!(Vec::from_iter(split(script).iter().map(line)), want, "{script}");
        };
        check("a 'b c' \"d\\\"\"e \\\n f # g\r\nh", &["a|b c|d\"e|f", "h"]);
        check("a=${B##*-} c=\"$(d \"e f\")\" 2>&1 >> g", &["a=${B##*-}|c=$(d \"e f\")"]);
        check("cat <<-'END' > a && b\nit's\n\tEND\nc", &["catit's\n", "b", "c"]);
        check("if a; then b; else c; fi; d", &["?a", "?b", "?c", "d"]);
        check("a && b ||\n c; [ d ] && e && f\ng", &["a", "b", "?c", "[|d|]", "?e", "?f", "g"]);
        check("a()\n{ b; }\nfunction c { d; }\n{ e; } > f", &["a", "?b", "?d", "e"]);
        check("a \"b", &["a|b\n"]);
    }
}
