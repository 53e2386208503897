//! The limits of user input that are cheap to check. They do not bound the time and memory of
//! schemas, rules and aliases: `quorate-resolver` leaves that to the kernel.

/// Levels of nesting of a value, including the pointer where it is placed.
pub const MAX_DEPTH: usize = 64;
/// Weight of a document after YAML aliases are expanded: 16 per node, and the bytes of its text.
pub const MAX_DOCUMENT_WEIGHT: usize = 8 << 20;
/// Weight of all layers that one resolution merges, those of referenced configs included: 16 per
/// value, and the bytes of its text and of all keys that lead to it.
pub const MAX_TOTAL_WEIGHT: usize = 32 << 20;
/// Hops of a chain of configRefs.
pub const MAX_HOPS: usize = 8;
/// Different configs that one resolution may reach by configRef.
pub const MAX_CONFIGS: usize = 64;
/// Layers of a merged value, those of referenced configs included.
pub const MAX_LAYERS: usize = 1024;
/// Problems that are listed. The rest is only counted.
pub const MAX_PROBLEMS: usize = 32;
/// Warnings that are listed.
pub const MAX_WARNINGS: usize = 8;
/// Characters of a problem's reason.
pub const MAX_REASON: usize = 600;
/// Files of a config.
pub const MAX_FILES: usize = 1024;
/// Bytes of a file's path.
pub const MAX_PATH: usize = 1024;
/// Bytes of a path component (Linux's `NAME_MAX`).
pub const MAX_COMPONENT: usize = 255;
/// Characters of a CEL rule.
pub const MAX_RULE_LENGTH: usize = 4096;
/// Levels of nesting of a CEL expression.
pub const MAX_RULE_DEPTH: u16 = 48;
/// Bytes of a compiled regular expression.
pub const MAX_REGEX_BYTES: usize = 1 << 20;
/// MiniJinja fuel of a template: one unit per instruction, per 64 bytes of text, and per two values
/// that an operator or a filter visits.
pub const TEMPLATE_FUEL: u64 = 1_000_000;
/// Levels of nesting of a template.
pub const TEMPLATE_DEPTH: usize = 64;
/// Tokens of a template tag, and branches of a template's ifs: each may add a level of recursion.
pub const MAX_TEMPLATE_CHAIN: usize = 1500;
