//! What the documents say about a key, beside its name.

use std::ops::BitOrAssign;

use crate::{Syntax, yaml::Style};

/// The traits of a key, by its documents. They stay if a later layer overrides the value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent traits")]
pub struct KeyTraits {
    /// A document with flat keys has it, so a value and keys below it can stand side by side.
    pub is_flat: bool,
    /// An .env document has it, so it is the name of a variable.
    pub is_variable: bool,
    /// Only documents in Secrets have it, so it is as secret as a value.
    pub is_secret: bool,
    /// In a patch, the object here is only a step of `at` or of a key with dots.
    pub is_step: bool,
    /// What the dots in its name are.
    pub dots: Dots,
    /// How the first YAML document with this key has written it.
    pub style: Option<Style>,
    /// The syntax whose quotes or references the value still has. An override ends this trait.
    pub verbatim: Option<Syntax>,
}

/// What the dots in the name of a key are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dots {
    /// They separate the steps of a path if another layer has that path.
    #[default]
    Open,
    /// They belong to the name, which a .properties file has in quotes.
    Quoted,
    /// They belong to the name, which only the same name overrides.
    Literal,
}

impl BitOrAssign for KeyTraits {
    fn bitor_assign(&mut self, other: Self) {
        self.is_flat |= other.is_flat;
        self.is_variable |= other.is_variable;
        self.is_secret &= other.is_secret;
        self.dots = self.dots.max(other.dots);
        self.style = self.style.or(other.style);
    }
}
