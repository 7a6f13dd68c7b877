  -- Which tables are protected, and how they get and lose their triggers.

  CREATE OR REPLACE FUNCTION fencekv_triggers()
  RETURNS TABLE (id oid, relation regclass, name name, for_rows boolean, enabled boolean, home regnamespace, rule text[])
  LANGUAGE sql STABLE AS $$
    {{triggers}}
  $$;

  CREATE OR REPLACE FUNCTION fencekv_rules() RETURNS TABLE (home regnamespace, schema name, name name, rule text[], relation regclass)
  LANGUAGE sql STABLE ROWS 10 SET search_path FROM CURRENT AS $$
    {{rules}} AND pronamespace = quote_ident(current_schema())::regnamespace
  $$;

  -- The lock that protects a table, or NULL.
  CREATE OR REPLACE FUNCTION fencekv_lock_of(relation regclass) RETURNS text LANGUAGE sql STABLE SET search_path FROM CURRENT AS
  $$ SELECT rule[1] FROM fencekv_triggers() t WHERE t.relation = $1 AND NOT for_rows $$;

  -- The tables that are protected or should be, without their partitions.
  CREATE OR REPLACE FUNCTION fencekv_roots() RETURNS TABLE (relation regclass, rule text[])
  LANGUAGE sql STABLE ROWS 10 SET search_path FROM CURRENT AS $$
    WITH own AS (SELECT relation, rule FROM fencekv_triggers() WHERE NOT for_rows AND home = quote_ident(current_schema())::regnamespace),
         known AS (TABLE own UNION ALL SELECT relation, rule FROM fencekv_rules() WHERE relation IS NOT NULL AND fencekv_lock_of(relation) IS NULL)
    SELECT * FROM known WHERE relation::oid NOT IN (SELECT inhrelid FROM pg_inherits WHERE (inhparent IN (SELECT relation::oid FROM known)) IS TRUE)
  $$;

  -- Saves the names of the protected tables, and forgets one name. Everybody may call it, so it takes
  -- rules only from the catalog.
  CREATE OR REPLACE FUNCTION fencekv_save_rules(old_schema name, old_name name) RETURNS void
  LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
  DECLARE
    rules text;
  BEGIN
    PERFORM pg_advisory_xact_lock(hashtext('fencekv'), 0);
    IF (SELECT NOT coalesce(pg_has_role(session_user, relowner, 'MEMBER'), has_schema_privilege(session_user, n.oid, 'CREATE'))
        FROM fencekv_rules() r JOIN pg_namespace n ON nspname = r.schema LEFT JOIN pg_class c ON c.oid = r.relation
        WHERE (r.schema, r.name) = (old_schema, old_name)) THEN
      RAISE 'must be owner of table %', old_name USING ERRCODE = 'insufficient_privilege';
    END IF;
    SELECT coalesce(json_agg(r), '[]') INTO rules FROM (
      SELECT nspname AS schema, relname AS name, rule
      FROM fencekv_roots() JOIN pg_class c ON c.oid = relation JOIN pg_namespace n ON n.oid = relnamespace WHERE relpersistence <> 't'
      UNION SELECT schema, name, rule FROM fencekv_rules() WHERE relation IS NULL ORDER BY 1, 2
    ) r WHERE (schema, name) IS DISTINCT FROM (old_schema, old_name);
    IF rules::jsonb IS DISTINCT FROM fencekv_saved_rules()::jsonb THEN
      EXECUTE format('CREATE OR REPLACE FUNCTION fencekv_saved_rules() RETURNS json LANGUAGE sql AS %L',
                     'SELECT $rules$' || replace(rules, '$', chr(92) || 'u0024') || '$rules$::json');
    END IF;
  END $$;

  -- Finds a table by its name in SQL, or else by its exact name. It uses the caller's search_path.
  CREATE OR REPLACE FUNCTION fencekv_table(name text) RETURNS regclass LANGUAGE plpgsql STABLE AS $$
  BEGIN
    RETURN (CASE WHEN name ~ '^([0-9]+|-)$' THEN quote_ident(name) ELSE name END)::regclass; -- or it would be an OID
  EXCEPTION WHEN undefined_table OR invalid_schema_name OR invalid_name OR syntax_error OR feature_not_supported THEN
    IF to_regclass(quote_ident(name)) IS NULL THEN
      RAISE 'the database % has no table %', current_database(), name USING ERRCODE = 'undefined_table';
    END IF;
    RETURN to_regclass(quote_ident(name));
  END $$;

  -- A table with its partitions and children, at all levels. Parents come first.
  CREATE OR REPLACE FUNCTION fencekv_family(root regclass) RETURNS SETOF regclass LANGUAGE sql STABLE ROWS 10 SET search_path FROM CURRENT AS $$
    WITH RECURSIVE family(member) AS (SELECT root::oid UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = member)
    SELECT member::regclass FROM family
  $$;

  -- Runs DDL that the event triggers let pass. Others queue behind the locks that it has or waits for,
  -- so all such statements of a transaction share half a second of waiting.
  CREATE OR REPLACE FUNCTION fencekv_manage(statement text) RETURNS void LANGUAGE plpgsql SET lock_timeout = 0 AS $$
  DECLARE
    now_ms bigint := extract(epoch FROM clock_timestamp()) * 1000;
    deadline bigint := coalesce(nullif(current_setting('fencekv.deadline', true), '')::bigint, now_ms + 500);
  BEGIN
    PERFORM set_config('fencekv.deadline', deadline::text, true), set_config('fencekv.managing', 'on', true),
            set_config('lock_timeout', greatest(deadline - now_ms, 1)::text, true);
    EXECUTE statement;
    PERFORM set_config('fencekv.managing', '', true);
  END $$;

  -- Drops the triggers of a table, except those with a certain rule.
  CREATE OR REPLACE FUNCTION fencekv_strip(member regclass, kept text[]) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  BEGIN
    PERFORM fencekv_manage(format('DROP TRIGGER %I ON %s', name, member)) FROM fencekv_triggers()
    WHERE relation = member AND rule IS DISTINCT FROM kept
      AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_trigger'::regclass AND objid = id AND refclassid = classid); -- the parent's
  END $$;

  -- Creates a trigger, or replaces the one of that name. Unlike dropping it, that makes no reader wait.
  CREATE OR REPLACE FUNCTION fencekv_put_trigger(member regclass, name text, for_rows boolean, action text, replaces boolean)
  RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  BEGIN
    PERFORM fencekv_manage(format('CREATE %s TRIGGER %I %s ON %s FOR EACH %s %s', CASE WHEN replaces THEN 'OR REPLACE' END, name,
      CASE WHEN for_rows THEN 'AFTER UPDATE OR DELETE'
           WHEN relkind = 'f' AND current_setting('server_version_num')::int < 160000 THEN 'BEFORE INSERT OR UPDATE OR DELETE'
           ELSE 'BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE' END,
      member, CASE WHEN for_rows THEN 'ROW WHEN (pg_trigger_depth() > 0)' ELSE 'STATEMENT' END, action))
    FROM pg_class WHERE oid = member;
  END $$;

  -- Gives each member of a family the triggers of a rule. It returns whether one of them was open.
  CREATE OR REPLACE FUNCTION fencekv_apply(root regclass, wanted text[]) RETURNS boolean LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    action text := format('EXECUTE PROCEDURE %s(%s)', CASE cardinality(wanted) WHEN 1 THEN 'fencekv_guard' ELSE 'fencekv_lenient_guard' END,
                          (SELECT string_agg(quote_literal(argument), ', ') FROM unnest(wanted) argument));
    cascades boolean := EXISTS (SELECT FROM pg_constraint WHERE conrelid IN (SELECT fencekv_family(root)) AND contype = 'f'
                                  AND (confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd')));
    was_open boolean := false;
    member regclass;
    kind "char";
    has record;
  BEGIN
    FOR member IN SELECT fencekv_family(root) LOOP
      SELECT count(*) FILTER (WHERE rule = wanted AND NOT for_rows) > 0 AS statements, count(*) FILTER (WHERE rule = wanted AND for_rows) > 0 AS each_row,
             bool_or(NOT enabled) AS disabled, min(rule) FILTER (WHERE rule <> wanted) AS other
      INTO has FROM fencekv_triggers() WHERE relation = member;
      CONTINUE WHEN has.statements AND has.each_row >= cascades AND NOT has.disabled;
      kind := (SELECT relkind FROM pg_class WHERE oid = member);
      IF kind NOT IN ('r', 'p', 'f') OR member IN (to_regclass('fencekv_fences'), to_regclass('fencekv_holders')) THEN
        RAISE '% can''t be protected', member USING ERRCODE = 'wrong_object_type', HINT = 'Name a table with your data.';
      ELSIF has.other[1] <> wanted[1] THEN
        RAISE 'the lock "%" already protects %', has.other[1], member
          USING ERRCODE = 'duplicate_object', HINT = 'A table has one lock. Run fencekv postgres unprotect first.';
      END IF;
      was_open := was_open OR NOT has.statements OR has.disabled;
      IF has.other IS NOT NULL THEN
        PERFORM fencekv_put_trigger(member, name, for_rows, action, true) FROM fencekv_triggers() JOIN pg_class c ON c.oid = relation
        WHERE relation = member AND rule <> wanted AND pg_has_role(relowner, 'USAGE') AND current_setting('server_version_num')::int >= 140000
          AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_trigger'::regclass AND objid = id AND refclassid = classid); -- the parent's
        PERFORM fencekv_strip(member, wanted);
      END IF;
      PERFORM fencekv_manage(format('ALTER TABLE %s ENABLE TRIGGER %I', member, name)) FROM fencekv_triggers() WHERE relation = member AND NOT enabled;
      -- Partitions inherit a row trigger, so its name must differ from theirs.
      PERFORM fencekv_put_trigger(member, needed.name, needed.for_rows, action, false)
      FROM (VALUES ('fencekv_guard', false), ('fencekv_guard_' || to_hex(hashtext(member::text || kind::text)), true)) needed(name, for_rows)
      WHERE (cascades OR NOT needed.for_rows)
        AND needed.for_rows <> ALL (ARRAY(SELECT t.for_rows FROM fencekv_triggers() t WHERE relation = member AND rule = wanted));
    END LOOP;
    RETURN was_open;
  END $$;

  -- The same for the event triggers of any version.
  CREATE OR REPLACE FUNCTION fencekv_cover(root regclass, lock text) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  BEGIN
    PERFORM fencekv_apply(root, ARRAY[lock]) WHERE current_setting('fencekv.managing', true) IS DISTINCT FROM 'on';
  END $$;

  -- Restores the triggers of a lock's tables, or of all, as far as the caller can. It warns about each.
  CREATE OR REPLACE FUNCTION fencekv_repair(lock text) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    t record;
  BEGIN
    FOR t IN SELECT relation, rule, NULL AS disabled FROM fencekv_roots() WHERE rule[1] = lock OR lock IS NULL
             UNION ALL SELECT tgrelid, NULL, tgname FROM pg_trigger
             WHERE tgrelid = 'fencekv_fences'::regclass AND tgname LIKE 'fencekv%' AND tgenabled NOT IN ('O', 'A') LOOP
      BEGIN
        IF t.disabled IS NOT NULL THEN
          PERFORM fencekv_manage(format('ALTER TABLE fencekv_fences ENABLE TRIGGER %I', t.disabled));
        ELSIF fencekv_apply(t.relation, t.rule) THEN
          RAISE WARNING '% is protected again, after a trigger was missing or disabled', t.relation USING ERRCODE = 'FK201';
        END IF;
      EXCEPTION WHEN insufficient_privilege OR lock_not_available OR deadlock_detected OR duplicate_object OR undefined_table OR undefined_function THEN
        IF lock IS NULL AND SQLSTATE IN ('55P03', '40P01') THEN -- no holder waits, so the caller can try again
          RAISE;
        END IF;
        RAISE WARNING 'the triggers of % can''t be repaired: %', t.relation, SQLERRM
          USING ERRCODE = 'FK403', HINT = 'Run fencekv postgres repair as its owner.';
      END;
    END LOOP;
  END $$;

  CREATE OR REPLACE FUNCTION fencekv_protect_with(root regclass, rule text[]) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    other regclass;
  BEGIN
    -- A write to the parent doesn't fire the statement triggers of its partitions.
    FOR other IN SELECT inhparent FROM pg_inherits
                 WHERE inhrelid = root AND NOT EXISTS (SELECT FROM fencekv_triggers() t WHERE relation = inhparent AND t.rule = $2) LOOP
      RAISE '% can also be changed through %', root, other USING ERRCODE = 'wrong_object_type', HINT = 'Protect that table instead.';
    END LOOP;
    PERFORM quote_ident(role)::regrole FROM unnest(rule[3:]) role WHERE role <> 'public'; -- they must exist
    PERFORM fencekv_apply(root, rule);
    PERFORM fencekv_save_rules(NULL, NULL);
    IF has_table_privilege('fencekv_fences', 'UPDATE WITH GRANT OPTION') THEN -- so that the owner can hold the lock, and restore data
      EXECUTE format('GRANT INSERT, UPDATE ON fencekv_fences, fencekv_holders TO %s', (SELECT relowner::regrole FROM pg_class WHERE oid = root));
    END IF;
  END $$;

  CREATE OR REPLACE FUNCTION fencekv_protect(root regclass, lock text) RETURNS void LANGUAGE sql SET search_path FROM CURRENT AS
  $$ SELECT fencekv_protect_with(root, ARRAY[lock]) $$;

  CREATE OR REPLACE FUNCTION fencekv_unprotect(root regclass) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  BEGIN
    PERFORM fencekv_strip(member, NULL) FROM fencekv_family(root) member;
    PERFORM fencekv_save_rules(schema, name) FROM fencekv_rules() WHERE relation IN (SELECT fencekv_family(root));
    RAISE LOG 'fencekv: the role % unprotects %', session_user, root;
  END $$;
