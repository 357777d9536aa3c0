//! The descriptors of composite types, domains, extensions and collations, and the lookup of users' types.

use std::sync::Arc;

use lc_sql_types::{Collation, Fields, Type};

use super::{Column, Constraint, Header, Object, Oid, Schema};
use crate::schema::PG_CATALOG;

/// A type as a column, variable or parameter declares it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Declared {
    /// The type of the values, which is never a domain.
    pub ty: Type,
    pub typmod: i32,
    /// A domain, or an array of one.
    pub domain: Option<Type>,
}

/// `CREATE TYPE … AS (…)`.
#[derive(Clone, Debug)]
pub(crate) struct Composite {
    pub header: Header,
    pub columns: Vec<Column>,
}

#[derive(Clone, Debug)]
pub(crate) struct Domain {
    pub header: Header,
    /// Has the base type, the default and `NOT NULL`. The checks name it `value`.
    pub value: Column,
    pub checks: Vec<Constraint>,
}

/// Its types and functions are built in, and get their names in its namespace.
#[derive(Clone, Debug)]
pub(crate) struct Extension {
    pub header: Header,
}

/// `CREATE STATISTICS`. The planner does not use it.
#[derive(Clone, Debug)]
pub(crate) struct Statistics {
    pub header: Header,
    pub table: Oid,
}

/// `CREATE COLLATION`.
#[derive(Clone, Debug)]
pub(crate) struct NamedCollation {
    pub header: Header,
    /// As it was written.
    pub locale: String,
    /// Names no object.
    pub rules: Collation,
}

impl From<Type> for Declared {
    fn from(ty: Type) -> Declared {
        Declared { ty, typmod: -1, domain: None }
    }
}

impl Declared {
    /// The type that the catalogs show.
    pub fn named(self) -> Type {
        self.domain.unwrap_or(self.ty)
    }

    /// Its modifier.
    pub fn named_typmod(self) -> i32 {
        if self.domain.is_some() { -1 } else { self.typmod }
    }

    /// Whether a value of the right type and modifier can still be invalid.
    pub fn has_constraints(self) -> bool {
        self.domain.is_some() || self.ty.base().is_row() && self.ty.base() != Type::RECORD
    }
}

impl Object {
    /// The type that it defines.
    pub fn as_type(&self) -> Option<Type> {
        match self {
            Object::Enum(it) => Some(Type::enumeration(it.oid)),
            Object::Domain(it) => Some(Type::domain(it.oid)),
            Object::Table(_) | Object::View(_) | Object::Composite(_) => Some(Type::composite(self.header().oid)),
            _ => None,
        }
    }
}

impl Schema {
    pub fn collation_in(&self, namespace: Oid, name: &str) -> Option<Collation> {
        self.others_named(name).find_map(|object| match object {
            Object::Collation(it) if it.namespace == namespace => Some(it.rules.of_object(it.oid)),
            _ => None,
        })
    }

    /// The namespace and the name of a built-in or a user's collation.
    pub fn name_of_collation(&self, collation: Collation) -> (Oid, &str) {
        let header = collation.object().and_then(|oid| self.object(oid)).map(Object::header);
        header.map_or((PG_CATALOG, collation.name()), |it| (it.namespace, &it.name))
    }

    pub fn type_in(&self, namespace: Oid, name: &str) -> Option<Type> {
        let type_of = |oid: Option<Oid>| self.object(oid?)?.as_type();
        let of_extension = || {
            let ty = Type::from_name(name).filter(|ty| !ty.is_array())?;
            self.extension(ty.extension()?).filter(|it| it.namespace == namespace).map(|_| ty)
        };
        let of_relation = || type_of(self.lookups.relation(namespace, name));
        type_of(self.lookups.user_type(namespace, name)).or_else(of_relation).or_else(of_extension)
    }

    /// Any type, also a built-in one.
    pub fn type_with_oid(&self, oid: Oid) -> Option<Type> {
        let defined = Type::definitions_of(oid).into_iter().filter_map(|it| self.object(it)?.as_type());
        let built_in = Type::from_oid(oid).filter(|ty| ty.extension().is_none_or(|it| self.extension(it).is_some()));
        built_in.or_else(|| defined.flat_map(|ty| [ty, ty.array()]).find(|ty| ty.oid() == oid))
    }

    /// The object without which a type does not exist.
    pub fn definition_of(&self, ty: Type) -> Option<&Header> {
        match ty.extension() {
            Some(name) => self.extension(name).map(|it| &it.header),
            None => self.object(ty.definition()?).map(Object::header),
        }
    }

    /// The namespace and the name of such a type, or of its elements.
    pub fn name_of_type(&self, ty: Type) -> Option<(Oid, &str)> {
        self.definition_of(ty).map(|it| (it.namespace, if ty.extension().is_some() { ty.name() } else { &*it.name }))
    }

    pub fn domain(&self, ty: Type) -> Option<&Arc<Domain>> {
        if let Object::Domain(domain) = self.object(ty.definition()?)? { Some(domain) } else { None }
    }

    /// The declaration of any type. `None` for an array of a domain over an array, which no value can represent.
    pub fn declared(&self, ty: Type, typmod: i32) -> Option<Declared> {
        let Some(Domain { value, .. }) = self.domain(ty).map(|it| &**it) else {
            return Some(Declared { ty, typmod, domain: None });
        };
        let base = if ty.is_array() { (!value.ty.is_array()).then(|| value.ty.array())? } else { value.ty };
        Some(Declared { ty: base, typmod: value.typmod, domain: Some(ty) })
    }

    /// The text that computes a column's default, or else that of its domain.
    pub fn default_sql(&self, column: &Column) -> Option<String> {
        let domain = || self.domain(column.domain.filter(|it| !it.is_array())?);
        column.default_sql().or_else(|| self.default_sql(&domain()?.value))
    }

    /// The columns that are the fields of a composite type.
    pub fn attributes(&self, ty: Type) -> impl Iterator<Item = &Column> {
        let object = ty.definition().and_then(|oid| self.object(oid));
        object.into_iter().flat_map(Object::columns).filter(|column| !column.hidden)
    }

    /// Always the same instance for a type, so that values with these fields are quickly recognized.
    pub fn fields(&self, ty: Type) -> Option<Fields> {
        let oid = ty.definition().filter(|oid| self.object(*oid).is_some())?;
        if let Some(fields) = self.derived.fields.read().get(&oid) {
            return Some(fields.clone());
        }
        let fields = || self.attributes(ty).map(|column| (column.name.clone(), column.ty)).collect();
        Some(self.derived.fields.write().entry(oid).or_insert_with(fields).clone())
    }
}
