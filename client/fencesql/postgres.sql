-- Creates fencekv_fences, which keeps the highest token of each lock. It can run again, and then
-- upgrades what an earlier version has created.
--
-- Transactions of one lock take turns at an advisory lock, whose key is fencekv_key(resource). Each
-- also holds the key fencekv_key(resource) + token. So pg_locks shows the token of whoever is in the
-- way, and a newer holder can end the transaction of a paused one.
DO $fences$
DECLARE
  callers_path text := current_setting('search_path');
  callers_timeout text := current_setting('lock_timeout');
  fences text := quote_ident(current_schema()) || '.fencekv_fences';
  version CONSTANT int := 2; -- version 1 has no fencekv_fences_version
  has_trigger boolean;
BEGIN
  FOR attempt IN 1..2 LOOP -- the second look is for two callers that start together
    has_trigger := EXISTS (
      SELECT FROM pg_trigger t JOIN pg_class c ON c.oid = t.tgrelid JOIN pg_namespace n ON n.oid = c.relnamespace
      WHERE n.nspname = current_schema() AND c.relname = 'fencekv_fences' AND t.tgname = 'fencekv_turn');
    IF has_trigger AND version <= (SELECT substring(prosrc FROM '[0-9]+')::int FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace
                                   WHERE n.nspname = current_schema() AND proname = 'fencekv_fences_version') THEN
      RETURN;
    END IF;
    PERFORM pg_advisory_xact_lock(hashtext('fencekv'), 0);
  END LOOP;
  IF NOT has_trigger THEN
    CREATE TABLE IF NOT EXISTS fencekv_fences (resource text PRIMARY KEY, max_token bigint NOT NULL);
  END IF;
  IF current_setting('server_version_num')::int < 90600 THEN
    RETURN;
  END IF;

  BEGIN
    PERFORM set_config('search_path', quote_ident(current_schema()) || ', pg_temp', true);
    PERFORM set_config('lock_timeout', '2s', true); -- all guards queue behind CREATE TRIGGER

    -- All schemas of a database share its advisory locks, but each can have its own fencekv_fences.
    CREATE OR REPLACE FUNCTION fencekv_key(resource text) RETURNS bigint LANGUAGE sql STABLE AS
    $$ SELECT (hashtext(resource || ' ' || current_schema())::bigint << 30) # hashtext('fencekv ' || resource) $$;

    CREATE OR REPLACE FUNCTION fencekv_end_session(pid int) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE
      callers_role text := current_setting('role');
    BEGIN
      BEGIN
        PERFORM pg_terminate_backend(pid);
      EXCEPTION WHEN insufficient_privilege THEN -- after SET ROLE, sessions still belong to the role that logged in
        PERFORM set_config('role', 'none', true);
        PERFORM pg_terminate_backend(pid);
        PERFORM set_config('role', callers_role, true);
      END;
    EXCEPTION WHEN insufficient_privilege THEN
      RAISE WARNING 'the role % may not end the transaction of an older holder, in process %', current_user, pid
        USING ERRCODE = 'FK403', HINT = 'Let all holders use one role, or grant pg_signal_backend.';
    END $$;

    -- Waits for the turn. Meanwhile it ends the transactions with tokens up to newest_to_end.
    CREATE OR REPLACE FUNCTION fencekv_take_turn(resource text, token bigint, shared boolean, newest_to_end bigint)
    RETURNS void LANGUAGE plpgsql AS $$
    DECLARE
      turn bigint := fencekv_key(resource);
      callers_timeout text := current_setting('lock_timeout');
      give_up timestamptz := clock_timestamp() + nullif(callers_timeout::interval, '0');
      wait interval := '500ms'; -- enough for a transaction that is about to commit
    BEGIN
      PERFORM pg_advisory_xact_lock_shared(turn + token);
      IF NOT shared AND pg_try_advisory_xact_lock(turn) THEN
        RETURN;
      END IF;
      LOOP
        BEGIN
          wait := greatest(least(wait, give_up - clock_timestamp()), '1ms');
          PERFORM set_config('lock_timeout', ceil(extract(epoch FROM wait) * 1000)::text, true);
          IF shared THEN
            PERFORM pg_advisory_xact_lock_shared(turn);
          ELSE
            PERFORM pg_advisory_xact_lock(turn);
          END IF;
          PERFORM set_config('lock_timeout', callers_timeout, true);
          RETURN;
        EXCEPTION WHEN lock_not_available THEN
          -- Those in the queue end, too. A paused worker may have several connections.
          PERFORM fencekv_end_session(pid)
          FROM (SELECT pid, (classid::bigint << 32) | objid::bigint AS key FROM pg_locks
                WHERE locktype = 'advisory' AND objsubid = 1 AND pid <> pg_backend_pid()
                  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())) held
          GROUP BY pid HAVING bool_or(key = turn) AND bool_or(key BETWEEN turn + 1 AND turn + newest_to_end);
          IF clock_timestamp() >= give_up THEN
            RAISE;
          END IF;
        END;
        wait := current_setting('deadlock_timeout')::interval + '100ms'; -- a shorter wait would hide deadlocks
      END LOOP;
    END $$;

    CREATE OR REPLACE FUNCTION fencekv_turn() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
    BEGIN
      IF NEW.max_token = 0 THEN -- no fence, but a note of fencekv postgres
        RETURN NEW;
      END IF;
      PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA) || ', pg_temp', true); -- until it returns
      PERFORM fencekv_take_turn(NEW.resource, NEW.max_token, false, NEW.max_token - 1);
      -- Protected tables find the token there, until the transaction ends.
      PERFORM set_config('fencekv.guarded',
        concat('fencekv:', NEW.max_token, ',', current_setting('fencekv.guarded', true)), true);
      RETURN NEW;
    END $$;

    -- These run with the rights of the worker, so they give it no new ones.
    GRANT EXECUTE ON FUNCTION fencekv_key(text), fencekv_end_session(int), fencekv_take_turn(text, bigint, boolean, bigint) TO PUBLIC;

    IF NOT has_trigger THEN
      CREATE TRIGGER fencekv_turn BEFORE INSERT ON fencekv_fences FOR EACH ROW EXECUTE PROCEDURE fencekv_turn();
    END IF;
    EXECUTE format('CREATE OR REPLACE FUNCTION fencekv_fences_version() RETURNS int LANGUAGE sql AS %L', 'SELECT ' || version);
    EXECUTE format('ALTER FUNCTION fencekv_fences_version() OWNER TO %s', -- who can then make the next upgrade
                   (SELECT proowner::regrole FROM pg_proc WHERE oid = 'fencekv_turn()'::regprocedure));

    PERFORM set_config('search_path', callers_path, true);
    PERFORM set_config('lock_timeout', callers_timeout, true);
  EXCEPTION WHEN insufficient_privilege OR lock_not_available THEN
    RAISE WARNING 'a paused worker can still block its successor, because the trigger of % is missing or outdated: %', fences, SQLERRM
      USING HINT = 'Run this statement again, as the owner of the table.';
  END;
END $fences$
