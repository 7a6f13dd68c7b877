-- Optional, and skipped unless a superuser runs it: ALTER TABLE and DROP need the lock, too, and new
-- partitions and replacements are protected at once. DROP SCHEMA fencekv_ddl CASCADE removes this part.
DO $ddl$
BEGIN
  IF {{ddlVersion}} < (SELECT substring(prosrc FROM '[0-9]+')::int FROM pg_proc WHERE proname = 'version'
          AND pronamespace IN (SELECT pronamespace FROM pg_event_trigger JOIN pg_proc p ON p.oid = evtfoid WHERE evtname = 'fencekv_change')) THEN
    RETURN;
  END IF;
  -- These functions run in the sessions of all roles. A schema that a role has prepared must not be
  -- reused, because that role could replace them. Ours stays, because running statements use it.
  IF NOT EXISTS (SELECT FROM pg_event_trigger JOIN pg_proc p ON p.oid = evtfoid WHERE pronamespace = to_regnamespace('fencekv_ddl')) THEN
    DROP SCHEMA IF EXISTS fencekv_ddl CASCADE;
    CREATE SCHEMA fencekv_ddl;
    GRANT USAGE ON SCHEMA fencekv_ddl TO PUBLIC;
  END IF;
  CREATE OR REPLACE FUNCTION fencekv_ddl.version() RETURNS int LANGUAGE sql AS 'SELECT {{ddlVersion}}';

  -- Only the guard that the superuser has chosen may claim tables by their names.
  EXECUTE format('CREATE OR REPLACE FUNCTION fencekv_ddl.home() RETURNS regnamespace LANGUAGE sql STABLE AS %L',
                 format('SELECT pg_catalog.to_regnamespace(%L)', {{home}}));

  CREATE OR REPLACE FUNCTION fencekv_ddl.triggers()
  RETURNS TABLE (id oid, relation regclass, name name, for_rows boolean, enabled boolean, home regnamespace, rule text[])
  LANGUAGE sql STABLE AS $$
    {{triggers}}
  $$;

  CREATE OR REPLACE FUNCTION fencekv_ddl.check(home regnamespace, rule text[], name text) RETURNS void
  LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  BEGIN
    IF EXISTS (SELECT FROM pg_proc WHERE proname = 'fencekv_check' AND pronamespace = home) THEN
      EXECUTE format('SELECT %s.%s', home, CASE cardinality(rule) WHEN 1 THEN 'fencekv_check($1[1], $2)' ELSE 'fencekv_check_rule($1, $2)' END)
        USING rule, name;
    ELSIF rule[2] IS DISTINCT FROM 'warn' THEN
      RAISE 'not_protected: this would drop % together with its guard', name
        USING ERRCODE = 'FK404', HINT = 'Run fencekv postgres unprotect first.';
    END IF;
  END $$;

  -- Whether this transaction has created a table, which has no rows yet.
  CREATE OR REPLACE FUNCTION fencekv_ddl.is_blank(relation oid) RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  BEGIN
    IF strpos(concat(current_setting('fencekv.created', true), ','), ',' || relation || ',') = 0 THEN
      RETURN false;
    END IF;
    RETURN pg_relation_size(relation) = 0 AND (SELECT bool_and(fencekv_ddl.is_blank(inhrelid)) FROM pg_inherits WHERE inhparent = relation) IS NOT FALSE;
  END $$;

  -- Fails if a table has a trigger that the transaction's snapshot doesn't show, as after a swap or a
  -- new rule. pg_get_triggerdef ignores the snapshot.
  CREATE OR REPLACE FUNCTION fencekv_ddl.check_snapshot(changed regclass) RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    quotes CONSTANT text := chr(39) || chr(92);
    newest oid;
  BEGIN
    SELECT a.objid INTO newest FROM pg_identify_object_as_address('pg_class'::regclass, changed, 0) n,
      pg_get_object_address('trigger', n.object_names || text 'fencekv_guard', '{}') a;
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE oid = newest) OR EXISTS (SELECT FROM fencekv_ddl.triggers() WHERE id = newest
      AND strpos(translate(pg_get_triggerdef(id), quotes, ''), translate('guard(' || array_to_string(rule, ', ') || ')', quotes, '')) = 0) THEN
      RAISE '% was protected after this transaction began', changed USING ERRCODE = 'serialization_failure';
    END IF;
  EXCEPTION WHEN undefined_object OR insufficient_privilege THEN
    NULL;
  END $$;

  -- Checks a command that has created or altered a table, and protects what it has added.
  CREATE OR REPLACE FUNCTION fencekv_ddl.review(changed regclass, tag text) RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    parents oid[] := ARRAY(SELECT inhparent FROM pg_inherits WHERE inhrelid = changed);
    harmless boolean := tag IN ('CREATE TABLE', 'CREATE FOREIGN TABLE');
    t record;
  BEGIN
    PERFORM fencekv_ddl.check_snapshot(changed) WHERE current_setting('transaction_isolation') <> 'read committed';
    -- Without these two, pg_restore --disable-triggers would collide with the fence of its own lock.
    IF (SELECT count(*) = 2 FROM pg_trigger WHERE tgrelid = changed AND tgname IN ('fencekv_load', 'fencekv_load_row') AND tgenabled = 'D') THEN
      EXECUTE format('ALTER TABLE %s ENABLE TRIGGER fencekv_load, ENABLE TRIGGER fencekv_load_row', changed);
    END IF;
    FOR t IN SELECT home, rule FROM fencekv_ddl.triggers() WHERE relation = ANY (parents || changed::oid)
             UNION SELECT home, rule FROM ({{rules}} AND pronamespace = fencekv_ddl.home()) r
             WHERE relation = changed AND NOT EXISTS (SELECT FROM fencekv_ddl.triggers() WHERE relation = changed) LOOP
      -- Anybody may add an empty partition, also in steps as pg_partman does. A blank partition without
      -- a trigger was attached by this very command, and ATTACH can't be combined with other changes.
      IF NOT (harmless OR parents <> '{}' AND fencekv_ddl.is_blank(changed) OR EXISTS (
        SELECT FROM pg_inherits WHERE inhparent = changed AND fencekv_ddl.is_blank(inhrelid)
          AND EXISTS (SELECT FROM fencekv_ddl.triggers() WHERE relation = changed)
          AND NOT EXISTS (SELECT FROM fencekv_ddl.triggers() WHERE relation = inhrelid AND NOT for_rows))) THEN
        PERFORM fencekv_ddl.check(t.home, t.rule, changed::text);
      END IF;
      EXECUTE format('SELECT %s.%s', t.home, CASE cardinality(t.rule) WHEN 1 THEN 'fencekv_cover($1, $2[1])' ELSE 'fencekv_apply($1, $2)' END)
        USING changed, t.rule;
    END LOOP;
    FOR t IN SELECT c.relation, inhparent::regclass AS parent FROM pg_inherits JOIN fencekv_ddl.triggers() c ON c.relation = inhrelid
             WHERE (inhrelid = changed OR inhparent = changed) AND c.rule[2] IS DISTINCT FROM 'warn'
               AND NOT EXISTS (SELECT FROM fencekv_ddl.triggers() p WHERE p.relation = inhparent) LOOP
      RAISE 'not_protected: % could be changed without its lock through %', t.relation, t.parent
        USING ERRCODE = 'FK404', HINT = 'Protect that table first.';
    END LOOP;
  END $$;

  CREATE OR REPLACE FUNCTION fencekv_ddl.change() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    command record;
  BEGIN
    FOR command IN SELECT DISTINCT classid, objid, command_tag FROM pg_event_trigger_ddl_commands()
                   WHERE schema_name IS DISTINCT FROM 'pg_temp' AND object_type ~ 'table|trigger'
                     AND current_setting('fencekv.managing', true) IS DISTINCT FROM 'on' LOOP
      IF command.command_tag = 'CREATE TABLE' THEN
        PERFORM set_config('fencekv.created', concat(current_setting('fencekv.created', true), ',', command.objid), true);
      END IF;
      IF command.classid = 'pg_class'::regclass THEN
        -- CREATE TABLE adds its foreign keys with an ALTER TABLE.
        PERFORM fencekv_ddl.review(command.objid, CASE WHEN TG_TAG IN ('CREATE TABLE', 'CREATE SCHEMA') THEN 'CREATE TABLE' ELSE TG_TAG END);
      ELSIF command.classid = 'pg_trigger'::regclass THEN
        PERFORM fencekv_ddl.check(home, rule, relation::text) FROM fencekv_ddl.triggers() WHERE id = command.objid;
      END IF;
    END LOOP;
  END $$;

  -- Two commands can't wait for their end. Before it, PostgreSQL shows only their text, whose names need
  -- the caller's search_path.
  CREATE OR REPLACE FUNCTION fencekv_ddl.before_command() RETURNS event_trigger LANGUAGE plpgsql AS $$
  DECLARE
    table_name CONSTANT text := $re$((?:(?:(?:"[^"]*")+|[^\s."();*&]+)\s*\.\s*){0,2}(?:(?:"[^"]*")+|[^\s."();*&]+))$re$;
    statement text := current_query();
    nested boolean; -- comments, which no regular expression can follow
    named text[];
    t record;
  BEGIN
    IF current_setting('fencekv.managing', true) = 'on'
       OR (statement ~* CASE TG_TAG WHEN 'ALTER TABLE' THEN 'DETACH.*CONCURRENTLY' ELSE 'TRIGGER fencekv_guard' END) IS NOT TRUE THEN
      RETURN;
    END IF;
    nested := statement ~ $re$/\*(?:(?!\*/).)*/\*$re$;
    statement := regexp_replace(statement, $re$((?:"[^"]*")+)|'[^']*'|--[^\n]*|/\*(?:[^*]|\*+[^*/])*\*+/$re$, $re$ \1 $re$, 'g');
    IF TG_TAG = 'CREATE TRIGGER' THEN
      -- The dump of a table brings the trigger that the table got as soon as it was created.
      named := regexp_match(statement, $re$^\s*CREATE TRIGGER (fencekv_guard\w*) [A-Z ]+ ON\s+$re$ || table_name || $re$\s+FOR EACH[^;]*;?\s*\Z$re$);
      FOR t IN SELECT * FROM fencekv_ddl.triggers() WHERE name = named[1] AND relation = to_regclass(named[2]) LOOP
        EXECUTE format('DROP TRIGGER %I ON %s', t.name, t.relation);
      END LOOP;
    ELSIF nested OR statement ~* $re$\mDETACH\s+PARTITION\M(?:"[^"]*"|[^;])*\mCONCURRENTLY\M$re$ THEN
      -- This one commits halfway. If the table's name is unreadable, it may be any partitioned one.
      named := regexp_match(statement, $re$^[\s;]*ALTER\s+TABLE\s+(?:IF\s+EXISTS\s+)?(?:ONLY\s+)?$re$ || table_name || $re$\s+DETACH\M$re$, 'i');
      PERFORM fencekv_ddl.check(home, rule, relation::text) FROM fencekv_ddl.triggers() JOIN pg_catalog.pg_partitioned_table ON partrelid = relation
      WHERE nested OR named IS NULL OR relation = to_regclass(named[1]);
    END IF;
  END $$;

  -- Whatever drops a protected table or its protection drops a trigger. This function is STABLE, so it
  -- reads the catalog as it was before the command, and still finds the trigger's rule.
  CREATE OR REPLACE FUNCTION fencekv_ddl.after_drop() RETURNS event_trigger LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    dropped record;
  BEGIN
    PERFORM fencekv_ddl.check(home, rule, relation::text) FROM pg_event_trigger_dropped_objects() d, -- as by DROP TYPE CASCADE
      LATERAL (SELECT * FROM fencekv_ddl.triggers() WHERE relation = d.objid LIMIT 1) t WHERE d.object_type LIKE '%table column';
    FOR dropped IN SELECT objid, address_names AS names FROM pg_event_trigger_dropped_objects()
                   WHERE object_type = 'trigger' AND current_setting('fencekv.managing', true) IS DISTINCT FROM 'on' LOOP
      PERFORM fencekv_ddl.check(home, rule, format('%I.%I', dropped.names[1], dropped.names[2])) FROM fencekv_ddl.triggers() WHERE id = dropped.objid;
      IF dropped.names[3] = 'fencekv_guard' AND NOT EXISTS (SELECT FROM pg_trigger WHERE oid = dropped.objid) THEN
        RAISE '% was protected after this command began', dropped.names[2] USING ERRCODE = 'serialization_failure';
      END IF;
    END LOOP;
  END $$;

  GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA fencekv_ddl TO PUBLIC;
  -- Version 1 looks for these three names, and would install itself again without them.
  DROP EVENT TRIGGER IF EXISTS fencekv_change;
  DROP EVENT TRIGGER IF EXISTS fencekv_before_drop;
  DROP EVENT TRIGGER IF EXISTS fencekv_drop;
  CREATE EVENT TRIGGER fencekv_change ON ddl_command_end
    WHEN TAG IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO', 'CREATE FOREIGN TABLE', 'CREATE SCHEMA', 'ALTER TABLE', 'ALTER FOREIGN TABLE',
                 'ALTER TRIGGER')
    EXECUTE PROCEDURE fencekv_ddl.change();
  CREATE EVENT TRIGGER fencekv_before_drop ON ddl_command_start WHEN TAG IN ('ALTER TABLE', 'CREATE TRIGGER')
    EXECUTE PROCEDURE fencekv_ddl.before_command();
  CREATE EVENT TRIGGER fencekv_drop ON sql_drop
    WHEN TAG IN ('DROP TABLE', 'DROP FOREIGN TABLE', 'DROP SCHEMA', 'DROP OWNED', 'DROP TYPE', 'DROP DOMAIN', 'DROP EXTENSION', 'DROP TRIGGER',
                 'DROP FUNCTION', 'DROP ROUTINE', 'DROP SERVER', 'DROP FOREIGN DATA WRAPPER')
    EXECUTE PROCEDURE fencekv_ddl.after_drop();
EXCEPTION WHEN insufficient_privilege THEN
  RAISE NOTICE 'the guard for DDL and later partitions was skipped, because % may not create event triggers', current_user;
END $ddl$;
