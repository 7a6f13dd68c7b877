{{procedure end_sessions}}(this_lock TEXT, OUT pending TEXT) SQL SECURITY INVOKER
COMMENT 'Ends the sessions of dropped accounts. It returns those that may be left after half a second'
BEGIN
  DECLARE definers MEDIUMTEXT;
  DECLARE among TEXT;
  DECLARE pauses, transactions INT DEFAULT 0;
  -- This fails without the privilege PROCESS. The list of sessions would only look empty.
  SELECT COUNT(*) INTO transactions FROM information_schema.innodb_trx;
  SET pending = (SELECT suspects FROM fences WHERE lock_id = this_lock);
  REPEAT
    SET among = pending, pending = '', pauses = pauses + 1;
    -- Look twice, because the server reads the columns of a session at different moments.
    CALL fencekv.scan_sessions(this_lock, among, definers, pending);
    CALL fencekv.scan_sessions(this_lock, among, definers, pending);
    DO SLEEP(IF(pending = '', 0, 0.02));
  UNTIL pending = '' OR pauses = 25 END REPEAT;
  UPDATE fences SET suspects = pending WHERE lock_id = this_lock;
  COMMIT;
END;;

{{procedure scan_sessions}}(this_lock TEXT, among TEXT, INOUT definers MEDIUMTEXT, INOUT seen TEXT) SQL SECURITY INVOKER
COMMENT 'Kills the sessions of dropped accounts. It adds them to seen, and those that may hide one'
BEGIN
  DECLARE its_id BIGINT;
  DECLARE is_late BOOL;
  DECLARE shown TEXT;
  DECLARE earlier MEDIUMTEXT DEFAULT (SELECT earlier_definers FROM fences WHERE lock_id = this_lock);
  -- Inside a trigger or routine, a session shows the definer. Only the Performance Schema knows better.
  DECLARE sessions CURSOR FOR
    SELECT id, {{is_late}}, account FROM fences JOIN (
      SELECT p.id, CONVERT(COALESCE(t.processlist_user, p.user) USING utf8mb4) COLLATE utf8mb4_bin AS user,
        CONVERT(CONCAT(p.user, '@', REGEXP_REPLACE(p.host, ':[0-9]+$', '')) USING utf8mb4) COLLATE utf8mb4_bin AS account,
        t.processlist_user IS NULL AND p.command NOT IN ('Sleep', 'Connect', 'Daemon', 'Binlog Dump', 'Binlog Dump GTID')
          AND NOT p.db <=> 'fencekv' AS may_hide
      FROM information_schema.processlist p LEFT JOIN performance_schema.threads t ON t.processlist_id = p.id
    ) s ON lock_id = this_lock
    WHERE {{is_late}} OR may_hide AND (among IS NULL OR FIND_IN_SET(id, among));
  DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;
  OPEN sessions;
  LOOP
    FETCH sessions INTO its_id, is_late, shown;
    IF is_late THEN
      CALL fencekv.end_session(its_id);
    ELSEIF definers IS NULL AND EXISTS (SELECT 1 FROM mysql.user WHERE LOWER(CONCAT(user, '@', host)) = LOWER(shown)) THEN
      CALL fencekv.list_definers(TRUE, definers);
    END IF;
    IF (is_late OR LOCATE(LOWER(JSON_QUOTE(shown)), CONCAT_WS('', earlier, definers))) AND NOT FIND_IN_SET(its_id, seen) THEN
      SET seen = CONCAT_WS(',', NULLIF(seen, ''), its_id);
    END IF;
  END LOOP;
END;;

{{procedure list_definers}}(in_full BOOL, OUT definers MEDIUMTEXT) SQL SECURITY INVOKER
COMMENT 'Lists the accounts that a session can show instead of its own. For the full list, MariaDB reads a file for each table'
BEGIN
  DECLARE one TEXT;
  DECLARE accounts CURSOR FOR
    SELECT CONVERT(definer USING utf8mb4) FROM information_schema.triggers WHERE in_full AND trigger_schema <> 'sys'
    UNION SELECT CONVERT(definer USING utf8mb4) FROM information_schema.routines
      WHERE security_type = 'DEFINER' AND routine_schema NOT IN ('fencekv', 'mysql', 'sys')
    UNION SELECT CONVERT(definer USING utf8mb4) FROM information_schema.views WHERE in_full AND table_schema NOT IN ('mysql', 'sys')
      AND EXISTS (SELECT 1 FROM information_schema.routines WHERE routine_type = 'FUNCTION' AND routine_schema <> 'sys')
    -- An administrator who may not see all of these must expect any account.
    UNION SELECT CONVERT(CONCAT(user, '@', host) USING utf8mb4) FROM mysql.user WHERE in_full AND NOT EXISTS (SELECT 1 FROM mysql.user
      WHERE CAST(CONCAT(user, '@', host) AS BINARY) = CURRENT_USER() AND CAST(CONCAT(select_priv, trigger_priv) AS BINARY) = 'YY');
  DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;
  SET definers = '';
  OPEN accounts;
  LOOP
    FETCH accounts INTO one;
    SET definers = CONCAT(definers, LOWER(JSON_QUOTE(IF(one LIKE '%@%', one, CONCAT(one, '@'))))); -- a role has no host
  END LOOP;
END;;

{{procedure end_session}}(its_id BIGINT) SQL SECURITY INVOKER
BEGIN
  DECLARE CONTINUE HANDLER FOR 1094, NOT FOUND BEGIN END; -- it has ended meanwhile
  BEGIN
    DECLARE EXIT HANDLER FOR 1095 -- Amazon RDS keeps the right to itself, and offers a procedure
      IF {{has_rds_kill}} THEN
        CALL mysql.rds_kill(its_id);
      ELSE
        RESIGNAL;
      END IF;
    KILL CONNECTION its_id;
  END;
END;;
