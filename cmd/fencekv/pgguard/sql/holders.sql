  -- What moves a fence, and how older holders are put out of the way.

  -- Lets a restore load fencekv_fences, and keeps the rows that are there. A holder's upsert differs from
  -- a load in that it also fires the statement trigger for UPDATE.
  CREATE OR REPLACE FUNCTION fencekv_load() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    present boolean;
  BEGIN
    IF TG_LEVEL = 'STATEMENT' THEN
      PERFORM set_config('fencekv.statement', TG_OP, true);
      RETURN NULL;
    END IF;
    EXECUTE format('SELECT true FROM %s WHERE resource = $1', TG_RELID::regclass) INTO present USING NEW.resource;
    RETURN CASE WHEN present IS NULL THEN NEW END;
  END $$;

  -- Remembers that the fence's token belongs to this lock. It keeps the last 1,000, and those in use.
  CREATE OR REPLACE FUNCTION fencekv_note_holder(lock text) RETURNS void
  LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT SET lock_timeout = '100ms' AS $$
  BEGIN
    INSERT INTO fencekv_holders SELECT resource, max_token FROM fencekv_fences
    WHERE resource = lock AND NOT EXISTS (SELECT FROM fencekv_holders WHERE resource = lock AND held_token = max_token);
    DELETE FROM fencekv_holders WHERE resource = lock
      AND held_token <= (SELECT held_token FROM fencekv_holders WHERE resource = lock ORDER BY 1 DESC OFFSET 1000 LIMIT 1)
      AND held_token NOT IN (SELECT token FROM fencekv_sessions());
  EXCEPTION WHEN insufficient_privilege OR lock_not_available THEN
    NULL; -- no write depends on it, and status names a missing right
  END $$;

  -- The tokens that the other sessions show.
  CREATE OR REPLACE FUNCTION fencekv_sessions() RETURNS TABLE (pid int, token numeric) LANGUAGE sql ROWS 10 SET search_path FROM CURRENT AS $$
    SELECT pg_stat_clear_snapshot();
    WITH others AS (SELECT pid, application_name FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()),
         badges AS (SELECT pid, key::numeric - fencekv_badge(0) AS token
                    FROM others JOIN pg_locks USING (pid), LATERAL (SELECT (classid::bigint << 32) | objid::bigint AS key) k
                    WHERE locktype = 'advisory' AND objsubid = 1 AND key BETWEEN fencekv_badge(1) AND fencekv_badge(1e16 - 1))
    TABLE badges UNION SELECT pid, fencekv_tokens(application_name) FROM others WHERE pid NOT IN (SELECT pid FROM badges)
  $$;

  -- Ends sessions of the holders before fence: those that block its holder, and those that have locked
  -- its tables and block anybody. At a takeover, any lock stronger than a reader's is reason enough.
  CREATE OR REPLACE FUNCTION fencekv_evict(lock text, fence bigint, takeover boolean) RETURNS void
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    late int[];
    rightful int[];
    tables oid[];
  BEGIN
    -- After fencekv_adopt, an earlier holder can have a higher token. While the fence stands, no later one has.
    SELECT array_agg(pid) FILTER (WHERE token IN (SELECT held_token FROM fencekv_holders JOIN fencekv_fences USING (resource)
                                                  WHERE resource = lock AND (held_token < fence OR held_token > fence AND max_token = fence))),
           coalesce(array_agg(pid) FILTER (WHERE token = fence), '{}') INTO late, rightful FROM fencekv_sessions();
    IF late IS NULL THEN
      RETURN;
    END IF;
    tables := ARRAY(SELECT fencekv_family(relation) FROM fencekv_roots() WHERE rule[1] = lock AND rule[2] IS DISTINCT FROM 'warn');
    PERFORM fencekv_end_session(pid) FROM (
      WITH RECURSIVE locks AS (SELECT pid, relation, mode, granted FROM pg_locks),
        waits AS (SELECT pid AS waiter, unnest(pg_blocking_pids(pid)) AS blocker FROM locks WHERE NOT granted),
        chain(pid) AS (SELECT unnest(rightful) UNION SELECT blocker FROM waits JOIN chain ON waiter = pid)
      TABLE chain UNION SELECT pid FROM locks WHERE relation = ANY (tables)
        AND (pid IN (SELECT blocker FROM waits) OR takeover AND mode NOT IN ('AccessShareLock', 'SIReadLock'))
    ) in_the_way WHERE pid = ANY (late) AND pid <> ALL (rightful) AND tables <> '{}';
  END $$;

  -- Holders call this twice a second, for as long as it returns true.
  CREATE OR REPLACE FUNCTION fencekv_unblock(lock text, token bigint) RETURNS boolean LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  BEGIN
    IF NOT EXISTS (SELECT FROM fencekv_fences WHERE resource = lock AND max_token = token AND retired_token IS DISTINCT FROM token) THEN
      RETURN false;
    END IF;
    PERFORM fencekv_evict(lock, token, false) WHERE EXISTS (SELECT FROM pg_locks WHERE NOT granted);
    RETURN true;
  END $$;

  -- The ID of the caller's cluster, or NULL. It is a setting, so that one call fits every version.
  CREATE OR REPLACE FUNCTION fencekv_cluster() RETURNS bigint LANGUAGE sql STABLE AS
  $$ SELECT ('x' || nullif(current_setting('fencekv.cluster', true), ''))::bit(64)::bigint $$;

  -- Raises an error unless the lock protects a table, and its fence belongs to no other cluster.
  CREATE OR REPLACE FUNCTION fencekv_check_lock(lock text, cluster bigint) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    bound bigint := (SELECT retired_token FROM fencekv_fences WHERE resource = '/fencekv/cluster/' || lock);
  BEGIN
    IF NOT EXISTS (SELECT FROM fencekv_rules() WHERE rule[1] = lock) AND NOT EXISTS (SELECT FROM fencekv_roots() WHERE rule[1] = lock) THEN
      RAISE 'not_protected: the lock "%" protects no table of the database %', lock, current_database()
        USING ERRCODE = 'FK404', HINT = 'See fencekv postgres status, and fencekv postgres protect.';
    ELSIF bound <> cluster THEN
      RAISE 'wrong_cluster: in the database %, the lock "%" belongs to another cluster', current_database(), lock
        USING ERRCODE = 'FK421', DETAIL = format('Its store has the ID %s, and yours %s.', lpad(to_hex(bound), 16, '0'), lpad(to_hex(cluster), 16, '0')),
          HINT = 'Check both addresses. If the database is a copy, or the cluster was replaced, run fencekv postgres adopt LOCK.';
    END IF;
  END $$;

  -- Notes the fence's cluster, unless it has one. It always writes, so that even the commit of a repeated
  -- call waits for synchronous standbys. A crash or a failover must not bring the old holder back.
  CREATE OR REPLACE FUNCTION fencekv_bind(lock text) RETURNS void LANGUAGE sql SET search_path FROM CURRENT AS $$
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') IN ('off', 'local');
    INSERT INTO fencekv_fences AS f (resource, max_token, retired_token) VALUES ('/fencekv/cluster/' || lock, 0, fencekv_cluster())
    ON CONFLICT (resource) DO UPDATE SET retired_token = coalesce(f.retired_token, excluded.retired_token)
  $$;

  -- Makes token the current one, ends the transactions of older holders, and repairs the triggers. It
  -- returns the name of this database as an enforcement point. It can run again.
  CREATE OR REPLACE FUNCTION fencekv_register(lock text, token bigint) RETURNS text
  LANGUAGE plpgsql SET search_path FROM CURRENT SET lock_timeout = 0 AS $$
  DECLARE
    fence bigint;
    retired bigint;
    point text := 'postgres:' || regexp_replace(current_database(), '[^A-Za-z0-9_.-]', '_', 'g');
  BEGIN
    PERFORM fencekv_check_lock(lock, fencekv_cluster());
    SELECT max_token, retired_token INTO fence, retired FROM fencekv_fences WHERE resource = lock;
    IF fence IS NULL OR fence < token THEN
      PERFORM fencekv_take_turn(lock, token, false, token - 1); -- the table's trigger may be disabled
      PERFORM fencekv_note_holder(lock);
      INSERT INTO fencekv_fences AS f (resource, max_token) VALUES (lock, token)
      ON CONFLICT (resource) DO UPDATE SET max_token = greatest(f.max_token, excluded.max_token)
      RETURNING max_token, retired_token INTO fence, retired;
    END IF;
    IF fence > token THEN
      RAISE 'stale_owner: token % of the lock "%" is too old, because the fence is at %', token, lock, fence USING ERRCODE = 'FK409';
    ELSIF retired = token THEN
      RAISE 'token_retired: token % of the lock "%" was released', token, lock USING ERRCODE = 'FK410';
    END IF;
    PERFORM fencekv_bind(lock);
    PERFORM fencekv_check_lock(lock, fencekv_cluster()); -- another cluster may have been faster
    PERFORM fencekv_note_holder(lock);
    PERFORM fencekv_evict(lock, token, true);
    PERFORM fencekv_repair(lock);
    IF has_function_privilege('pg_control_system()', 'EXECUTE') THEN -- tells servers apart, but not their replicas
      point := point || ':' || (SELECT right(to_hex(system_identifier), 8) FROM pg_control_system());
    END IF;
    RETURN point;
  END $$;

  -- Refuses token from now on, ends its open transactions, and repairs the triggers. It can run again.
  CREATE OR REPLACE FUNCTION fencekv_retire(lock text, token bigint) RETURNS void
  LANGUAGE plpgsql SET search_path FROM CURRENT SET lock_timeout = 0 AS $$
  BEGIN
    IF EXISTS (SELECT FROM fencekv_fences WHERE resource = lock AND max_token = token) THEN
      PERFORM fencekv_take_turn(lock, token, false, token);
      UPDATE fencekv_fences SET retired_token = token WHERE resource = lock AND max_token = token;
      PERFORM fencekv_bind(lock);
      PERFORM fencekv_repair(lock);
    END IF;
  END $$;

  -- Gives the fence to the caller's cluster, and sets it to a token of that cluster, even a lower one.
  CREATE OR REPLACE FUNCTION fencekv_adopt(lock text, token bigint) RETURNS void
  LANGUAGE plpgsql SET search_path FROM CURRENT SET lock_timeout = 0 AS $$
  BEGIN
    PERFORM fencekv_check_lock(lock, NULL);
    PERFORM fencekv_take_turn(lock, token, false, (SELECT max_token FROM fencekv_fences WHERE resource = lock));
    INSERT INTO fencekv_fences (resource, max_token, retired_token) VALUES (lock, token, token), ('/fencekv/cluster/' || lock, 0, fencekv_cluster())
    ON CONFLICT (resource) DO UPDATE SET max_token = excluded.max_token, retired_token = excluded.retired_token;
    PERFORM fencekv_bind(lock);
    RAISE LOG 'fencekv: the role % moves the lock "%" to the store %', session_user, lock, current_setting('fencekv.cluster');
  END $$;

  -- Lets this transaction change the lock's tables without a token. The server's log gets every use,
  -- and fencekv_fences keeps the last one of each lock.
  CREATE OR REPLACE FUNCTION fencekv_override(lock text, reason text) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  DECLARE
    prefix text := format('/fencekv/override/%s ', to_json(lock));
    trace text := format('at %s UTC by %I: %s', to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS'), session_user, to_json(left(reason, 200)));
  BEGIN
    PERFORM fencekv_check_lock(lock, NULL);
    IF coalesce(btrim(reason), '') = '' THEN
      RAISE 'an override needs a reason' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    UPDATE fencekv_fences SET resource = prefix || trace
    WHERE resource = (SELECT min(resource) FROM fencekv_fences WHERE left(resource, length(prefix)) = prefix);
    IF NOT FOUND THEN
      INSERT INTO fencekv_fences (resource, max_token) VALUES (prefix || trace, 0);
    END IF;
    RAISE LOG 'fencekv: override of the lock "%" %', lock, trace;
    PERFORM set_config('fencekv.overridden', (nullif(current_setting('fencekv.overridden', true), '')::text[] || lock)::text, true);
  END $$;
