//! Positions in the texts inside of manifests.

use quorate_resolve::{Position, yaml::Node};

/// Converts a position in the text of a node to a position in the file. Only literal blocks keep
/// lines as they are; for other strings this is the start of the text.
#[must_use]
pub fn position_in_text(node: &Node, inner: Position) -> Position {
    match node.text() {
        Some(text) if node.is_literal => {
            // The position of the node is that of its first line that is not blank.
            let blank = text.len() - text.trim_start_matches('\n').len();
            let first = node.position.line.saturating_sub(blank);
            Position {
                line: first + inner.line - 1,
                column: node.position.column - 1 + inner.column,
            }
        }
        _ => node.position,
    }
}

#[cfg(test)]
mod tests {
    use quorate_resolve::yaml::parse;

    use super::*;

    #[test]
    fn lines_of_literal_blocks_are_lines_of_the_file() {
        let text = "data:\n  a.yaml: |\n\n    x: 1\n    y: 2\n  b: >\n    folded\n    text\n";
        let (documents, _) = parse(text);
        let inner = |key: &str, line, column| {
            let node = documents[0].walk(&["data", key]).1;
            let position = position_in_text(node, Position { line, column });
            (position.line, position.column)
        };
        assert_eq!(inner("a.yaml", 3, 4), (5, 8));
        assert_eq!(inner("a.yaml", 2, 1), (4, 5));
        assert_eq!(inner("b", 2, 1), (7, 5));
    }
}
