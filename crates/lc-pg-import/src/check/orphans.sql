-- For each foreign key that the import validates, a query for the rows without a parent. Disabled triggers let such rows in.
SELECT 'pg_constraint/' || k.oid AS id, format('SELECT count(*) FROM %s child WHERE %s AND NOT EXISTS (SELECT FROM %s parent WHERE %s)',
    conrelid::regclass, string_agg(format('num_nonnulls(child.%I) = 1', c.attname), ' AND '), confrelid::regclass,
    string_agg(format('parent.%I OPERATOR(%s.%s) child.%I%s', p.attname, oprnamespace::regnamespace, oprname, c.attname,
        ' COLLATE ' || CASE WHEN c.attcollation NOT IN (0, p.attcollation) THEN nullif(p.attcollation, 0) END::regcollation), ' AND ')) AS query
FROM pg_constraint k, unnest(conkey, confkey, conpfeqop) pair (child, parent, operator), pg_attribute c, pg_attribute p, pg_operator o
WHERE contype = 'f' AND convalidated AND conparentid = 0 AND o.oid = pair.operator
    AND (c.attrelid, c.attnum, p.attrelid, p.attnum) = (conrelid, pair.child, confrelid, pair.parent)
GROUP BY k.oid, conrelid, confrelid
