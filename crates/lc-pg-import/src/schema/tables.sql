-- The tables of a database, with their columns and what the import may do with them.
SELECT c.oid::int8, nspname || '.' || relname AS name, c.oid::regclass::text AS ident, pg_get_partkeydef(c.oid) AS partition_key,
    relpersistence = 'u' AS is_unlogged, relreplident AS replica_identity, relpages::int8 * current_setting('block_size')::int8 AS bytes,
    greatest(reltuples::int8, pg_stat_get_live_tuples(c.oid)) AS rows,
    has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE') AS is_readable,
    row_security_active(c.oid) AS hides_rows, pg_has_role(relowner, 'USAGE') AS is_owned, relowner::regrole::text AS owner,
    has_table_privilege(c.oid, 'TRIGGER') AND has_table_privilege(c.oid, 'UPDATE, DELETE, TRUNCATE') AS may_block,
    coalesce((
        SELECT json_agg(json_build_object(
            'name', attname, 'is_generated', attgenerated <> '', 'is_virtual', attgenerated = 'v',
            'has_newer_stems', attgenerated <> '' AND atttypid = 'tsvector'::regtype AND current_setting('server_version_num')::int >= 180000,
            'is_key', EXISTS (
                SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate AND attnum = ANY (indkey[:indnkeyatts - 1])
                    AND CASE relreplident WHEN 'i' THEN indisreplident ELSE indisprimary END),
            'definition', format('%I %s%s%s%s', attname, format_type(atttypid, atttypmod),
                ' COLLATE ' || nullif(attcollation, typcollation)::regcollation,
                ' GENERATED ALWAYS AS (' || pg_get_expr(adbin, adrelid) || ') STORED', CASE WHEN attnotnull THEN ' NOT NULL' END)
        ) ORDER BY attnum)
        FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
            LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum AND attgenerated <> ''
        WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
    ), '[]') AS columns
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND nspname !~ '^pg_' AND nspname <> 'information_schema' AND NOT EXISTS (
    SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
ORDER BY nspname, relname
