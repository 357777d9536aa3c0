SELECT name, coalesce(locality, type) AS locality, array_to_string(home_regions, ', ') AS written_in,
  coalesce(array_to_string(regions, ', '),
    CASE WHEN locality LIKE '%BY ROW%' THEN 'depends on the row' WHEN type = 'table' THEN 'all regions' END) AS stored_in,
  (SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' ORDER BY attnum) FROM pg_attribute
    WHERE attrelid = relation AND attnum > 0 AND NOT attisdropped
      AND has_column_privilege(relation, attnum, 'SELECT, INSERT, UPDATE')) AS columns,
  sum(CASE WHEN has_any_column_privilege(relation, 'SELECT') THEN estimated_row_count ELSE 0 END) OVER () AS database_rows
FROM (
  SELECT t.*, format('%I.%I', schema_name, table_name) AS name, c.oid AS relation FROM pg_catalog.lightcone_tables t
  JOIN pg_namespace n ON nspname = schema_name JOIN pg_class c ON relnamespace = n.oid AND relname = table_name
) listed AS OF SYSTEM TIME follower_read_timestamp()
WHERE type <> 'sequence' AND has_any_column_privilege(relation, 'SELECT, INSERT, UPDATE') ORDER BY 1
