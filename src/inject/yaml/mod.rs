//! Edits manifests as text, so that everything that is not changed stays identical to the byte.
//! CRLF is kept, and a single CR becomes LF. Text after `...` is ignored up to the next `---`, with a warning.
//!
//! The parser provides the position of each value, and the new text is inserted there. Only if that fails, a document
//! is written as a whole. The libraries that also keep comments do not pass the cases of `edit.rs` and
//! tests/fixtures/inject:
//!
//! - yaml-edit 0.3.6 gives the right values, but indents a new list deeper than the others in the file
//!   (`combined.yaml`, `additions_follow_the_existing_indentation`, `a_comment_after_a_dash_does_not_move_the_item`).
//! - nondestructive 0.0.29 does the same, writes a list without brackets inside braces, which is not YAML
//!   (`flow_style_is_kept`), and mixes line breaks (`line_breaks_are_kept`).

mod lines;
mod edit;
pub(super) mod rewrite;
