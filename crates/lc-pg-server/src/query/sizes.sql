SELECT c.oid::regclass::text AS name,
  CASE WHEN relkind IN ('p', 'I') THEN (SELECT sum(pg_relation_size(relid)) FROM pg_partition_tree(c.oid))
    ELSE pg_relation_size(c.oid) END AS bytes,
  CASE relkind WHEN 'm' THEN 'materialized view' WHEN 'p' THEN 'partitioned table, with its partitions'
    ELSE pg_get_indexdef(c.oid) END AS definition
FROM pg_class c LEFT JOIN pg_index ON indexrelid = c.oid
WHERE relkind IN ('r', 'm', 'p', 'i', 'I') AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema')
  AND has_table_privilege(coalesce(indrelid, c.oid), 'SELECT')
ORDER BY 2 DESC NULLS LAST, 1
