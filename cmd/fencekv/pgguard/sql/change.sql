-- Gives tables a rule. Without a rule, it unprotects them.
DO $change$
DECLARE
  names text[] := {{names}};
  wanted text[] := {{rule}};
  guard text := {{home}};
  callers_timeout text := current_setting('lock_timeout');
  roots regclass[] := '{}';
  root regclass;
  given text;
  gone record;
BEGIN
  IF guard IS NULL THEN
    RAISE 'the guard is not in this database' USING ERRCODE = 'undefined_function';
  END IF;
  PERFORM pg_advisory_xact_lock(hashtext('fencekv'), 0);
  FOREACH given IN ARRAY names LOOP
    SELECT * INTO gone FROM ({{rules}}) r
    WHERE wanted IS NULL AND relation IS NULL AND given = format('%I.%I', schema, name) AND r.home = guard::regnamespace;
    IF FOUND THEN
      EXECUTE format('SELECT %s.fencekv_save_rules($1, $2)', guard) USING gone.schema, gone.name;
      CONTINUE;
    END IF;
    EXECUTE format('SELECT %s.fencekv_table($1)', guard) INTO root USING given;
    roots := roots || root;
    -- Autovacuum gives way only after a second. Nobody queues behind the wait for this lock.
    IF (SELECT relkind IN ('r', 'p') AND pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = root) THEN
      PERFORM set_config('lock_timeout', '2s', true);
      EXECUTE format('LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE', root);
    END IF;
  END LOOP;
  PERFORM set_config('lock_timeout', '500ms', true); -- for a guard of version 1
  FOREACH root IN ARRAY roots LOOP
    EXECUTE format('SELECT %s.%s', guard, CASE WHEN wanted IS NULL THEN 'fencekv_unprotect($1)'
      WHEN cardinality(wanted) = 1 THEN 'fencekv_protect($1, $2[1])' ELSE 'fencekv_protect_with($1, $2)' END) USING root, wanted;
  END LOOP;
  PERFORM set_config('lock_timeout', callers_timeout, true);
END $change$;
