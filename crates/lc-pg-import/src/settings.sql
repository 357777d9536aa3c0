-- The settings that new sessions of this database get. `role` is NULL for those of all users.
WITH stored AS (
    SELECT DISTINCT ON (setrole, name) setrole AS role, name, substr(pair, strpos(pair, '=') + 1) AS value
    FROM pg_db_role_setting, unnest(setconfig) pair, lower(split_part(pair, '=', 1)) name
    WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY setrole, name, setdatabase DESC
), code (text) AS (
    SELECT prosrc FROM pg_proc WHERE oid >= 16384
    UNION ALL SELECT concat(pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid)) FROM pg_policy
    UNION ALL SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef
), of_server (name) AS (
    -- Those that change what an application sees. No system table lists the application's own, so the code must name them.
    SELECT unnest('{array_nulls, backslash_quote, bytea_output, check_function_bodies, client_min_messages, datestyle,
        default_text_search_config, default_transaction_deferrable, default_transaction_isolation, extra_float_digits,
        idle_in_transaction_session_timeout, idle_session_timeout, intervalstyle, lc_monetary, lc_numeric, lc_time, lock_timeout,
        pg_trgm.similarity_threshold, pg_trgm.strict_word_similarity_threshold, pg_trgm.word_similarity_threshold,
        plpgsql.check_asserts, plpgsql.variable_conflict, quote_all_identifiers, row_security, search_path, session_replication_role,
        standard_conforming_strings, statement_timeout, timezone, timezone_abbreviations, transaction_timeout, transform_null_equals}'::text[])
    UNION SELECT lower(found[1]) COLLATE "default" FROM code, regexp_matches(text, 'current_setting\s*\(\s*''(\w+\.[\w.]+)''', 'gi') found
), setting (role, name, value, is_hidden) AS (
    -- A session sees the server's value only if its user has no value of its own.
    SELECT 0::oid, o.name, value, o.name IN (SELECT name FROM stored WHERE pg_get_userbyid(role) = session_user)
    FROM of_server o LEFT JOIN pg_settings s ON lower(s.name) = o.name, coalesce(reset_val, current_setting(o.name, true)) value
    WHERE o.name NOT IN (SELECT name FROM stored WHERE role = 0) AND value IS NOT NULL AND (
        o.name IN (SELECT name FROM stored WHERE pg_get_userbyid(role) = session_user) OR CASE o.name
            WHEN 'timezone' THEN value NOT IN ('UTC', 'Etc/UTC', 'GMT')
            WHEN 'timezone_abbreviations' THEN value <> 'Default'
            WHEN 'default_text_search_config' THEN value <> 'pg_catalog.english'
            ELSE value IS DISTINCT FROM boot_val END)
UNION ALL
    SELECT 0, 'client_encoding', encoding, false FROM current_setting('server_encoding') encoding
    WHERE encoding NOT IN ('UTF8', 'SQL_ASCII') AND NOT EXISTS (SELECT FROM stored WHERE role = 0 AND name = 'client_encoding')
UNION ALL
    -- The import could not write with this one. The check reports it, unless an operator sets it later to stop the writes.
    SELECT role, name, value, false FROM stored WHERE NOT (name = 'default_transaction_read_only' AND role = 0)
)
SELECT pg_get_userbyid(nullif(role, 0)) AS role, name, is_hidden, CASE name
    WHEN 'search_path' THEN coalesce((
        SELECT string_agg(quote_literal(coalesce(replace(part[1], '""', '"'), lower(part[2]))), ', ')
        FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^,"\s]+)', 'g') part), '''''')
    ELSE quote_literal(value) END AS value
FROM setting
-- Lightcone's only formats are those of the United States, and its messages are in English.
WHERE NOT (name IN ('lc_monetary', 'lc_numeric', 'lc_time') AND value ~ '^(C|POSIX|en_US)(\.|$)' OR name = 'lc_messages')
ORDER BY 1 NULLS FIRST, 2
