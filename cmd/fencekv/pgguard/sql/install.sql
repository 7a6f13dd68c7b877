-- Installs the guard, or upgrades and repairs the one that the database has.
DO $guard$
DECLARE
  callers_path text := current_setting('search_path');
  callers_timeout text := current_setting('lock_timeout');
  home text;
  guards_owner regrole;
  routine regprocedure;
BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('fencekv'), 0);
  home := coalesce({{home}},
    (SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass('fencekv_fences')),
    (SELECT quote_ident(nspname) FROM pg_namespace
     WHERE has_schema_privilege(oid, 'CREATE') AND nspname !~ '^(pg_|information_schema$)'
     ORDER BY array_position(current_schemas(false), nspname), oid LIMIT 1));
  IF home IS NULL THEN
    RAISE 'the role % may not create the guard in any schema', current_user
      USING ERRCODE = 'insufficient_privilege', HINT = 'Grant it CREATE on a schema that all holders can use.';
  ELSIF NOT has_schema_privilege(home::regnamespace, 'USAGE') THEN
    RAISE 'the guard of this database is in the schema %', home
      USING ERRCODE = 'insufficient_privilege', HINT = format('Grant USAGE on it to %I.', current_user);
  ELSIF {{version}} < (SELECT substring(prosrc FROM '[0-9]+')::int FROM pg_proc
             WHERE proname = 'fencekv_guard_version' AND pronamespace = home::regnamespace) THEN
    RETURN;
  END IF;
  PERFORM set_config('search_path', home || ', pg_temp', true);
  PERFORM set_config('lock_timeout', '500ms', true);
  guards_owner := coalesce((SELECT proowner FROM pg_proc WHERE oid = to_regprocedure('fencekv_check_token(text, text)')),
                           quote_ident(current_user)::regrole);

{{fences}};

  IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'fencekv_fences'::regclass AND tgname = 'fencekv_turn') THEN
    RAISE 'the table fencekv_fences is busy, or belongs to another role'
      USING ERRCODE = 'object_not_in_prerequisite_state', HINT = 'Try again, as its owner.';
  END IF;
  IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'fencekv_fences'::regclass AND attname = 'retired_token') THEN
    ALTER TABLE fencekv_fences ADD COLUMN retired_token bigint;
  END IF;

  -- Other roles use the guard as it is.
  IF pg_has_role(guards_owner, 'USAGE') AND has_schema_privilege(home::regnamespace, 'CREATE') THEN
    IF to_regclass('fencekv_holders') IS NULL THEN
      CREATE UNLOGGED TABLE fencekv_holders (resource text NOT NULL, held_token bigint NOT NULL);
      CREATE INDEX ON fencekv_holders (resource, held_token);
      EXECUTE format('ALTER TABLE fencekv_holders OWNER TO %s', guards_owner);
    END IF;
    IF to_regprocedure('fencekv_saved_rules()') IS NULL THEN
      CREATE FUNCTION fencekv_saved_rules() RETURNS json LANGUAGE sql AS 'SELECT NULL::json';
    END IF;
    CREATE OR REPLACE FUNCTION fencekv_guard_version() RETURNS int LANGUAGE sql AS 'SELECT {{version}}';

  {{tables}}

  {{check}}

  {{holders}}

  {{gaps}}

    -- After a superuser's upgrade, no function may run the owner's code with the superuser's rights.
    FOR routine IN SELECT oid FROM pg_proc WHERE pronamespace = home::regnamespace AND proname = ANY ({{functions}})
                     AND proowner IN (guards_owner, quote_ident(current_user)::regrole) LOOP
      EXECUTE format('ALTER FUNCTION %1$s OWNER TO %2$s; GRANT EXECUTE ON FUNCTION %1$s TO PUBLIC', routine, guards_owner);
    END LOOP;
    IF has_table_privilege('fencekv_fences', 'TRIGGER')
       AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'fencekv_fences'::regclass AND tgname LIKE 'fencekv_load%') THEN
      CREATE TRIGGER fencekv_load BEFORE INSERT OR UPDATE ON fencekv_fences FOR EACH STATEMENT EXECUTE PROCEDURE fencekv_load();
      CREATE TRIGGER fencekv_load_row BEFORE INSERT ON fencekv_fences FOR EACH ROW
        WHEN (current_setting('fencekv.statement', true) = 'INSERT') EXECUTE PROCEDURE fencekv_load();
    END IF;
    PERFORM fencekv_save_rules(NULL, NULL);
  END IF;

  -- Backups and monitoring read the tables. The functions write them, whoever owns them by now.
  IF has_table_privilege('fencekv_fences', 'SELECT WITH GRANT OPTION') THEN
    EXECUTE format('GRANT SELECT ON fencekv_fences TO PUBLIC; GRANT INSERT, UPDATE ON fencekv_fences TO %s', guards_owner);
  END IF;
  IF has_table_privilege(to_regclass('fencekv_holders'), 'SELECT WITH GRANT OPTION') THEN
    EXECUTE format('GRANT SELECT ON fencekv_holders TO PUBLIC; GRANT INSERT, DELETE ON fencekv_holders TO %s', guards_owner);
  END IF;

  PERFORM set_config('search_path', callers_path, true);
  PERFORM set_config('lock_timeout', callers_timeout, true);
END $guard$;
