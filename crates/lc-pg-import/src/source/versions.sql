-- The filled materialized views, and the tables of which the publication `:name` sends all changes. A version changes with each
-- refresh, and with whatever can change a table's rows without a message in the stream, such as a new type with USING.
SELECT c.oid::int8, c.oid::regclass::text AS ident, pg_get_userbyid(relowner) AS owner,
    CASE relkind WHEN 'm' THEN c.xmin::text ELSE concat_ws(' ', c.oid::regclass, p.xmin, r.oid, r.xmin,
        (SELECT string_agg(attnum || ':' || a.xmin, ' ' ORDER BY attnum) FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0))
    END AS version
FROM pg_class c LEFT JOIN (pg_publication p JOIN pg_publication_rel r ON prpubid = p.oid) ON prrelid = c.oid AND pubname = :name
WHERE relkind = 'm' AND relispopulated OR pubinsert AND pubupdate AND pubdelete AND pubtruncate AND to_jsonb(r)->>'prqual' IS NULL
