//! The catalogs of types, casts and collations.

use lc_sql_types::{Cast, Coercion, Collation, EnumLabel, Result, Type, TypeKind};

use super::scan::Rows;
use super::{built_in, definition};
use crate::catalog::absent_types::absent_type;
use crate::schema::{ConstraintKind, Domain, Object, Oid, PG_CATALOG, SYSTEM_OWNER, Schema};

pub(super) fn all(schema: &Schema) -> impl Iterator<Item = Type> {
    let built_in =
        Type::BUILT_IN.iter().copied().filter(|ty| ty.extension().is_none_or(|it| schema.extension(it).is_some()));
    let bases = built_in.chain(schema.objects().filter_map(Object::as_type));
    bases.flat_map(|ty| [ty, ty.array()]).filter(|ty| ty.oid() != 0)
}

/// `typnamespace` and `typname`.
pub(super) fn internal_name(schema: &Schema, ty: Type) -> (Oid, String) {
    let (namespace, name) = schema.name_of_type(ty).unwrap_or((PG_CATALOG, ty.name()));
    (namespace, if ty.is_array() { format!("_{name}") } else { name.to_owned() })
}

/// The oid of the collation of a column or key that declares `declared`, or 0.
pub(super) fn collation(ty: Type, declared: Collation) -> Oid {
    let has_one = Collation::applies_to(ty) || ty == Type::PG_NODE_TREE;
    if has_one { declared.or(Collation::of_type(ty)).oid() } else { 0 }
}

/// `typbyval`, `typalign` and `typstorage`. They describe how PostgreSQL would store the type.
pub(super) fn layout(ty: Type) -> (bool, &'static str, &'static str) {
    let alignment = match ty.base() {
        Type::INTERVAL | Type::TIMETZ | Type::RECORD | Type::ANYARRAY | Type::ANYCOMPATIBLEARRAY => "d",
        base if base.subtype().unwrap_or(base).length() == 8 || base == Type::POINT || base.is_row() => "d",
        _ if ty.is_array() => "i",
        Type::BOOL | Type::CHAR | Type::NAME | Type::UUID | Type::UNKNOWN | Type::CSTRING => "c",
        Type::INT2 | Type::TID => "s",
        _ => "i",
    };
    let storage = match ty {
        Type::NUMERIC | Type::INET | Type::CIDR => "m",
        Type::INT2VECTOR | Type::OIDVECTOR | Type::TSQUERY => "p",
        _ if ty.length() == -1 => "x",
        _ => "p",
    };
    (matches!(ty.length(), 1 | 2 | 4 | 8), alignment, storage)
}

pub(super) fn describe(rows: &mut Rows, ty: Type) -> Result<()> {
    let schema = &rows.cx.schema;
    let domain = schema.domain(ty).filter(|_| !ty.is_array()).map(|it| &it.value);
    // The type of the values.
    let stored = schema.declared(ty, -1).map_or(ty, |it| it.ty);
    let ((namespace, name), (by_value, alignment, storage)) = (internal_name(schema, ty), layout(stored));
    let owner = schema.definition_of(ty).map_or(SYSTEM_OWNER, |named| rows.cx.session.owner_of(named));
    let kind = match ty.kind() {
        TypeKind::Enum => "e",
        TypeKind::Domain => "d",
        TypeKind::Composite => "c",
        _ if ty.is_pseudo() && ty != Type::CSTRING.array() => "p",
        _ if ty.subtype().is_some() => "r",
        TypeKind::BuiltIn | TypeKind::Array => "b",
    };
    let tree = domain.map_or(Ok(None), |it| definition::default_tree(rows.cx, it))?;
    let default = tree.as_ref().map(|tree| definition::print_tree(rows.cx, tree, 0, false)).transpose()?;
    let element = match ty {
        Type::NAME => Some(Type::CHAR),
        Type::POINT => Some(Type::FLOAT8),
        _ => ty.element(),
    };
    let category = if kind == "p" { ty.base().category() } else { stored.category() };
    let [input, output, receive, send] = built_in::conversion_oids(stored);
    row! { rows;
        oid: ty.oid(), typname: name, typnamespace: namespace, typowner: rows.owner(owner), typlen: stored.length(),
        typbyval: by_value, typtype: kind, typcategory: category.to_string(), typispreferred: ty.is_preferred(),
        typisdefined: true, typdelim: ",", typrelid: if kind == "c" { ty.oid() } else { 0 },
        typelem: element.map_or(0, Type::oid),
        typarray: if ty.is_array() { 0 } else { ty.array().oid() },
        typinput: input, typoutput: output, typreceive: receive, typsend: send,
        typalign: alignment, typstorage: storage, typnotnull: domain.is_some_and(|it| it.not_null),
        typbasetype: domain.map_or(0, |it| it.declared().named().oid()),
        typtypmod: domain.map_or(-1, |it| it.declared().named_typmod()),
        typndims: i32::from(domain.is_some_and(|it| it.ty.is_array())),
        typcollation: collation(stored, domain.map_or(Collation::DEFAULT, |it| it.collation)),
        typdefaultbin: tree, typdefault: default,
    }
    Ok(())
}

