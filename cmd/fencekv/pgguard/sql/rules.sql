-- The names that are to be protected. Reading the function's text needs no rights, and runs no code.
    SELECT pronamespace::regnamespace AS home, r.schema, r.name, r.rule,
           (SELECT c.oid::regclass FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
            WHERE nspname = r.schema AND relname = r.name AND relkind IN ('r', 'p', 'f')) AS relation
    FROM pg_proc, json_to_recordset(nullif(split_part(prosrc, '$rules$', 2), '')::json) AS r(schema name, name name, rule text[])
    WHERE proname = 'fencekv_saved_rules'
