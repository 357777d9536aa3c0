-- What each object needs. An object that is a part of another, such as the row type of a table, stands for that one.
SELECT DISTINCT classid::regclass || '/' || objid AS id, refclassid::regclass || '/' || refobjid AS needs, deptype IN ('i', 'e') AS is_part
FROM pg_depend
WHERE objid >= 16384 AND (refobjid >= 16384 OR refclassid = 'pg_namespace'::regclass) AND deptype IN ('n', 'a', 'i', 'e')
    AND (classid, objid) <> (refclassid, refobjid)
