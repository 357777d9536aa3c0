-- The rules that decide who may use the rows of each table and view. Both servers run this, with an empty search_path.
WITH RECURSIVE holder (grantee, member) AS (
    SELECT oid, oid FROM pg_roles
    UNION SELECT h.grantee, m.member FROM holder h JOIN pg_auth_members m ON m.roleid = h.member
), relation AS (
    SELECT c.oid, nspname || '.' || relname AS name, coalesce(relacl, acldefault('r', relowner)) AS acl, relrowsecurity, relforcerowsecurity
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm')
), granted AS (
    SELECT name, grantee, privilege_type AS what FROM relation, aclexplode(acl)
UNION ALL
    SELECT name, grantee, format('%s (%s)', privilege_type, attname)
    FROM relation r JOIN pg_attribute ON attrelid = r.oid AND attacl IS NOT NULL, aclexplode(attacl)
)
SELECT name AS relation, what, pg_get_userbyid(member)::text AS role, '' AS definition, true AS admits
FROM granted LEFT JOIN holder USING (grantee)
UNION ALL
SELECT name, 'row security', NULL, '', false FROM relation WHERE relrowsecurity
UNION ALL
SELECT name, 'forced row security', NULL, '', false FROM relation WHERE relforcerowsecurity
UNION ALL
SELECT name, 'policy ' || polname, NULL, format('%s %s %s %s', polcmd, pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid),
    ARRAY(SELECT rolname::text COLLATE "C" FROM pg_roles g WHERE g.oid = ANY (polroles) ORDER BY 1)), polpermissive
FROM relation r JOIN pg_policy ON polrelid = r.oid
