(SELECT quote_ident(nspname) FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
    WHERE proname = 'fencekv_register' AND (nspname = ANY (current_schemas(false)) OR nspname !~ '^(pg_|fencekv_demo_)')
    ORDER BY array_position(current_schemas(false), nspname), p.oid LIMIT 1)
