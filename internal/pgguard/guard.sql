-- Installs the guard beside fencekv_fences, unless it is there.
DO $guard$
DECLARE
  callers_path text := current_setting('search_path');
  home text := coalesce(
    (SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass('fencekv_fences')),
    quote_ident(current_schema()));
BEGIN
  IF home IS NULL THEN
    RAISE 'the search_path names no schema that exists' USING ERRCODE = 'invalid_schema_name';
  END IF;
  PERFORM pg_advisory_xact_lock(hashtext('fencekv'), 0);
  PERFORM set_config('search_path', home || ', pg_temp', true);

{{fences}};

  IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'fencekv_fences'::regclass AND tgname = 'fencekv_turn') THEN
    RAISE 'the table fencekv_fences is busy, or belongs to another role'
      USING ERRCODE = 'object_not_in_prerequisite_state', HINT = 'Try again, as its owner.';
  END IF;
  IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'fencekv_fences'::regclass AND attname = 'retired_token') THEN
    ALTER TABLE fencekv_fences ADD COLUMN retired_token bigint;
  END IF;
  -- The functions know the name of their schema, so they are made again after it was renamed.
  IF (SELECT proconfig FROM pg_proc WHERE oid = to_regprocedure('fencekv_guard()')) = ARRAY['search_path=' || current_setting('search_path')] THEN
    PERFORM set_config('search_path', callers_path, true);
    RETURN;
  END IF;

  -- An application name lists tokens as "fencekv:7,fencekv:5". A pooler may add more after a space.
  CREATE OR REPLACE FUNCTION fencekv_names_token(names text, token bigint) RETURNS boolean LANGUAGE sql IMMUTABLE AS
  $$ SELECT strpos(replace(names, ' ', ',') || ',', 'fencekv:' || token::text || ',') > 0 $$;

  -- Raises an error unless the session has the lock's current token. The fence then stays where it is
  -- until the transaction ends. Its callers set the role and the search_path, because doing that twice
  -- shows in BenchmarkGuard.
  CREATE OR REPLACE FUNCTION fencekv_check_token(lock text, relation text) RETURNS boolean LANGUAGE plpgsql AS $$
  DECLARE
    names text := concat(current_setting('fencekv.guarded', true), current_setting('application_name'));
    turn bigint := fencekv_key(lock);
    has_turn boolean := pg_try_advisory_xact_lock_shared(turn);
    fence bigint;
    retired bigint;
    token numeric;
  BEGIN
    IF to_regclass('fencekv_fences') IS NULL THEN
      RAISE 'not_protected: % can''t be changed, because the table fencekv_fences is gone', relation
        USING ERRCODE = 'FK404', HINT = 'Run fencekv postgres protect again.';
    END IF;
    LOOP
      IF has_turn AND current_setting('transaction_isolation') <> 'read committed' THEN
        -- The snapshot may be older than the fence. FOR SHARE fails in that case.
        SELECT max_token, retired_token INTO fence, retired FROM fencekv_fences WHERE resource = lock FOR SHARE;
      ELSE
        SELECT max_token, retired_token INTO fence, retired FROM fencekv_fences WHERE resource = lock;
      END IF;
      EXIT WHEN fencekv_names_token(names, fence) IS NOT TRUE;
      IF retired = fence THEN
        RAISE 'token_retired: token % of the lock "%" was released, and can''t change %', fence, lock, relation
          USING ERRCODE = 'FK410', HINT = 'Take the lock again.';
      ELSIF has_turn THEN
        RETURN pg_try_advisory_xact_lock_shared(turn + fence); -- shows the token to the next holder
      END IF;
      PERFORM fencekv_take_turn(lock, fence, true, fence - 1);
      has_turn := true;
    END LOOP;

    token := substring(names FROM 'fencekv:([0-9]+)(?:[, ]|$)');
    IF token IS NULL THEN
      RAISE 'token_required: only the holder of the lock "%" can change %', lock, relation
        USING ERRCODE = 'FK428', DETAIL = format('The application_name is "%s".', current_setting('application_name')),
          HINT = 'Run the program under fencekv lock --postgres. It must connect with PGAPPNAME as its application_name.';
    ELSIF token < fence THEN
      RAISE 'stale_owner: token % of the lock "%" can''t change %, because the fence is at %', token, lock, relation, fence
        USING ERRCODE = 'FK409', HINT = 'Somebody else has taken the lock. Stop the work.';
    END IF;
    RAISE 'token_not_registered: token % is not registered for the lock "%", and can''t change %', token, lock, relation
      USING ERRCODE = 'FK422', HINT = 'Take that lock with fencekv lock --postgres, and name this database.';
  END $$;

  CREATE OR REPLACE FUNCTION fencekv_guard() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
  DECLARE
    passed boolean := fencekv_check_token(TG_ARGV[0], TG_TABLE_NAME); -- faster than PERFORM
  BEGIN
    RETURN NULL;
  END $$;

  -- The same for the event triggers.
  CREATE OR REPLACE FUNCTION fencekv_check(lock text, relation text) RETURNS boolean
  LANGUAGE sql SECURITY DEFINER SET search_path FROM CURRENT AS $$ SELECT fencekv_check_token(lock, relation) $$;

  -- The lock that protects a table, or NULL. It is the argument of the trigger.
  CREATE OR REPLACE FUNCTION fencekv_lock_of(relation regclass) RETURNS text LANGUAGE sql STABLE SET search_path FROM CURRENT AS $$
    SELECT convert_from(btrim(tgargs, decode('00', 'hex')), getdatabaseencoding()) FROM pg_trigger
    WHERE tgrelid = relation AND tgname = 'fencekv_guard' AND tgfoid = 'fencekv_guard()'::regprocedure
  $$;

  -- Makes token the current one, and ends the transactions of older holders. It returns the name of
  -- this database as an enforcement point. It can run again.
  CREATE OR REPLACE FUNCTION fencekv_register(lock text, token bigint) RETURNS text
  LANGUAGE plpgsql SET search_path FROM CURRENT SET lock_timeout = 0 AS $$
  DECLARE
    previous bigint;
    fence bigint;
    retired bigint;
    point text := 'postgres:' || regexp_replace(current_database(), '[^A-Za-z0-9_.-]', '_', 'g');
  BEGIN
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgname = 'fencekv_guard' AND fencekv_lock_of(tgrelid) = lock) THEN
      RAISE 'not_protected: the lock "%" protects no table of the database %', lock, current_database()
        USING ERRCODE = 'FK404', HINT = 'See fencekv postgres status, and fencekv postgres protect.';
    END IF;
    SELECT max_token, max_token, retired_token INTO previous, fence, retired FROM fencekv_fences WHERE resource = lock;
    IF fence IS NULL OR fence < token THEN
      IF current_setting('synchronous_commit') = 'off' THEN -- a crash must not bring the old holder back
        PERFORM set_config('synchronous_commit', 'on', true);
      END IF;
      INSERT INTO fencekv_fences AS f (resource, max_token) VALUES (lock, token)
      ON CONFLICT (resource) DO UPDATE SET max_token = greatest(f.max_token, excluded.max_token)
      RETURNING max_token, retired_token INTO fence, retired;
      -- A transaction that has only locked rows or tables has no turn, but would block the new holder.
      PERFORM fencekv_end_session(a.pid) FROM pg_stat_activity a
      WHERE a.datname = current_database() AND a.pid <> pg_backend_pid() AND fencekv_names_token(a.application_name, previous)
        AND a.pid IN (SELECT pid FROM pg_locks WHERE locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'SIReadLock')
                        AND fencekv_lock_of(relation) = lock);
    END IF;
    IF fence > token THEN
      RAISE 'stale_owner: token % of the lock "%" is too old, because the fence is at %', token, lock, fence USING ERRCODE = 'FK409';
    ELSIF retired = token THEN
      RAISE 'token_retired: token % of the lock "%" was released', token, lock USING ERRCODE = 'FK410';
    END IF;
    IF has_function_privilege('pg_control_system()', 'EXECUTE') THEN -- tells servers apart, but not their replicas
      point := point || ':' || (SELECT right(to_hex(system_identifier), 8) FROM pg_control_system());
    END IF;
    RETURN point;
  END $$;

  -- Refuses token from now on, and ends its open transactions. It can run again.
  CREATE OR REPLACE FUNCTION fencekv_retire(lock text, token bigint) RETURNS void
  LANGUAGE plpgsql SET search_path FROM CURRENT SET lock_timeout = 0 AS $$
  BEGIN
    IF EXISTS (SELECT FROM fencekv_fences WHERE resource = lock AND max_token = token AND retired_token IS DISTINCT FROM token) THEN
      PERFORM fencekv_take_turn(lock, token, false, token);
      UPDATE fencekv_fences SET retired_token = token WHERE resource = lock AND max_token = token;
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

  -- A table with its partitions and children, at all levels.
  CREATE OR REPLACE FUNCTION fencekv_family(root regclass) RETURNS SETOF regclass LANGUAGE sql STABLE SET search_path FROM CURRENT AS $$
    WITH RECURSIVE family(member) AS (SELECT root::oid UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = member)
    SELECT member::regclass FROM family
  $$;

  -- Gives the trigger to each member of a family that lacks it.
  CREATE OR REPLACE FUNCTION fencekv_cover(root regclass, lock text) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    member regclass;
    kind "char";
  BEGIN
    FOR member, kind IN SELECT oid, relkind FROM pg_class WHERE oid IN (SELECT fencekv_family(root)) ORDER BY oid LOOP
      IF kind NOT IN ('r', 'p', 'f') OR member = 'fencekv_fences'::regclass THEN
        RAISE '% can''t be protected', member USING ERRCODE = 'wrong_object_type', HINT = 'Name a table with your data.';
      ELSIF fencekv_lock_of(member) <> lock THEN
        RAISE 'the lock "%" already protects %', fencekv_lock_of(member), member
          USING ERRCODE = 'duplicate_object', HINT = 'A table has one lock. Run fencekv postgres unprotect first.';
      ELSIF fencekv_lock_of(member) IS NULL THEN
        EXECUTE format('CREATE TRIGGER fencekv_guard BEFORE INSERT OR UPDATE OR DELETE %s ON %s
                        FOR EACH STATEMENT EXECUTE PROCEDURE fencekv_guard(%L)',
                       CASE WHEN kind <> 'f' OR current_setting('server_version_num')::int >= 160000 THEN 'OR TRUNCATE' END, member, lock);
      END IF;
    END LOOP;
  END $$;

  CREATE OR REPLACE FUNCTION fencekv_protect(root regclass, lock text) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    other regclass;
  BEGIN
    -- A write to the parent doesn't fire the statement triggers of its partitions.
    FOR other IN SELECT inhparent FROM pg_inherits WHERE inhrelid = root AND fencekv_lock_of(inhparent) IS DISTINCT FROM lock LOOP
      RAISE '% can also be changed through %', root, other USING ERRCODE = 'wrong_object_type', HINT = 'Protect that table instead.';
    END LOOP;
    FOR other IN SELECT tgrelid FROM pg_trigger WHERE tgname = 'fencekv_guard' AND tgenabled NOT IN ('O', 'A')
                   AND tgrelid IN (SELECT fencekv_family(root)) AND fencekv_lock_of(tgrelid) = lock LOOP
      EXECUTE format('DROP TRIGGER fencekv_guard ON %s', other); -- ALTER TABLE might need the lock
    END LOOP;
    PERFORM fencekv_cover(root, lock);
  END $$;

  CREATE OR REPLACE FUNCTION fencekv_unprotect(root regclass) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    member regclass;
  BEGIN
    FOR member IN SELECT tgrelid FROM pg_trigger WHERE tgname = 'fencekv_guard' AND tgrelid IN (SELECT fencekv_family(root)) LOOP
      EXECUTE format('DROP TRIGGER fencekv_guard ON %s', member);
    END LOOP;
  END $$;

  -- For holders and the event triggers. All but the first two run with the rights of their caller.
  GRANT EXECUTE ON FUNCTION fencekv_guard(), fencekv_check(text, text), fencekv_names_token(text, bigint), fencekv_lock_of(regclass),
    fencekv_register(text, bigint), fencekv_retire(text, bigint), fencekv_family(regclass), fencekv_cover(regclass, text) TO PUBLIC;

  PERFORM set_config('search_path', callers_path, true);
END $guard$;
