  -- Whether a write may pass. Functions without SET rely on their callers for the role and the
  -- search_path, because setting them twice shows in BenchmarkGuard. So does each expression that a
  -- holder's write evaluates, because PL/pgSQL prepares them again in every transaction.

  -- A name lists tokens as "fencekv:7,fencekv:5" or "fencekv:7+5". A pooler may add more after a space.
  CREATE OR REPLACE FUNCTION fencekv_names_token(names text, token bigint) RETURNS boolean LANGUAGE sql IMMUTABLE AS
  $$ SELECT strpos(replace(replace(names, '+', ',fencekv:'), ' ', ',') || ',', 'fencekv:' || token::text || ',') > 0 $$;

  CREATE OR REPLACE FUNCTION fencekv_tokens(names text) RETURNS SETOF numeric LANGUAGE sql IMMUTABLE ROWS 1 AS
  $$ SELECT unnest(string_to_array(list[1], '+'))::numeric FROM regexp_matches(names, 'fencekv:([0-9]+(?:[+][0-9]+)*)(?:[, ]|$)', 'g') list $$;

  -- The value that a setting had when the session began. No other client of a pooler can have left it.
  CREATE OR REPLACE FUNCTION fencekv_initial(setting text) RETURNS text LANGUAGE plpgsql AS $$
  DECLARE
    present text := current_setting(setting);
    initial text := set_config(setting, NULL, true);
  BEGIN
    present := set_config(setting, present, true);
    RETURN initial;
  END $$;

  -- Other sessions can't read our settings. They see a token as the advisory lock with this key.
  CREATE OR REPLACE FUNCTION fencekv_badge(token numeric) RETURNS bigint LANGUAGE sql IMMUTABLE AS
  $$ SELECT CASE WHEN token < 1e16 THEN x'6640000000000000'::bigint + token::bigint END $$;

  -- Shows tokens until the transaction ends. It takes the value of FENCEKV_FENCE_TOKEN or PGAPPNAME.
  CREATE OR REPLACE FUNCTION fencekv_use(tokens text) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
  BEGIN
    PERFORM pg_advisory_xact_lock_shared(fencekv_badge(token)) FROM fencekv_tokens('fencekv:' || tokens) token;
    IF NOT FOUND THEN
      RAISE 'token_required: "%" is not a token', tokens USING ERRCODE = 'FK428';
    END IF;
    PERFORM set_config('fencekv.used', concat('fencekv:', tokens, ',', current_setting('fencekv.used', true)), true);
  END $$;

  -- The tokens in fencekv.token, if the session began with them. The answer lasts until a reset.
  CREATE OR REPLACE FUNCTION fencekv_connected_with() RETURNS text LANGUAGE plpgsql AS $$
  DECLARE
    names text := concat('fencekv:', fencekv_initial('fencekv.token'));
  BEGIN
    PERFORM pg_advisory_lock_shared(fencekv_badge(token)), set_config('fencekv.connected', names, false) FROM fencekv_tokens(names) token;
    RETURN names;
  END $$;

  -- The tokens of the session. An application_name may be inherited, so it counts only as the last resort.
  -- A library marks its name if a pooler mixes names up. Then it doesn't count if the session began with it.
  CREATE OR REPLACE FUNCTION fencekv_names() RETURNS text LANGUAGE sql AS $$
    SELECT coalesce(current_setting('fencekv.guarded', true), '') || coalesce(nullif(current_setting('fencekv.used', true), ''),
      CASE WHEN current_setting('fencekv.token', true) <> '' THEN coalesce(nullif(current_setting('fencekv.connected', true), ''), fencekv_connected_with())
      WHEN strpos(current_setting('application_name'), ',fencekv_pooled') = 0 THEN current_setting('application_name')
      WHEN strpos(fencekv_initial('application_name'), current_setting('application_name')) = 0 THEN current_setting('application_name') ELSE '' END)
  $$;

  -- Makes the rest of the transaction ignore the tokens of its session, which may be another client's.
  -- The libraries send SET LOCAL fencekv.local, because a call of fencekv_use would take the snapshot.
  CREATE OR REPLACE FUNCTION fencekv_ignore_session() RETURNS text LANGUAGE sql AS $$
    SELECT set_config('fencekv.used', coalesce(nullif(current_setting('fencekv.used', true), ''),
                                               nullif(current_setting('fencekv.local', true), ''), 'none'), true)
  $$;

  -- Raises the error for a session that lacks a valid token.
  CREATE OR REPLACE FUNCTION fencekv_refuse(lock text, relation text, names text, fence bigint) RETURNS void LANGUAGE plpgsql AS $$
  DECLARE
    token numeric := (SELECT fencekv_tokens(names) LIMIT 1);
  BEGIN
    IF token IS NULL THEN
      RAISE 'token_required: only the holder of the lock "%" can change %', lock, relation
        USING ERRCODE = 'FK428', DETAIL = format('The application_name is "%s".', current_setting('application_name')),
          HINT = CASE WHEN current_setting('fencekv.used', true) = 'none'
            THEN 'The table was protected with --per-transaction. Begin the transaction with fencekv_use.'
            WHEN current_setting('application_name') ~ ',fencekv(:use|_pooled)'
            THEN 'A pooler passes this name on to other clients. Begin the transaction with fencekv_use.'
            WHEN current_setting('fencekv.token', true) <> ''
            THEN 'fencekv.token counts only if it is set while connecting. Call fencekv_use in the transaction instead.'
            ELSE 'Run the program under fencekv lock --postgres. It must connect with PGAPPNAME as its application_name.' END;
    ELSIF fencekv_names_token(names, fence) THEN
      RAISE 'token_retired: token % of the lock "%" was released, and can''t change %', fence, lock, relation
        USING ERRCODE = 'FK410', HINT = 'Take the lock again.';
    ELSIF token < fence THEN
      RAISE 'stale_owner: token % of the lock "%" can''t change %, because the fence is at %', token, lock, relation, fence
        USING ERRCODE = 'FK409', HINT = 'Somebody else has taken the lock. Stop the work.';
    END IF;
    RAISE 'token_not_registered: token % is not registered for the lock "%", and can''t change %', token, lock, relation
      USING ERRCODE = 'FK422', HINT = 'Take that lock with fencekv lock --postgres, and name this database.';
  END $$;

  -- Fails if the fence has moved since the snapshot. It gives the row lock back at once, because
  -- writers that share one use up MultiXact members.
  CREATE OR REPLACE FUNCTION fencekv_check_snapshot(lock text) RETURNS void LANGUAGE plpgsql AS $$
  BEGIN
    IF current_setting('fencekv.checked', true) IS DISTINCT FROM fencekv_key(lock)::text THEN
      PERFORM FROM fencekv_fences WHERE resource = lock FOR SHARE;
      RAISE SQLSTATE 'FK200';
    END IF;
  EXCEPTION WHEN SQLSTATE 'FK200' THEN
    PERFORM set_config('fencekv.checked', fencekv_key(lock)::text, true);
  END $$;

  -- Raises an error unless the session has the lock's current token. The fence then stays where it is
  -- until the transaction ends.
  CREATE OR REPLACE FUNCTION fencekv_check_token(lock text, relation text) RETURNS boolean LANGUAGE plpgsql AS $$
  DECLARE
    turn bigint := fencekv_key(lock);
    has_turn boolean;
    fence bigint;
    retired bigint;
    writer xid;
    replacer xid;
  BEGIN
    IF current_setting('fencekv.overridden', true) <> '' OR to_regclass('fencekv_fences') IS NULL THEN
      IF lock = ANY (nullif(current_setting('fencekv.overridden', true), '')::text[]) THEN
        RETURN true;
      ELSIF to_regclass('fencekv_fences') IS NULL THEN
        RAISE 'not_protected: % can''t be changed, because the table fencekv_fences is gone', relation
          USING ERRCODE = 'FK404', HINT = 'Run fencekv postgres protect again.';
      END IF;
    END IF;
    has_turn := pg_try_advisory_xact_lock_shared(turn);
    LOOP
      SELECT max_token, retired_token, xmin, xmax INTO fence, retired, writer, replacer FROM fencekv_fences WHERE resource = lock;
      -- Whoever replaces a row leaves its ID in xmax, which even an older snapshot sees.
      IF current_setting('transaction_isolation') <> 'read committed' THEN
        IF has_turn AND NOT (replacer = 0 OR replacer = writer) THEN
          PERFORM fencekv_check_snapshot(lock);
        END IF;
      END IF;
      IF fencekv_names_token(fencekv_names(), fence) IS NOT TRUE OR retired = fence THEN
        PERFORM fencekv_refuse(lock, relation, fencekv_names(), fence);
      ELSIF has_turn THEN
        RETURN pg_try_advisory_xact_lock_shared(turn + fence); -- shows the token to the next holder
      END IF;
      PERFORM fencekv_take_turn(lock, fence, true, fence - 1);
      has_turn := true;
    END LOOP;
  END $$;

  -- Logs what fencekv_check_token would refuse, once for each transaction and table. It waits for nobody.
  CREATE OR REPLACE FUNCTION fencekv_warn(lock text, relation text, names text) RETURNS boolean LANGUAGE plpgsql AS $$
  DECLARE
    warned text[] := nullif(current_setting('fencekv.warned', true), '');
    fence bigint;
    retired bigint;
  BEGIN
    SELECT max_token, retired_token INTO fence, retired FROM fencekv_fences WHERE resource = lock;
    IF (fencekv_names_token(names, fence) IS NOT TRUE OR retired = fence) AND (relation = ANY (warned)) IS NOT TRUE THEN
      PERFORM fencekv_refuse(lock, relation, names, fence);
    END IF;
    RETURN true;
  EXCEPTION WHEN OTHERS THEN
    RAISE WARNING 'fencekv would refuse the role % (application "%", client %): %',
      session_user, current_setting('application_name'), coalesce(host(inet_client_addr()), 'local'), SQLERRM USING ERRCODE = '01FK0';
    RETURN set_config('fencekv.warned', (warned || relation)::text, true) IS NOT NULL;
  END $$;

  -- What fencekv_check_leniently decides by.
  CREATE OR REPLACE FUNCTION fencekv_case(rule text[]) RETURNS text LANGUAGE sql AS
  $$ SELECT concat_ws(chr(10), array_to_string(rule, chr(10)), session_user, fencekv_names()) $$;

  -- Checks a write by a rule of --warn, --shared-with or --per-transaction. Whoever passes without the
  -- token gets no turn, because the next holder couldn't end it.
  CREATE OR REPLACE FUNCTION fencekv_check_leniently(rule text[], relation text) RETURNS boolean LANGUAGE plpgsql AS $$
  DECLARE
    names text;
    role text;
  BEGIN
    FOREACH role IN ARRAY rule[3:] LOOP
      CONTINUE WHEN role <> 'public' AND pg_has_role(session_user, to_regrole(quote_ident(role)), 'MEMBER') IS NOT TRUE;
      names := fencekv_names();
      IF strpos(names, 'fencekv:') = 0 THEN
        EXIT WHEN strpos(fencekv_initial('application_name'), 'fencekv:') > 0; -- a holder that has lost its token
        EXIT WHEN strpos(current_setting('application_name'), 'fencekv:') > 0; -- or whose name the table ignores
        RETURN true;
      END IF;
      PERFORM FROM fencekv_fences WHERE resource = rule[1] AND fencekv_names_token(names, max_token);
      EXIT WHEN FOUND;
      IF (SELECT bool_and(EXISTS (SELECT FROM fencekv_fences WHERE max_token = token AND resource <> rule[1])) FROM fencekv_tokens(names) token) THEN
        RETURN true; -- the holder of other locks
      END IF;
    END LOOP;
    IF rule[2] = 'warn' THEN
      RETURN fencekv_warn(rule[1], relation, fencekv_names());
    END IF;
    -- With the same rule, role and tokens, the next statement can go straight to the strict check.
    RETURN fencekv_check_token(rule[1], relation) AND set_config('fencekv.strict', fencekv_case(rule), false) <> '';
  END $$;

  -- A foreign key runs its statement even if no row refers to the deleted one. So inside a trigger, the
  -- check is left to the row triggers, if the table has them.
  CREATE OR REPLACE FUNCTION fencekv_rows_decide(root regclass, level text, operation text) RETURNS boolean LANGUAGE plpgsql AS $$
  BEGIN
    IF level = 'ROW' OR operation NOT IN ('UPDATE', 'DELETE') THEN
      RETURN false;
    END IF;
    PERFORM FROM fencekv_triggers() WHERE relation = root AND for_rows AND enabled;
    IF NOT FOUND OR NOT (SELECT relhassubclass FROM pg_class WHERE oid = root) THEN
      RETURN FOUND;
    END IF;
    RETURN NOT EXISTS (SELECT fencekv_family(root) EXCEPT SELECT relation FROM fencekv_triggers() WHERE for_rows AND enabled);
  END $$;

  CREATE OR REPLACE FUNCTION fencekv_guard() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
  DECLARE
    passed boolean;
  BEGIN
    IF pg_trigger_depth() > 1 THEN
      IF fencekv_rows_decide(TG_RELID, TG_LEVEL, TG_OP) THEN
        RETURN NULL;
      END IF;
    END IF;
    passed := fencekv_check_token(TG_ARGV[0], TG_TABLE_NAME); -- faster than PERFORM
    RETURN NULL;
  END $$;

  CREATE OR REPLACE FUNCTION fencekv_lenient_guard() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
  DECLARE
    passed boolean;
  BEGIN
    IF pg_trigger_depth() > 1 THEN
      IF fencekv_rows_decide(TG_RELID, TG_LEVEL, TG_OP) THEN
        RETURN NULL;
      END IF;
    END IF;
    IF TG_ARGV[1] = 'per-transaction' THEN
      passed := fencekv_ignore_session() <> '';
    END IF;
    IF current_setting('fencekv.strict', true) <> '' THEN
      IF current_setting('fencekv.strict') = fencekv_case(TG_ARGV) THEN
        passed := fencekv_check_token(TG_ARGV[0], TG_TABLE_NAME);
        RETURN NULL;
      END IF;
    END IF;
    passed := fencekv_check_leniently(TG_ARGV[0:], TG_TABLE_NAME);
    RETURN NULL;
  END $$;

  -- The same two for the event triggers.
  CREATE OR REPLACE FUNCTION fencekv_check(lock text, relation text) RETURNS boolean LANGUAGE sql SECURITY DEFINER SET search_path FROM CURRENT AS
  $$ SELECT CASE WHEN current_setting('fencekv.managing', true) = 'on' THEN true ELSE fencekv_check_token(lock, relation) END $$;

  CREATE OR REPLACE FUNCTION fencekv_check_rule(rule text[], relation text) RETURNS boolean LANGUAGE sql SECURITY DEFINER SET search_path FROM CURRENT AS
  $$ SELECT fencekv_ignore_session() WHERE rule[2] = 'per-transaction'; SELECT fencekv_check_leniently(rule, relation) $$;
