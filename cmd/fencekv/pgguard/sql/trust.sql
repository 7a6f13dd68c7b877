-- The guard's functions run with your rights, and any role can create some with such names. So outside
-- your search_path, they must belong to you, or to the owner of the database or of a table that you name.
DO $trust$
DECLARE
  guard record;
  given text;
BEGIN
  FOR guard IN SELECT nspname, proowner::regrole AS owner FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace, pg_database
               WHERE proname = 'fencekv_register' AND quote_ident(nspname) = {{home}}
                 AND datname = current_database() AND nspname <> ALL (current_schemas(false))
                 AND NOT pg_has_role(proowner, current_user, 'MEMBER') AND NOT pg_has_role(proowner, datdba, 'MEMBER') LOOP
    FOREACH given IN ARRAY {{names}} LOOP
      BEGIN
        IF (SELECT pg_has_role(guard.owner, relowner, 'MEMBER') FROM pg_class WHERE oid = to_regclass(given)) THEN
          RETURN;
        END IF;
      EXCEPTION WHEN invalid_name OR syntax_error OR feature_not_supported THEN
        NULL; -- it is no name in SQL
      END;
    END LOOP;
    RAISE 'the guard of this database is in the schema %, and belongs to the role %', quote_ident(guard.nspname), guard.owner
      USING ERRCODE = 'insufficient_privilege', HINT = 'If you trust that role, add the schema to your search_path. You also need USAGE on it.';
  END LOOP;
END $trust$;
