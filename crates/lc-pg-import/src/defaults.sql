-- The default privileges of new objects. `sql` is NULL for a default without EXECUTE for PUBLIC, which Lightcone cannot have.
SELECT CASE WHEN a.grantee IS NOT NULL THEN format('ALTER DEFAULT PRIVILEGES FOR ROLE %s%s GRANT %s ON %s TO %s',
        defaclrole::regrole, ' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, a.privileges,
        CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' WHEN 'f' THEN 'FUNCTIONS' WHEN 'n' THEN 'SCHEMAS' END,
        CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END) END AS sql,
    ARRAY(SELECT pg_get_userbyid(it) FROM unnest(ARRAY[defaclrole, a.grantee]) it WHERE it <> 0) AS roles
FROM pg_default_acl, LATERAL (
    SELECT grantee, string_agg(privilege_type, ', ') AS privileges FROM aclexplode(defaclacl)
    WHERE grantee <> defaclrole AND privilege_type <> 'MAINTAIN' AND (grantee, defaclobjtype, defaclnamespace) <> (0, 'f', 0) GROUP BY grantee
    UNION ALL SELECT NULL, NULL WHERE defaclobjtype = 'f' AND defaclnamespace = 0 AND 0 NOT IN (SELECT grantee FROM aclexplode(defaclacl))
) a
WHERE defaclobjtype IN ('r', 'S', 'f', 'n')
ORDER BY 1, 2
