-- The guard's triggers. Their arguments are a rule: {lock}, or {lock, mode, roles...}. The modes are
-- refuse, warn and per-transaction.
    SELECT t.oid AS id, tgrelid::regclass AS relation, tgname AS name, tgtype & 1 = 1 AS for_rows,
           tgenabled IN ('O', 'A') AS enabled, pronamespace::regnamespace AS home,
           CASE WHEN tgnargs = 1 THEN ARRAY[convert_from(btrim(tgargs, decode('00', 'hex')), getdatabaseencoding())]
           ELSE ARRAY(SELECT convert_from(decode(argument[1], 'hex'), getdatabaseencoding())
                      FROM regexp_matches(encode(tgargs, 'hex'), '((?:[^0].|0[^0])*)00', 'g') argument) END COLLATE "default" AS rule
    FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid WHERE proname IN ('fencekv_guard', 'fencekv_lenient_guard')
