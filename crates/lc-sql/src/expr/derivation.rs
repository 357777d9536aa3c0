//! Where the collation of an expression comes from, by the rules of the SQL standard.

use lc_sql_types::{Collation, Result, Type, error};

/// The collation of an expression. A later variant overrides an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Derivation {
    /// That of the database.
    #[default]
    Default,
    /// That of a column.
    Implicit(Collation),
    /// Columns have different ones. That is an error only where a collation is needed.
    Conflict(Collation, Collation),
    /// `COLLATE`.
    Explicit(Collation),
}

impl Derivation {
    /// That of a column that declares `collation`.
    pub fn of_column(collation: Collation, ty: Type) -> Derivation {
        match collation.or(Collation::of_type(ty)) {
            Collation::DEFAULT => Derivation::Default,
            own => Derivation::Implicit(own),
        }
    }

    /// That of a value that is computed from both.
    pub fn merge(self, other: Derivation) -> Derivation {
        match (self, other) {
            (Self::Explicit(_), _) | (_, Self::Default) => self,
            (_, Self::Explicit(_)) | (Self::Default, _) => other,
            (Self::Implicit(a), Self::Implicit(b)) if a != b => Self::Conflict(a, b),
            (Self::Conflict(..), _) => self,
            _ => other,
        }
    }

    /// That of a column of a subquery whose expression has this one.
    pub fn weakened(self) -> Derivation {
        if let Self::Explicit(collation) = self { Self::of_column(collation, Type::TEXT) } else { self }
    }

    /// The collation that a column for the expression would declare.
    pub fn declared(self) -> Result<Collation> {
        match self {
            Self::Default => Ok(Collation::DEFAULT),
            Self::Implicit(collation) | Self::Explicit(collation) => Ok(collation),
            Self::Conflict(a, b) => {
                let error = error!(INDETERMINATE_COLLATION, "could not determine which collation to use");
                let detail = format!("The columns have the collations \"{}\" and \"{}\".", a.name(), b.name());
                Err(error.with_detail(detail).with_hint("Use the COLLATE clause to set the collation explicitly."))
            }
        }
    }
}
