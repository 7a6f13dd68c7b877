-- Fails unless a fence belongs to the previous store and is below a token. The turn keeps both true.
DO $inherit$
DECLARE
  callers_path text := current_setting('search_path');
  lock_name text := {{lock}};
  token bigint := {{token}};
BEGIN
  PERFORM set_config('search_path', {{home}} || ', pg_temp', true);
  FOR has_turn IN 0..1 LOOP -- look before the turn, too, because taking it ends transactions
    IF NOT EXISTS (SELECT FROM fencekv_fences
                   WHERE resource = '/fencekv/cluster/' || lock_name AND lpad(to_hex(retired_token), 16, '0') = {{previous}})
       OR EXISTS (SELECT FROM fencekv_fences WHERE resource = lock_name AND max_token >= token) THEN
      RAISE 'somebody else has moved the fence meanwhile' USING ERRCODE = 'FK409';
    END IF;
    PERFORM fencekv_take_turn(lock_name, token, false, token - 1) WHERE has_turn = 0;
  END LOOP;
  PERFORM set_config('search_path', callers_path, true);
END $inherit$;
