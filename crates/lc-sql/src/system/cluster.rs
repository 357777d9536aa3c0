//! The catalogs of databases, roles and sessions.

use lc_sql_txn::{LockName, Partition};
use lc_sql_types::{Result, Value};

use super::built_in::TABLESPACE;
use super::relations::storage;
use super::scan::{Rows, all_relations, array};
use crate::context::Context;
use crate::schema::Oid;
use crate::session::{DatabaseLocale, UserInfo};

/// The number of the only encoding.
const UTF8: i64 = 6;

/// The users, and the role that owns the namespace `public`.
pub(super) fn all_roles(cx: &Context) -> Vec<UserInfo> {
    let mut roles = cx.session.host.users();
    roles.push(UserInfo { oid: 6171, name: "pg_database_owner".to_owned(), is_superuser: false, can_login: false });
    roles
}

pub(super) fn role_name(cx: &Context, oid: Oid) -> Option<String> {
    all_roles(cx).into_iter().find(|role| role.oid == oid).map(|role| role.name)
}

pub(super) fn roles(rows: &mut Rows) -> Result<()> {
    for UserInfo { oid, name, is_superuser, can_login } in all_roles(rows.cx) {
        row! { rows;
            rolname: name, rolsuper: is_superuser, rolinherit: true, rolcreaterole: is_superuser,
            rolcreatedb: is_superuser, rolcanlogin: can_login, rolreplication: is_superuser, rolconnlimit: -1,
            rolpassword: "********", rolbypassrls: is_superuser, oid: oid,
        }
    }
    Ok(())
}

pub(super) fn users(rows: &mut Rows) -> Result<()> {
    for UserInfo { oid, name, is_superuser, .. } in all_roles(rows.cx).into_iter().filter(|role| role.can_login) {
        row! { rows;
            usename: name, usesysid: oid, usecreatedb: is_superuser, usesuper: is_superuser, userepl: is_superuser,
            usebypassrls: is_superuser, passwd: "********",
        }
    }
    Ok(())
}

pub(super) fn databases(rows: &mut Rows) -> Result<()> {
    for database in rows.cx.session.host.databases() {
        let locale = DatabaseLocale::of(&database.settings);
        row! { rows;
            oid: database.oid, datname: database.name, datdba: rows.owner(&database.owner), encoding: UTF8,
            datlocprovider: if locale.icu.is_some() { "i" } else { "c" }, datallowconn: true, datconnlimit: -1, dattablespace: TABLESPACE,
            datcollate: locale.collate, datctype: locale.ctype, daticulocale: locale.icu,
        }
    }
    Ok(())
}

pub(super) fn database_settings(rows: &mut Rows) -> Result<()> {
    for mut database in rows.cx.session.host.databases() {
        DatabaseLocale::take(&mut database.settings);
        if !database.settings.is_empty() {
            let settings = array(database.settings.iter().map(|(name, value)| format!("{name}={value}")));
            row! { rows; setdatabase: database.oid, setconfig: settings }
        }
    }
    Ok(())
}

pub(super) fn settings(rows: &mut Rows) -> Result<()> {
    for setting in rows.cx.session.settings.all() {
        row! { rows;
            name: setting.name, setting: &*setting.value, unit: setting.unit, short_desc: setting.description,
            context: if setting.is_fixed { "internal" } else { "user" }, vartype: setting.kind,
            source: if setting.value == setting.default { "default" } else { "session" },
            boot_val: &*setting.default, reset_val: &*setting.default, pending_restart: false,
        }
    }
    Ok(())
}

pub(super) fn activity(rows: &mut Rows) -> Result<()> {
    let (databases, locks) = (rows.cx.session.host.databases(), rows.cx.session.database.txn.locks());
    for session in rows.cx.session.activity() {
        let awaited = locks.iter().find(|lock| lock.session == session.pid && !lock.is_granted);
        row! { rows;
            datid: databases.iter().find(|database| database.name == session.database).map(|database| database.oid),
            datname: session.database, pid: session.pid, usesysid: rows.role(&session.user), usename: session.user,
            application_name: session.application_name, backend_start: Value::from_unix_micros(session.backend_micros),
            xact_start: session.transaction_micros.map(Value::from_unix_micros),
            query_start: Value::from_unix_micros(session.query_micros),
            wait_event_type: awaited.map(|_| "Lock"), wait_event: awaited.map(|lock| lock_type(&lock.name)),
            state: session.state, query: session.query, backend_type: "client backend",
        }
    }
    Ok(())
}

fn lock_type(name: &LockName) -> &'static str {
    match name {
        LockName::Object(_) => "relation",
        LockName::Key(..) => "tuple",
        LockName::Advisory { .. } => "advisory",
    }
}

pub(super) fn locks(rows: &mut Rows) -> Result<()> {
    let database = &rows.cx.session.database;
    // As in PostgreSQL, the lock of a row appears only while a session waits for it.
    for lock in database.txn.locks().iter().filter(|lock| !(lock.is_granted && matches!(lock.name, LockName::Key(..))))
    {
        let (relation, key) = match lock.name {
            LockName::Object(oid) => (Some(oid), None),
            LockName::Key(id, _) => {
                let id = id.in_partition(Partition::MAIN);
                (all_relations(&rows.cx.schema).find(|&it| storage(it) == Some(id)).map(|it| it.oid()), None)
            }
            LockName::Advisory { key, is_pair } => {
                (None, Some([(key >> 32) as u32, key as u32, 1 + u32::from(is_pair)]))
            }
        };
        let mode = format!("{:?}Lock", lock.mode);
        let [high, low, parts] = key.map_or([None; 3], |key| key.map(Some));
        row! { rows;
            locktype: lock_type(&lock.name), database: database.oid, relation: relation,
            classid: high, objid: low, objsubid: parts,
            pid: lock.session, mode: mode, granted: lock.is_granted, fastpath: false,
        }
    }
    Ok(())
}

pub(super) fn prepared_statements(rows: &mut Rows) -> Result<()> {
    for (name, prepared) in rows.cx.session.prepared.iter().filter(|(name, _)| !name.is_empty()) {
        let text = prepared.shown(rows.cx.session)?;
        row! { rows;
            name: &**name, statement: &*text,
            parameter_types: array(prepared.parameters.iter().map(|ty| ty.oid())), from_sql: prepared.from_sql,
        }
    }
    Ok(())
}
