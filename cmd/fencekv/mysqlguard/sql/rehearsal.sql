{{procedure begin_rehearsal}}(this_lock TEXT) SQL SECURITY INVOKER
COMMENT 'Creates an account like that of a holder. It has lost its rights again before the caller gets it'
BEGIN
  DECLARE new_account TEXT DEFAULT CONCAT('fencekv_', this_lock, '_r', CONNECTION_ID());
  UPDATE fences SET retired = retired WHERE FALSE; -- needs the right, but locks no row
  COMMIT;
  CALL fencekv.drop_rehearsal_accounts(this_lock);
  CALL fencekv.add_account(this_lock, new_account);
  CALL fencekv.run(CONCAT('REVOKE fencekv_', this_lock, ' FROM ', new_account));
  CALL fencekv.run(CONCAT('REVOKE ALL PRIVILEGES, GRANT OPTION FROM ', new_account));
  SELECT new_account AS account, @fencekv_password AS password;
  SET @fencekv_password = NULL;
END;;

{{procedure end_rehearsal}}(this_lock TEXT) SQL SECURITY INVOKER
COMMENT 'Drops the account of begin_rehearsal, and ends its session'
BEGIN
  DECLARE its_id, transactions BIGINT;
  CALL fencekv.drop_rehearsal_accounts(this_lock);
  SELECT COUNT(*) INTO transactions FROM information_schema.innodb_trx; -- needs the privilege PROCESS
  SELECT MAX(p.id) INTO its_id FROM information_schema.processlist p LEFT JOIN performance_schema.threads t ON t.processlist_id = p.id
  WHERE CONVERT(p.user USING utf8mb4) COLLATE utf8mb4_bin = CONCAT('fencekv_', this_lock, '_r', CONNECTION_ID());
  IF its_id IS NOT NULL THEN
    CALL fencekv.end_session(its_id);
  END IF;
END;;

{{procedure drop_rehearsal_accounts}}(this_lock TEXT) SQL SECURITY INVOKER
COMMENT 'Spares only those of other sessions that are still connected'
BEGIN
  DECLARE one TEXT;
  DECLARE accounts CURSOR FOR SELECT user FROM mysql.user WHERE host = '%' AND user REGEXP CONCAT('^fencekv_', this_lock, '_r[0-9]+$')
    AND CAST(SUBSTRING_INDEX(user, 'r', -1) AS UNSIGNED) NOT IN (SELECT id FROM information_schema.processlist WHERE id <> CONNECTION_ID());
  DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;
  OPEN accounts;
  LOOP
    FETCH accounts INTO one;
    CALL fencekv.run(CONCAT('DROP USER IF EXISTS ', one));
  END LOOP;
END;;
