//! `ALTER DEFAULT PRIVILEGES`. `grants.rs` says how they are kept.

use lc_acl::{Directory, Edit, Grants};
use lc_sql_syntax::ast::{Grant, GrantTarget, Grantee};
use lc_sql_types::{Result, bail, error};

use super::{access, grant, name_of};
use crate::context::Context;
use crate::grants::{database, id_of, kinds};
use crate::state::keys_of;

pub(super) fn edits(
    cx: &mut Context,
    directory: &Directory,
    (roles, schemas): (&[Grantee], &[String]),
    statement: &Grant,
    grants: bool,
) -> Result<Vec<Edit>> {
    let (kind, noun, all) = kinds()[match statement.target {
        GrantTarget::Types(_) if grants => return Ok(Vec::new()),
        GrantTarget::Types(_) => bail!(FEATURE_NOT_SUPPORTED, "REVOKE on types is not supported"),
        GrantTarget::RoutinesIn(..)
            if !grants && schemas.is_empty() && statement.grantees.contains(&Grantee::Public) =>
        {
            return Err(error!(FEATURE_NOT_SUPPORTED, "a default without EXECUTE for PUBLIC is not supported")
                .with_hint("Use REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA after creating them."));
        }
        GrantTarget::RoutinesIn(..) => 3,
        GrantTarget::SequencesIn(_) => 1,
        GrantTarget::Schemas(_) if schemas.is_empty() => 2,
        GrantTarget::Schemas(_) => bail!(INVALID_GRANT_OPERATION, "cannot use IN SCHEMA with ON SCHEMAS"),
        _ => 0,
    }];
    let (privileges, mut changed) = (grant::privileges(&statement.privileges, noun, all)?, Grants::default());
    for role in if roles.is_empty() { &[Grantee::Role(lc_sql_syntax::ast::RoleName::CurrentUser)] } else { roles } {
        let owner = name_of(cx.session, directory, role)?;
        if !cx.session.owns_database() && !access(cx.session)?.is_member(&owner) {
            bail!(INSUFFICIENT_PRIVILEGE, "must be member of role \"{owner}\"");
        }
        // A later `REVOKE` must find the grant, also if the owner has got another key by then.
        let first = cx.session.owner_key(&owner)?;
        let keys = if grants { vec![first] } else { keys_of(directory, &owner).collect() };
        for (name, key) in schemas.iter().flat_map(|name| keys.iter().map(move |key| (name, *key))) {
            let found = cx.schema.find_namespace(name);
            let schema = found.ok_or_else(|| error!(INVALID_SCHEMA_NAME, "schema \"{name}\" does not exist"))?;
            changed.add(&database(cx), id_of(key, Some(schema), kind), privileges);
        }
        for key in keys.iter().filter(|_| schemas.is_empty()) {
            changed.add(&database(cx), id_of(*key, None, kind), privileges);
        }
    }
    grant::edits(cx, directory, &statement.grantees, &changed, grants)
}
