-- The SQL/JSON path language.
SELECT p::jsonpath FROM unnest(ARRAY['$', 'strict $.a.b[*]', '$.a[1, 2 to last] ? (@.x > 1 && !(@.y == "z"))', '$.**{1 to 2}.*', '$.a + 2 * -$b', '(1 + 2) * 3', '$."a b".size()', '$ ? (@ like_regex "^a" flag "i")', '$ ? (exists (@.a) || @ starts with "x")', '($.a > 1) is unknown', '1.50e1']) p;
SELECT ''::jsonpath;
SELECT '$.'::jsonpath;
SELECT '@'::jsonpath;
SELECT 'last'::jsonpath;
CREATE TABLE doc AS SELECT '{"a": [1, 2, 3.5, -4], "b": {"c": "Text", "d": null}, "list": [{"n": 1, "ok": true}, {"n": 5}, {"n": "7"}]}'::jsonb AS j;
SELECT p, jsonb_path_query_array(j, p::jsonpath) FROM doc, unnest(ARRAY['$.a', '$.a[*] ? (@ > 1)', '$.a[last]', '$.a[1 to 2]', '$.a[9]', '$.missing', '$.list.n', '$.list ? (@.n > 1).n', '$.b.*', 'strict $.**.n', '$.a.size()', '$.b.d.type()', '$.a.abs()', '$.a[2].floor()', '$.a[2].ceiling()', '$.list[2].n.double()', '-$.a', '$.a[0] + $.a[1] * 2', '$.a[2] % 2', '$.b.keyvalue().key', '$.b ? (@.c like_regex "^t" flag "i").c', '$.b ? (@.c starts with "Te").c', '$.list ? (exists (@.ok)).n', '$.list ? ((@.n > 1) is unknown).n', '$.a[*] > 3', '$.b.d == null', '$.b[0].c', '$.b.c > 1']) p;
SELECT jsonb_path_query(j, 'strict $.missing') FROM doc;
SELECT jsonb_path_query(j, 'strict $.a[9]') FROM doc;
SELECT jsonb_path_query(j, '$.a + 1') FROM doc;
SELECT jsonb_path_query(j, '$.a[0] / 0') FROM doc;
SELECT jsonb_path_query(j, '$.b.c.abs()') FROM doc;
SELECT jsonb_path_query(j, '$x') FROM doc;
SELECT jsonb_path_query(j, '$.a[*] ? (@ >= $min)', '{"min": 2}') FROM doc;
SELECT jsonb_path_query_first(j, '$.a[*]'), jsonb_path_query_first(j, 'strict $.z', '{}', true), jsonb_path_exists(j, '$.b.c'), jsonb_path_match(j, '$.a[0] == 1') FROM doc;
SELECT j @? '$.a[*] ? (@ > 9)', j @? 'strict $.z', j @@ '$.a[*] > 2', j @@ '$.a' FROM doc;
SELECT jsonb_path_match(j, '$.a') FROM doc;
-- refused
SELECT jsonb_path_query('"2024-01-01"', '$.datetime()');
