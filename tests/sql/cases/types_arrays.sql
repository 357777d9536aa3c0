-- Arrays and records, with their functions.

SELECT '{}'::text[], '{ a , b c }'::text[], '{"",NULL,"null",\NULL}'::text[], '{"a\"b","{,}"}'::text[];
SELECT '[0:1]={a,b}'::text[], '{1.55,NULL}'::numeric(2,1)[]::int[], '{1.55,NULL}'::numeric(2,1)[]::text;
SELECT '{1.55,NULL}'::numeric(2,1)[]::text[], ('1 2'::int2vector), ('1 2'::int2vector)[0], ('1 2'::int2vector)::int2[];
SELECT '[1:3]={a}'::text[];
SELECT '{a,}'::text[];
SELECT '{a'::text[];
SELECT 'a'::text[];
SELECT '{a}b'::text[];
SELECT '{"a"b}'::text[];
SELECT '{1,x}'::int[];

SELECT ARRAY[1, NULL, 3] || ARRAY[1], ARRAY[1, NULL, 3] || '{}', ARRAY[1, NULL, 3] || NULL;
SELECT ARRAY[1, NULL, 3] || '{1,NULL,3}', ARRAY[1, NULL, 3] || ARRAY[1.5], ARRAY[1, NULL, 3] || 4;
SELECT ARRAY[1, NULL, 3] @> ARRAY[1], ARRAY[1, NULL, 3] @> '{}', ARRAY[1, NULL, 3] @> NULL;
SELECT ARRAY[1, NULL, 3] @> '{1,NULL,3}', ARRAY[1, NULL, 3] <@ ARRAY[1], ARRAY[1, NULL, 3] <@ '{}';
SELECT ARRAY[1, NULL, 3] <@ NULL, ARRAY[1, NULL, 3] <@ '{1,NULL,3}', ARRAY[1, NULL, 3] && ARRAY[1];
SELECT ARRAY[1, NULL, 3] && '{}', ARRAY[1, NULL, 3] && NULL, ARRAY[1, NULL, 3] && '{1,NULL,3}';
SELECT ARRAY[1, NULL, 3] = ARRAY[1], ARRAY[1, NULL, 3] = '{}', ARRAY[1, NULL, 3] = NULL;
SELECT ARRAY[1, NULL, 3] = '{1,NULL,3}', ARRAY[1, NULL, 3] < ARRAY[1], ARRAY[1, NULL, 3] < '{}';
SELECT ARRAY[1, NULL, 3] < NULL, ARRAY[1, NULL, 3] < '{1,NULL,3}', 0 || ARRAY[1], ARRAY['a'::varchar] || ARRAY['b'];
SELECT (ARRAY[1, 2, 3])[0], (ARRAY[1, 2, 3])[2], (ARRAY[1, 2, 3])[2:], (ARRAY[1, 2, 3])[:2], (ARRAY[1, 2, 3])[3:1];
SELECT (ARRAY[1, 2, 3])[0:9];
SELECT ARRAY[1, NULL, 3] @> ARRAY[1.5];
SELECT ARRAY[1, NULL, 3] @> 4;
SELECT ARRAY[1, NULL, 3] <@ ARRAY[1.5];
SELECT ARRAY[1, NULL, 3] <@ 4;
SELECT ARRAY[1, NULL, 3] && ARRAY[1.5];
SELECT ARRAY[1, NULL, 3] && 4;
SELECT ARRAY[1, NULL, 3] = ARRAY[1.5];
SELECT ARRAY[1, NULL, 3] = 4;
SELECT ARRAY[1, NULL, 3] < ARRAY[1.5];
SELECT ARRAY[1, NULL, 3] < 4;
SELECT ARRAY['a'::varchar] = ARRAY['b'];

SELECT array_append('[0:2]={1,NULL,1}'::int[], 1), array_append('[0:2]={1,NULL,1}'::int[], NULL);
SELECT array_append('{}'::int[], 1), array_append('{}'::int[], NULL), array_append(NULL::int[], 1);
SELECT array_append(NULL::int[], NULL), array_remove('[0:2]={1,NULL,1}'::int[], 1);
SELECT array_remove('[0:2]={1,NULL,1}'::int[], NULL), array_remove('{}'::int[], 1), array_remove('{}'::int[], NULL);
SELECT array_remove(NULL::int[], 1), array_remove(NULL::int[], NULL), array_position('[0:2]={1,NULL,1}'::int[], 1);
SELECT array_position('[0:2]={1,NULL,1}'::int[], NULL), array_position('{}'::int[], 1);
SELECT array_position('{}'::int[], NULL), array_position(NULL::int[], 1), array_position(NULL::int[], NULL);
SELECT array_positions('[0:2]={1,NULL,1}'::int[], 1), array_positions('[0:2]={1,NULL,1}'::int[], NULL);
SELECT array_positions('{}'::int[], 1), array_positions('{}'::int[], NULL), array_positions(NULL::int[], 1);
SELECT array_positions(NULL::int[], NULL), array_length('[0:2]={1,NULL,1}'::int[], 1);
SELECT array_length('[0:2]={1,NULL,1}'::int[], NULL), array_length('{}'::int[], 1), array_length('{}'::int[], NULL);
SELECT array_length(NULL::int[], 1), array_length(NULL::int[], NULL), array_lower('[0:2]={1,NULL,1}'::int[], 1);
SELECT array_lower('[0:2]={1,NULL,1}'::int[], NULL), array_lower('{}'::int[], 1), array_lower('{}'::int[], NULL);
SELECT array_lower(NULL::int[], 1), array_lower(NULL::int[], NULL), array_upper('[0:2]={1,NULL,1}'::int[], 1);
SELECT array_upper('[0:2]={1,NULL,1}'::int[], NULL), array_upper('{}'::int[], 1), array_upper('{}'::int[], NULL);
SELECT array_upper(NULL::int[], 1), array_upper(NULL::int[], NULL), cardinality(ARRAY[1]), cardinality('{}'::int[]);
SELECT array_dims(ARRAY[1]), array_dims('{}'::int[]), array_ndims(ARRAY[1]), array_ndims('{}'::int[]);
SELECT array_to_string(ARRAY[true, NULL], ','), array_to_string(ARRAY[true, NULL], ',', '*');
SELECT array_to_string(ARRAY[true, NULL], NULL), array_replace(ARRAY[1, NULL], NULL, 2), array_fill(7, ARRAY[2]);
SELECT array_fill(7, ARRAY[0]), trim_array(ARRAY[1, 2], 1);
SELECT cardinality('{}');
SELECT array_dims('{}');
SELECT array_ndims('{}');
SELECT array_fill(7, ARRAY[-1]);
SELECT trim_array(ARRAY[1, 2], 3);
SELECT trim_array(ARRAY[1, 2], -1);

SELECT ROW(1, NULL, '', 'a "b"\', ARRAY[1, 2], ROW(true, 'x y')), ARRAY[ROW(1, 'a')], ROW();
SELECT unnest(ARRAY[1, NULL]), generate_subscripts(ARRAY[5, 6, 7], 1, true);
-- refused
SELECT '{{1},{2}}'::int[];
