-- The owners, grants and comments of objects. Each row has a statement or the name of a difference, and the roles that it names.
WITH owned (catalog, oid, word, grant_word, ident, owner, acl) AS (
    SELECT 'pg_namespace', oid, 'SCHEMA', 'SCHEMA', quote_ident(nspname), nspowner, nspacl FROM pg_namespace WHERE oid >= 16384 OR nspname = 'public'
UNION ALL
    SELECT 'pg_class', oid, CASE relkind WHEN 'S' THEN 'SEQUENCE' WHEN 'v' THEN 'VIEW' WHEN 'm' THEN 'MATERIALIZED VIEW' ELSE 'TABLE' END,
        CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, oid::regclass::text, relowner, relacl
    FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'p', 'S', 'v', 'm') AND relpersistence <> 't'
UNION ALL
    SELECT 'pg_proc', oid, CASE prokind WHEN 'p' THEN 'PROCEDURE' WHEN 'a' THEN 'AGGREGATE' ELSE 'FUNCTION' END,
        CASE prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, oid::regprocedure::text, proowner, proacl
    FROM pg_proc WHERE oid >= 16384
UNION ALL
    SELECT 'pg_type', oid, CASE typtype WHEN 'd' THEN 'DOMAIN' ELSE 'TYPE' END, 'TYPE', format_type(oid, NULL), typowner, typacl
    FROM pg_type WHERE oid >= 16384 AND typtype IN ('e', 'c', 'd')
UNION ALL
    SELECT 'pg_collation', oid, 'COLLATION', NULL, oid::regcollation::text, collowner, NULL FROM pg_collation WHERE oid >= 16384
), granted AS (
    SELECT catalog, oid, grant_word, ident, owner, a.*, NULL AS columns FROM owned, aclexplode(acl) a
UNION ALL
    SELECT catalog, oid, grant_word, ident, owner, a.*, format(' (%I)', attname)
    FROM owned JOIN pg_attribute ON catalog = 'pg_class' AND attrelid = oid AND NOT attisdropped, aclexplode(attacl) a
), access (catalog, oid, position, sql, difference, roles) AS (
    SELECT catalog, oid, 1, format('ALTER %s %s OWNER TO %s', word, ident, owner::regrole) COLLATE "C", NULL, ARRAY[owner]
    FROM owned
    WHERE pg_get_userbyid(owner) !~ '^pg_' AND (word, ident) <> ('SCHEMA', 'public') AND NOT EXISTS (
        SELECT FROM pg_depend WHERE classid::regclass::text = catalog AND objid = owned.oid AND objsubid = 0 AND deptype = 'i')
UNION ALL
    SELECT catalog, oid, 2, CASE WHEN catalog = 'pg_proc' THEN format('REVOKE ALL ON %s %s FROM PUBLIC', grant_word, ident) END,
        CASE WHEN catalog = 'pg_type' THEN 'type-privileges' END, '{}'
    FROM owned WHERE catalog IN ('pg_proc', 'pg_type') AND acl IS NOT NULL AND NOT EXISTS (SELECT FROM aclexplode(acl) WHERE grantee = 0)
UNION ALL
    -- In Lightcone any privilege admits a user, so the defaults of PUBLIC in schema public are left to roles.sql.
    SELECT catalog, oid, 3, format('GRANT %s ON %s %s TO %s',
            string_agg(DISTINCT privilege_type || coalesce(columns, ''), ', '), grant_word, ident,
            CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END),
        CASE WHEN bool_or(is_grantable) THEN 'grant-options' END,
        ARRAY[grantee]
    FROM granted
    WHERE grantee <> owner AND pg_get_userbyid(grantee) !~ '^pg_' AND privilege_type <> 'MAINTAIN' AND catalog <> 'pg_type'
        AND NOT (grantee = 0 AND (catalog = 'pg_proc' OR (grant_word, ident) = ('SCHEMA', 'public')))
    GROUP BY catalog, oid, grant_word, ident, grantee
UNION ALL
    SELECT catalog, oid, 3, NULL, 'owner-privileges', '{}'
    FROM owned WHERE acl IS NOT NULL AND catalog <> 'pg_type' AND NOT (SELECT rolsuper FROM pg_roles r WHERE r.oid = owner) AND EXISTS (
        SELECT privilege_type FROM aclexplode(acldefault(
            CASE grant_word WHEN 'TABLE' THEN 'r' WHEN 'SEQUENCE' THEN 's' WHEN 'SCHEMA' THEN 'n' ELSE 'f' END::"char", owner))
        WHERE privilege_type <> 'MAINTAIN'
        EXCEPT SELECT privilege_type FROM aclexplode(acl) WHERE grantee IN (0, owner))
UNION ALL
    -- A table whose grants or policies are meant to limit the database's owner.
    SELECT 'pg_class', c.oid, 3, NULL, 'database-owner', '{}'
    FROM pg_class c, pg_database
    WHERE datname = current_database() AND c.oid >= 16384 AND relkind IN ('r', 'p') AND NOT pg_has_role(datdba, relowner, 'USAGE') AND (
        relrowsecurity AND has_table_privilege(datdba, c.oid, 'SELECT') OR datdba IN (SELECT grantee FROM aclexplode(relacl))
        AND NOT (SELECT bool_and(has_table_privilege(datdba, c.oid, it)) FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) it))
UNION ALL
    SELECT 'pg_policy', oid, 3, format('ALTER POLICY %I ON %s TO %s', polname, polrelid::regclass,
        array_to_string(polroles::regrole[], ', ')), NULL, polroles
    FROM pg_policy WHERE polroles <> '{0}'
UNION ALL
    SELECT classoid::regclass::text, objoid, 4, format('COMMENT ON %s %s IS %L',
        CASE WHEN objsubid > 0 THEN 'column' WHEN o.type = 'table constraint' THEN 'constraint' ELSE o.type END, o.identity, description), NULL, '{}'
    FROM pg_description, pg_identify_object(classoid, objoid, objsubid) o
    WHERE objoid >= 16384 AND o.type NOT IN ('extension', 'domain constraint')
)
SELECT catalog || '/' || oid AS id, sql, difference, ARRAY(SELECT pg_get_userbyid(role) FROM unnest(roles) role WHERE role <> 0) AS roles
FROM access ORDER BY position, sql
