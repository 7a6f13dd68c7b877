CREATE PROCEDURE IF NOT EXISTS fencekv.dispatch(this_lock TEXT, step TEXT, token BIGINT, store TEXT) {{entry}}
BEGIN
  DECLARE newest INT;
  SELECT MAX(version) INTO newest FROM versions;
  SET @fencekv_call = CONCAT('CALL fencekv.v', newest, '_serve(?, ?, ?, ?)');
  SET @fencekv_lock = this_lock, @fencekv_step = step, @fencekv_token = token, @fencekv_store = store;
  PREPARE fencekv_call FROM @fencekv_call;
  EXECUTE fencekv_call USING @fencekv_lock, @fencekv_step, @fencekv_token, @fencekv_store;
  DEALLOCATE PREPARE fencekv_call;
END;;

CREATE PROCEDURE IF NOT EXISTS fencekv.assign(its_schema TEXT, its_name TEXT, this_lock TEXT, sharers TEXT) {{entry}}
CALL fencekv.v{{version}}_assign(its_schema, its_name, this_lock, sharers);;

CREATE PROCEDURE IF NOT EXISTS fencekv.take_turn(turn TEXT) {{entry}}
CALL fencekv.v{{version}}_take_turn(turn);;

CREATE PROCEDURE IF NOT EXISTS fencekv.retire_unused() {{entry}}
BEGIN -- No later holder would drop the accounts of a lock without tables.
  DECLARE this_lock, store TEXT;
  DECLARE token BIGINT;
  DECLARE unused CURSOR FOR SELECT lock_id, max_token, store_id FROM fences
    WHERE max_token > 0 AND lock_id NOT IN (SELECT lock_id FROM protected_tables);
  DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;
  OPEN unused;
  LOOP
    FETCH unused INTO this_lock, token, store;
    CALL fencekv.dispatch(this_lock, 'retire', token, store);
  END LOOP;
END;;

CREATE PROCEDURE IF NOT EXISTS fencekv.raise_version(wanted INT) {{entry}}
BEGIN -- The scripts of versions 1 and 2 call this, and then overwrite the procedures that those two share.
  IF wanted < (SELECT version FROM guard)
      AND (EXISTS (SELECT 1 FROM upgrades) OR EXISTS (SELECT 1 FROM {{old_routines}} AND {{is_lock}})) THEN
    SIGNAL SQLSTATE 'FK505' SET MESSAGE_TEXT = 'this would downgrade a lock of a newer fencekv, so first run fencekv mysql repair with 0.6.0 or later';
  END IF;
  UPDATE guard SET version = wanted WHERE id = 1;
END;;

INSERT INTO fencekv.versions VALUES ({{version}}) ON DUPLICATE KEY UPDATE version = version;;
