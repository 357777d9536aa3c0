-- The tables of the target.
SELECT nspname || '.' || relname AS name, format('%I.%I', nspname, relname) AS ident,
    relkind = 'r' AND NOT relispartition AND (SELECT primary_region FROM lightcone_database) IS NULL AND NOT EXISTS (
        SELECT FROM pg_constraint WHERE confrelid = c.oid OR conrelid = c.oid AND condeferrable) AS may_truncate,
    ARRAY(SELECT tgname::text FROM pg_trigger WHERE tgrelid = c.oid AND tgenabled IN ('A', 'R')) AS replica_triggers,
    c.oid IN (SELECT tgrelid FROM pg_trigger WHERE tgname = 'lightcone_import') AS is_protected,
    coalesce(columns, '[]') AS columns
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN (
    SELECT attrelid, json_agg(json_build_object('name', attname, 'type_name', format_type(atttypid, -1),
        'is_generated', attgenerated <> '', 'is_identity', attidentity = 'a')) AS columns
    FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0 AND NOT attisdropped GROUP BY attrelid
) a ON attrelid = c.oid
WHERE relkind IN ('r', 'p') AND nspname !~ '^pg_' AND nspname NOT IN ('information_schema', 'lightcone_import')
