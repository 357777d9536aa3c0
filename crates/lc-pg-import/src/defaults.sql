-- The defaults of new sessions and objects. In a statement, the character U+0001 stands for the name of the database.
WITH setting (role, position, name, value) AS (
    -- Lightcone's own defaults differ from those that initdb takes from its machine.
    SELECT 0::oid, 1, name, reset_val FROM pg_settings
    WHERE name IN ('TimeZone', 'DateStyle', 'default_text_search_config') AND reset_val NOT IN ('UTC', 'Etc/UTC', 'GMT', 'ISO, MDY', 'pg_catalog.english')
UNION ALL
    SELECT setrole, CASE setdatabase WHEN 0 THEN 2 ELSE 3 END, split_part(pair, '=', 1), substr(pair, strpos(pair, '=') + 1)
    FROM pg_db_role_setting, unnest(setconfig) pair
    WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
), statement (role, grantee, position, sql) AS (
    SELECT role, 0::oid, position, format('ALTER %sDATABASE %s SET %s = %s', 'ROLE ' || nullif(role, 0)::regrole || ' IN ', chr(1),
        regexp_replace(quote_ident(lower(name)), '\.', '"."', 'g'),
        CASE WHEN name = 'search_path' AND value ~ '^("([^"]|"")+"|[a-z_][a-z0-9_]*)(, *("([^"]|"")+"|[a-z_][a-z0-9_]*))*$' THEN value
            WHEN name = 'search_path' AND value = '""' THEN '''''' ELSE quote_literal(value) END)
    -- Operators set this one to stop the writes before a cut-over.
    FROM setting WHERE NOT (name = 'default_transaction_read_only' AND role = 0)
UNION ALL
    SELECT defaclrole, coalesce(a.grantee, 0), 4, format('ALTER DEFAULT PRIVILEGES FOR ROLE %s%s %s', defaclrole::regrole,
        ' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, CASE WHEN a.grantee IS NULL THEN 'REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC'
            ELSE format('GRANT %s ON %s TO %s', a.privileges,
                CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' WHEN 'f' THEN 'FUNCTIONS' WHEN 'n' THEN 'SCHEMAS' END,
                CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END) END)
    FROM pg_default_acl, LATERAL (
        SELECT grantee, string_agg(privilege_type, ', ') AS privileges FROM aclexplode(defaclacl)
        WHERE grantee <> defaclrole AND privilege_type <> 'MAINTAIN' GROUP BY grantee
        UNION ALL SELECT NULL, NULL WHERE defaclobjtype = 'f' AND defaclnamespace = 0 AND 0 NOT IN (SELECT grantee FROM aclexplode(defaclacl))
    ) a
    WHERE defaclobjtype IN ('r', 'S', 'f', 'n')
)
SELECT sql, position = 4 AS is_privilege, ARRAY(SELECT pg_get_userbyid(it) FROM unnest(ARRAY[role, grantee]) it WHERE it <> 0) AS roles
FROM statement ORDER BY position
