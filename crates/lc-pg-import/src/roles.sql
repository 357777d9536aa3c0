-- All roles of the source's server, with their rights in this database.
SELECT rolname AS name, rolcanlogin AS can_login, rolsuper AS is_superuser, rolcreatedb AS may_create_databases,
    rolbypassrls AS bypasses_policies, r.oid = datdba AS is_owner,
    r.oid IN (SELECT grantee FROM aclexplode(datacl)) AS is_admitted,
    ARRAY(SELECT privilege FROM unnest('{CONNECT,TEMPORARY,CREATE}'::text[]) privilege
        WHERE has_database_privilege(r.oid, d.oid, privilege)) AS privileges,
    EXISTS (SELECT FROM pg_namespace n WHERE nspname = 'public' AND has_schema_privilege(r.oid, n.oid, 'CREATE')) AS may_create_in_public,
    EXISTS (SELECT FROM pg_namespace n WHERE nspname = 'public' AND NOT has_schema_privilege(r.oid, n.oid, 'USAGE')) AS lacks_public,
    coalesce(rolvaliduntil < now(), false) AS has_expired,
    rolconnlimit >= 0 OR coalesce(isfinite(rolvaliduntil), false) AS has_limits,
    ARRAY(SELECT g.rolname FROM pg_roles g
        WHERE g.oid <> r.oid AND NOT r.rolsuper AND g.rolname <> 'pg_database_owner' AND pg_has_role(r.oid, g.oid, 'USAGE')
    ) AS groups,
    ARRAY(SELECT g.rolname FROM pg_roles g WHERE NOT pg_has_role(r.oid, g.oid, 'USAGE') AND g.rolname <> 'pg_database_owner'
        AND pg_has_role(r.oid, g.oid, CASE WHEN current_setting('server_version_num')::int < 160000 THEN 'MEMBER' ELSE 'SET' END)
    ) AS uninherited_groups
FROM pg_roles r, pg_database d WHERE datname = current_database() AND rolname !~ '^pg_' ORDER BY rolname
