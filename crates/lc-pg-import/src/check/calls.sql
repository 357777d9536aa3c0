-- The functions that the bodies of functions seem to call. Lightcone's pg_proc does not list some that its parser knows.
SELECT DISTINCT 'pg_proc/' || p.oid AS id, name
FROM pg_proc p, regexp_matches(regexp_replace(prosrc, '--[^\n]*', '', 'g'), '(\w+)\s*\(', 'g') call, lower(call[1]) name
WHERE p.oid >= 16384 AND name IN (SELECT proname FROM pg_proc WHERE prokind = 'f') AND name NOT IN (SELECT typname FROM pg_type)
    AND name !~ '^(like|jsonb?_(to|populate)_record(set)?)$'
