-- The source's database and server. Lightcone stores all text as UTF-8, so a locale loses its encoding.
SELECT current_setting('server_version_num')::int AS version, quote_ident(current_user) AS "user", session_user AS login,
    quote_ident(datname) AS ident,
    CASE provider
        WHEN 'i' THEN format('LOCALE_PROVIDER icu ICU_LOCALE %L LOCALE ''C''', locale)
        WHEN 'b' THEN 'LOCALE ''C'''
        ELSE format('LC_COLLATE %L LC_CTYPE %L', regexp_replace(datcollate, '[.@].*', '.UTF-8'), regexp_replace(datctype, '[.@].*', '.UTF-8'))
    END AS locale,
    CASE provider WHEN 'i' THEN locale WHEN 'b' THEN 'C' ELSE datcollate END AS collation,
    CASE
        WHEN j->>'daticurules' <> '' THEN 'Lightcone has no ICU_RULES, so text would sort in another order'
        WHEN locale = 'PG_UNICODE_FAST' THEN 'Lightcone lacks the locale PG_UNICODE_FAST, so upper and lower would map each letter to only one'
        WHEN CASE provider WHEN 'i' THEN false WHEN 'b' THEN locale = 'C' ELSE datctype IN ('C', 'POSIX') END
            THEN 'its locale C has only ASCII letters, but lower, upper, ILIKE and regular expressions would know all of Unicode'
    END AS locale_difference,
    coalesce(
        (SELECT split_part(pair, '=', 2) FROM pg_db_role_setting, unnest(setconfig) pair
            WHERE setrole = 0 AND setdatabase IN (0, d.oid) AND pair ~ '^default_transaction_read_only=' ORDER BY setdatabase DESC LIMIT 1),
        -- The server's value is hidden if the user has one of its own.
        (SELECT reset_val FROM pg_settings WHERE name = 'default_transaction_read_only' AND NOT EXISTS (
            SELECT FROM pg_db_role_setting, unnest(setconfig) pair
            WHERE pg_get_userbyid(setrole) = session_user AND pair ~ '^default_transaction_read_only=')),
        'off')::bool AS is_read_only,
    current_setting('wal_level') AS wal_level, pg_is_in_recovery() AS is_standby,
    has_database_privilege(d.oid, 'CREATE') AS may_publish,
    EXISTS (SELECT FROM pg_language WHERE lanname = 'plpgsql' AND has_language_privilege(oid, 'USAGE')) AS may_use_plpgsql,
    current_setting('synchronous_standby_names') ~ '\*' AS awaits_any_standby,
    current_setting('max_slot_wal_keep_size') <> '-1' AS limits_slots,
    current_setting('max_replication_slots')::int8
        - (SELECT count(*) FROM pg_replication_slots WHERE NOT (temporary AND slot_name ~ '^lightcone_import_')) AS free_slots
FROM pg_database d, to_jsonb(d) j, coalesce(j->>'datlocprovider', 'c') provider, coalesce(j->>'datlocale', j->>'daticulocale') locale
WHERE datname = current_database()