/// The rows of a domain in `pg_constraint`.
pub(super) fn checks(rows: &mut Rows, domain: &Domain) -> Result<()> {
    for check in &domain.checks {
        let ConstraintKind::Check(condition) = &check.kind else { continue };
        row! { rows;
            oid: check.oid, conname: &*check.name, connamespace: domain.namespace, contype: "c",
            convalidated: check.validated, contypid: domain.oid, confupdtype: " ", confdeltype: " ", confmatchtype: " ",
            conislocal: true, conbin: definition::tree([condition]),
        }
    }
    Ok(())
}

pub(super) fn labels(rows: &mut Rows, ty: Type) -> Result<()> {
    let Some(named) = rows.cx.schema.enum_type(ty.oid()) else { return Ok(()) };
    let mut orders = Vec::from_iter(named.labels.iter().map(|label| label.rank as f32 / EnumLabel::RANK_STEP as f32));
    // A `real` has fewer digits than a rank.
    if !orders.is_sorted_by(|a, b| a < b) {
        orders = (1..=orders.len()).map(|position| position as f32).collect();
    }
    for ((label, oid), order) in named.labels.iter().zip(&named.label_oids).zip(orders) {
        row! { rows; oid: *oid, enumtypid: named.oid, enumsortorder: f64::from(order), enumlabel: &*label.label }
    }
    Ok(())
}

pub(super) fn casts(rows: &mut Rows) -> Result<()> {
    let concrete = || Type::BUILT_IN.iter().copied().filter(|ty| !ty.is_pseudo() && ty.extension().is_none());
    let casts = concrete().flat_map(|from| concrete().filter_map(move |to| Cast::find(from, to)));
    for (cast, oid) in casts.filter(|cast| cast.from != cast.to).zip(10_000..) {
        let context = match cast.coercion {
            Coercion::Implicit => "i",
            Coercion::Assignment => "a",
            Coercion::Explicit => "e",
        };
        row! { rows;
            oid: oid, castsource: cast.from.oid(), casttarget: cast.to.oid(), castcontext: context,
            castmethod: if cast.is_noop() { "b" } else { "i" },
        }
    }
    Ok(())
}

pub(super) fn collations(rows: &mut Rows) -> Result<()> {
    for collation in Collation::all() {
        let (name, provider) = (collation.name(), collation.provider());
        let locale = (provider == 'c').then_some(if name == "ucs_basic" { "C" } else { name });
        row! { rows;
            oid: collation.oid(), collname: name, collnamespace: PG_CATALOG, collowner: rows.role(SYSTEM_OWNER),
            collprovider: provider.to_string(), collisdeterministic: true, collencoding: -1,
            collcollate: locale, collctype: locale, colliculocale: collation.language().filter(|_| provider == 'i'),
        }
    }
    for object in rows.cx.schema.objects() {
        let Object::Collation(it) = object else { continue };
        let locale = |provider| (it.rules.provider() == provider).then_some(&*it.locale);
        row! { rows;
            oid: it.oid, collname: &*it.name, collnamespace: it.namespace, collowner: rows.owner(rows.cx.session.owner_of(it)),
            collprovider: it.rules.provider().to_string(), collisdeterministic: it.rules.is_deterministic(),
            collencoding: locale('c').map_or(-1, |_| 6), collcollate: locale('c'), collctype: locale('c'), colliculocale: locale('i'),
        }
    }
    Ok(())
}

pub(super) fn ranges(rows: &mut Rows) -> Result<()> {
    for (range, subtype) in Type::BUILT_IN.iter().filter_map(|ty| Some((ty, ty.subtype()?))) {
        let multirange = absent_type(&range.name().replace("range", "multirange")).map_or(0, |it| it.oid);
        row! { rows; rngtypid: range.oid(), rngsubtype: subtype.oid(), rngmultitypid: multirange }
    }
    Ok(())
}
