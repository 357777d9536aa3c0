-- Long lists of rows and of OR terms, which become lookups.
CREATE TABLE t (a int, b text, c numeric);
INSERT INTO t VALUES (1, 'v1', 1), (2, 'v1', 2.0), (NULL, 'v1', 3), (NULL, 'x', 4), (4, NULL, NULL), (40, NULL, 6), (NULL, NULL, 7);
SELECT a, b, (a, b) IN ((0, 'v0'), (1, 'v1'), (2, 'v2'), (3, 'v0'), (4, 'v1'), (5, 'v2'), (6, 'v0'), (7, 'v1'), (8, 'v2'), (9, 'v0')), (a, b) NOT IN ((0, 'v0'), (1, 'v1'), (2, 'v2'), (3, 'v0'), (4, 'v1'), (5, 'v2'), (6, 'v0'), (7, 'v1'), (8, 'v2'), (9, 'v0')) FROM t;
SELECT a, b, (a, b) IN ((0, 'v0'), (1, 'v1'), (2, 'v2'), (3, 'v0'), (4, 'v1'), (5, 'v2'), (6, 'v0'), (7, 'v1'), (8, 'v2'), (9, 'v0'), (2, NULL)), (a, b) NOT IN ((0, 'v0'), (1, 'v1'), (2, 'v2'), (3, 'v0'), (4, 'v1'), (5, 'v2'), (6, 'v0'), (7, 'v1'), (8, 'v2'), (9, 'v0'), (NULL, 'x')) FROM t;
SELECT a, b FROM t WHERE a = 0 AND b = 'v0' OR a = 1 AND b = 'v1' OR a = 2 AND b = 'v2' OR a = 3 AND b = 'v0' OR a = 4 AND b = 'v1' OR a = 5 AND b = 'v2' OR a = 6 AND b = 'v0' OR a = 7 AND b = 'v1' OR a = 8 AND b = 'v2' OR a = 9 AND b = 'v0' OR b = 'x' OR a > 30;
SELECT a, a = 0 OR a = 2 OR a = 4 OR a = 6 OR a = 8 OR a = 10 OR a = 12 OR a = 14 OR a = 16 OR a = 18, a = 0 OR a = 2 OR a = 4 OR a = 6 OR a = 8 OR a = 10 OR a = 12 OR a = 14 OR a = 16 OR a = 18 OR a = NULL, NOT (a = 0 OR a = 2 OR a = 4 OR a = 6 OR a = 8 OR a = 10 OR a = 12 OR a = 14 OR a = 16 OR a = 18) FROM t;
SELECT c FROM t WHERE c = 2 OR c = 3 OR c = 4 OR c = 5 OR c = 6 OR c = 7 OR c = 8 OR c = 9 OR c = 10 OR c = 11;
SELECT a FROM t WHERE a = 2.0 OR a = 3.0 OR a = 4.0 OR a = 5.0 OR a = 6.0 OR a = 7.0 OR a = 8.0 OR a = 9.0 OR a = 10.0 OR a = 11.0;
PREPARE listed (int, int) AS SELECT a FROM t WHERE a = 0 OR a = 2 OR a = 4 OR a = 6 OR a = 8 OR a = 10 OR a = 12 OR a = 14 OR a = 16 OR a = 18 OR a = $1 OR $2 = a;
EXECUTE listed (1, 40);
EXECUTE listed (NULL, 41);
CREATE INDEX ON t (a, b);
SELECT a, b FROM t WHERE (a, b) IN ((0, 'v0'), (1, 'v1'), (2, 'v2'), (3, 'v0'), (4, 'v1'), (5, 'v2'), (6, 'v0'), (7, 'v1'), (8, 'v2'), (9, 'v0'));
