-- The source's database and server.
SELECT current_setting('server_version_num')::int AS version, quote_ident(current_user) AS "user", quote_ident(datname) AS ident,
    CASE j->>'datlocprovider'
        WHEN 'i' THEN format('LOCALE_PROVIDER icu ICU_LOCALE %L LOCALE ''C''', coalesce(j->>'datlocale', j->>'daticulocale'))
        WHEN 'b' THEN 'LOCALE ''C'''
        ELSE format('LC_COLLATE %L LC_CTYPE %L', datcollate, datctype) END AS locale,
    CASE j->>'datlocprovider' WHEN 'i' THEN coalesce(j->>'datlocale', j->>'daticulocale') WHEN 'b' THEN 'C' ELSE datcollate END AS collation,
    current_setting('wal_level') AS wal_level, pg_is_in_recovery() AS is_standby,
    has_database_privilege(d.oid, 'CREATE') AS may_publish,
    current_setting('max_slot_wal_keep_size') <> '-1' AS limits_slots,
    current_setting('max_replication_slots')::int8
        - (SELECT count(*) FROM pg_replication_slots WHERE NOT (temporary AND slot_name ~ '^lightcone_import_')) AS free_slots
FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()
