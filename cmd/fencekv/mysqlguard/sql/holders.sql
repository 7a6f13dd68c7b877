{{procedure serve}}(this_lock TEXT, step TEXT, token BIGINT, store TEXT) SQL SECURITY INVOKER
COMMENT 'Runs a step while it has the turn of the lock. It never waits for its caller meanwhile'
BEGIN
  DECLARE turn TEXT DEFAULT CONCAT('fencekv_', this_lock);
  DECLARE new_account, pending TEXT;
  DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN
    ROLLBACK;
    DO RELEASE_LOCK(turn);
    SET @fencekv_password = NULL;
    RESIGNAL;
  END;
  IF step = 'status' THEN
    CALL fencekv.inspect(this_lock);
    CALL fencekv.inspect_definers(this_lock, token IS NOT NULL);
  ELSEIF (step IN ('register', 'retire', 'adopt') AND token > 0 AND store <> ''
      OR step IN ('begin_rehearsal', 'end_rehearsal', 'add_definer')) IS NOT TRUE THEN
    SIGNAL SQLSTATE 'FK400' SET MESSAGE_TEXT = 'the guard needs a step that it knows, a token and the ID of a store';
  ELSEIF CONCAT(@@read_only) NOT IN ('0', 'OFF') THEN -- which would not stop an administrator
    SIGNAL SQLSTATE 'FK405' SET MESSAGE_TEXT = 'the server is read-only, so connect to the primary';
  ELSEIF step = 'begin_rehearsal' THEN
    CALL fencekv.begin_rehearsal(this_lock);
  ELSEIF step = 'end_rehearsal' THEN
    CALL fencekv.end_rehearsal(this_lock);
  ELSEIF step = 'add_definer' THEN
    CALL fencekv.add_definer(this_lock);
  ELSE
    COMMIT;
    CALL fencekv.take_turn(turn);
    CALL fencekv.move_fence(this_lock, step, token, store);
    CALL fencekv.drop_accounts(this_lock);
    CALL fencekv.end_sessions(this_lock, pending);
    IF step = 'register' AND pending <> '' THEN
      SET pending = LEFT(CONCAT('these sessions are still running, and may belong to an older holder: ', pending), 128);
      SIGNAL SQLSTATE 'FK503' SET MESSAGE_TEXT = pending;
    ELSEIF step = 'register' THEN
      CALL fencekv.create_account(this_lock, new_account);
    END IF;
    DO RELEASE_LOCK(turn);
    IF step = 'register' THEN
      SELECT new_account AS account, @fencekv_password AS password, point FROM guard;
      SET @fencekv_password = NULL;
    END IF;
    COMMIT;
  END IF;
END;;

{{procedure take_turn}}(turn TEXT) SQL SECURITY INVOKER
BEGIN
  DECLARE keeper BIGINT;
  DECLARE reason TEXT DEFAULT 'another call is changing the accounts of this lock';
  -- To end a session of root, MySQL asks for SYSTEM_USER from the caller, and not from the definer.
  DECLARE CONTINUE HANDLER FOR 1095 SET reason = CONCAT('an idle session blocks this lock, so an administrator must run KILL ', keeper);
  IF (IS_USED_LOCK(turn) <=> CONNECTION_ID() OR GET_LOCK(turn, 1)) IS NOT TRUE THEN
    -- A cancelled call runs no handler, so its idle session keeps the turn.
    SET keeper = IS_USED_LOCK(turn);
    IF EXISTS (SELECT 1 FROM information_schema.processlist WHERE id = keeper AND command = 'Sleep') AND keeper = IS_USED_LOCK(turn) THEN
      CALL fencekv.end_session(keeper);
    END IF;
    SIGNAL SQLSTATE 'FK503' SET MESSAGE_TEXT = reason;
  END IF;
END;;

{{procedure move_fence}}(this_lock TEXT, step TEXT, token BIGINT, store TEXT) SQL SECURITY INVOKER
COMMENT 'Compares the token, and commits which accounts may exist'
BEGIN
  DECLARE fence BIGINT;
  DECLARE is_retired, is_foreign BOOL;
  SELECT MAX(max_token), MAX(retired), MAX(store_id <> store) IS TRUE INTO fence, is_retired, is_foreign FROM fences WHERE lock_id = this_lock;
  IF fence IS NULL OR step <> 'retire' AND NOT EXISTS (SELECT 1 FROM protected_tables WHERE lock_id = this_lock) THEN
    SIGNAL SQLSTATE 'FK404' SET MESSAGE_TEXT = 'not_protected: the lock protects no table of this server';
  ELSEIF step = 'register' AND is_foreign THEN
    SIGNAL SQLSTATE 'FK421' SET MESSAGE_TEXT = 'wrong_cluster: on this server, the lock belongs to another cluster';
  ELSEIF step <> 'retire' AND token < fence AND NOT is_foreign THEN
    SIGNAL SQLSTATE 'FK409' SET MESSAGE_TEXT = 'stale_owner: a newer holder has registered';
  ELSEIF step = 'register' AND token = fence AND is_retired THEN
    SIGNAL SQLSTATE 'FK410' SET MESSAGE_TEXT = 'token_retired: the token was released';
  END IF;
  IF step = 'adopt' OR NOT is_foreign AND (token > fence OR token = fence AND step = 'retire') THEN
    UPDATE fences SET store_id = store, max_token = token, retired = step <> 'register', first_account = last_account + 1
    WHERE lock_id = this_lock;
  END IF;
  COMMIT;
END;;

{{procedure drop_accounts}}(this_lock TEXT) SQL SECURITY INVOKER
BEGIN
  DECLARE late TEXT;
  DECLARE accounts CURSOR FOR SELECT user FROM mysql.user JOIN fences ON lock_id = this_lock WHERE host = '%' AND {{is_late}};
  DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;
  OPEN accounts;
  LOOP
    FETCH accounts INTO late;
    UPDATE fences SET suspects = NULL WHERE lock_id = this_lock; -- DROP USER commits this first
    CALL fencekv.run(CONCAT('DROP USER IF EXISTS ', late));
  END LOOP;
END;;

{{procedure create_account}}(this_lock TEXT, OUT new_account TEXT) SQL SECURITY INVOKER
BEGIN
  DECLARE definers MEDIUMTEXT;
  IF (SELECT last_account - first_account + 1 FROM fences WHERE lock_id = this_lock) >= 100 THEN
    SIGNAL SQLSTATE 'FK429' SET MESSAGE_TEXT = 'the token has 100 accounts, so register only once for each lease';
  END IF;
  CALL fencekv.list_definers(FALSE, definers);
  UPDATE fences SET earlier_definers = IF(last_account < first_account, definers, earlier_definers), last_account = last_account + 1
  WHERE lock_id = this_lock;
  SET new_account = (SELECT CONCAT('fencekv_', this_lock, '_', last_account) FROM fences WHERE lock_id = this_lock);
  CALL fencekv.add_account(this_lock, new_account);
END;;
