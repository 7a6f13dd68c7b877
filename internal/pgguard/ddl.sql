-- Optional, and skipped unless a superuser runs it: ALTER TABLE and DROP need the lock, too, and new
-- partitions are protected. DROP SCHEMA fencekv_ddl CASCADE removes this part.
DO $ddl$
BEGIN
  IF (SELECT count(*) FROM pg_event_trigger WHERE evtname IN ('fencekv_change', 'fencekv_before_drop', 'fencekv_drop')
        AND evtenabled IN ('O', 'A')) = 3 THEN
    RETURN;
  END IF;
  -- These functions run in the sessions of all roles. A schema that a role has prepared must not be
  -- reused, because that role could replace them.
  DROP SCHEMA IF EXISTS fencekv_ddl CASCADE;
  CREATE SCHEMA fencekv_ddl;
  GRANT USAGE ON SCHEMA fencekv_ddl TO PUBLIC;

  CREATE FUNCTION fencekv_ddl.protected() RETURNS TABLE (relation oid, name text, home text, lock text) LANGUAGE sql STABLE AS $$
    SELECT tgrelid, tgrelid::regclass::text, pronamespace::regnamespace::text,
           convert_from(btrim(tgargs, decode('00', 'hex')), getdatabaseencoding())
    FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid WHERE tgname = 'fencekv_guard' AND proname = 'fencekv_guard'
  $$;

  CREATE FUNCTION fencekv_ddl.change() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    changed oid[] := ARRAY(SELECT objid FROM pg_event_trigger_ddl_commands() WHERE classid = 'pg_class'::regclass);
    t record;
  BEGIN
    FOR t IN SELECT * FROM fencekv_ddl.protected()
             WHERE relation = ANY (changed || ARRAY(SELECT inhparent FROM pg_inherits WHERE inhrelid = ANY (changed))) LOOP
      IF TG_TAG LIKE 'ALTER %' THEN -- a new partition is empty, so anybody may create one
        EXECUTE format('SELECT %s.fencekv_check($1, $2)', t.home) USING t.lock, t.name;
      END IF;
      EXECUTE format('SELECT %s.fencekv_cover($1, $2)', t.home) USING t.relation::regclass, t.lock;
    END LOOP;
  END $$;

  -- After a DROP, the catalog no longer says which lock protected a table.
  CREATE FUNCTION fencekv_ddl.before_drop() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  BEGIN
    PERFORM set_config('fencekv.protected', (SELECT coalesce(json_agg(t), '[]')::text FROM fencekv_ddl.protected() t), true);
  END $$;

  CREATE FUNCTION fencekv_ddl.after_drop() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    t record;
  BEGIN
    FOR t IN SELECT p.* FROM json_to_recordset(nullif(current_setting('fencekv.protected', true), '')::json)
                          AS p(relation oid, name text, home text, lock text)
             JOIN pg_event_trigger_dropped_objects() d ON d.classid = 'pg_class'::regclass AND d.objid = p.relation LOOP
      IF to_regprocedure(t.home || '.fencekv_check(text, text)') IS NULL THEN
        RAISE 'not_protected: this would drop % together with its guard', t.name
          USING ERRCODE = 'FK404', HINT = 'Run fencekv postgres unprotect first.';
      END IF;
      EXECUTE format('SELECT %s.fencekv_check($1, $2)', t.home) USING t.lock, t.name;
    END LOOP;
  END $$;

  GRANT EXECUTE ON FUNCTION fencekv_ddl.protected() TO PUBLIC;
  CREATE EVENT TRIGGER fencekv_change ON ddl_command_end
    WHEN TAG IN ('CREATE TABLE', 'CREATE FOREIGN TABLE', 'CREATE SCHEMA', 'ALTER TABLE', 'ALTER FOREIGN TABLE')
    EXECUTE PROCEDURE fencekv_ddl.change();
  CREATE EVENT TRIGGER fencekv_before_drop ON ddl_command_start
    WHEN TAG IN ('DROP TABLE', 'DROP FOREIGN TABLE', 'DROP SCHEMA', 'DROP OWNED', 'DROP TYPE', 'DROP DOMAIN', 'DROP EXTENSION')
    EXECUTE PROCEDURE fencekv_ddl.before_drop();
  CREATE EVENT TRIGGER fencekv_drop ON sql_drop
    WHEN TAG IN ('DROP TABLE', 'DROP FOREIGN TABLE', 'DROP SCHEMA', 'DROP OWNED', 'DROP TYPE', 'DROP DOMAIN', 'DROP EXTENSION')
    EXECUTE PROCEDURE fencekv_ddl.after_drop();
EXCEPTION WHEN insufficient_privilege THEN
  RAISE NOTICE 'DDL and later partitions are not covered, because % may not create event triggers', current_user;
END $ddl$;
