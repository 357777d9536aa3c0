//! `CREATE TYPE ... AS ENUM`, and changes of labels.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_sql_syntax::ast::{Name, ObjectKind};
use lc_sql_types::{EnumLabel, Error, Result, error};

use super::names::NAME_BYTES_MAX;
use super::{names, namespace, rename, save, skip_duplicate};
use crate::context::Context;
use crate::schema::{Enum, Header, Oid};

pub(super) fn create(cx: &mut Context, name: &Name, given: &[String]) -> Result<()> {
    let namespace = namespace::for_new(cx, name, false)?;
    names::claim(cx, ObjectKind::Type, namespace, &name.name)?;
    let header = header(cx, namespace, &name.name)?;
    let (mut labels, mut label_oids, mut seen) = (Vec::<EnumLabel>::new(), Vec::new(), BTreeSet::new());
    for label in given {
        cx.check_interrupts()?;
        check_length(label)?;
        if !seen.insert(label) {
            let error = error!(UNIQUE_VIOLATION, "enum label \"{label}\" is used more than once");
            return Err(error.with_constraint("pg_enum_typid_label_index"));
        }
        labels.push(EnumLabel {
            rank: EnumLabel::rank_between(labels.last().map(|it| it.rank), None)?,
            label: label.clone(),
        });
        label_oids.push(cx.txn.next_oid()?);
    }
    save(cx, Enum { header, labels: labels.into(), label_oids })
}

pub(super) fn header(cx: &mut Context, namespace: Oid, name: &str) -> Result<Header> {
    let mut header = names::header(cx, namespace, name)?;
    // The array type needs the next oid, which another session may take first.
    while cx.txn.next_oid()? != header.oid + 1 {
        header.oid = cx.txn.next_oid()?;
    }
    Ok(header)
}

/// Adds a label at the end, or next to `neighbor`.
pub(super) fn add_label(
    cx: &mut Context,
    old: &Enum,
    label: &str,
    if_not_exists: bool,
    neighbor: Option<&str>,
    before: bool,
) -> Result<()> {
    check_length(label)?;
    if position(old, label).is_ok() {
        return skip_duplicate(cx, if_not_exists, duplicate(label));
    }
    let at = match neighbor {
        Some(neighbor) => position(old, neighbor)? + usize::from(!before),
        None => old.labels.len(),
    };
    let (mut labels, mut label_oids) = (old.labels.to_vec(), old.label_oids.clone());
    let rank = EnumLabel::rank_between(labels[..at].last().map(|it| it.rank), labels.get(at).map(|it| it.rank))?;
    labels.insert(at, EnumLabel { rank, label: label.to_owned() });
    label_oids.insert(at, cx.txn.next_oid()?);
    save(cx, Enum { header: old.header.clone(), labels: labels.into(), label_oids })
}

pub(super) fn rename_label(cx: &mut Context, old: &Enum, from: &str, to: &str) -> Result<()> {
    check_length(to)?;
    let (at, mut new) = (position(old, from)?, old.clone());
    if position(old, to).is_ok() {
        return Err(duplicate(to));
    }
    Arc::make_mut(&mut new.labels)[at].label = to.to_owned();
    rename::save_renamed(cx, new.into())
}

fn position(descriptor: &Enum, label: &str) -> Result<usize> {
    let position = descriptor.labels.iter().position(|it| it.label == label);
    position.ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "\"{label}\" is not an existing enum label"))
}

fn duplicate(label: &str) -> Error {
    error!(DUPLICATE_OBJECT, "enum label \"{label}\" already exists")
}

fn check_length(label: &str) -> Result<()> {
    if label.len() > NAME_BYTES_MAX {
        let error = error!(INVALID_NAME, "invalid enum label \"{label}\"");
        return Err(error.with_detail(format!("Labels must be {NAME_BYTES_MAX} bytes or less.")));
    }
    Ok(())
}
