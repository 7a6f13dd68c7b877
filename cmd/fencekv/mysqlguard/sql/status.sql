{{procedure inspect}}(this_lock TEXT) SQL SECURITY INVOKER
COMMENT 'Returns the tables of a lock, and then several sets of findings'
BEGIN
  SELECT CONCAT(schema_name, '.', table_name), lock_name, max_token, retired, shared_with, {{version}} AS version
  FROM protected_tables JOIN fences USING (lock_id) WHERE lock_id = this_lock ORDER BY 1;

  -- In MySQL, the name of a role looks like that of an account. So a role gets a second row, with a note.
  SELECT DISTINCT IF(is_note, 'note', kind), IF(is_note, 'role', its_table),
    CONCAT(account, IF(is_note, ' is a role, so its members can write, too.', ''))
  FROM (
    {{writers}}
  ) writers JOIN (SELECT FALSE AS is_note UNION SELECT TRUE) forms ON NOT is_note
    /*!80000 OR {{text account}} IN (SELECT CONCAT({{text from_user}}, '@', {{text from_host}}) FROM mysql.role_edges) */
  ORDER BY 2, 3;

  SELECT 'anonymous', '', host FROM mysql.user WHERE user = '' AND host <> '%';
  SELECT 'volatile', '', '' FROM DUAL WHERE @@innodb_flush_log_at_trx_commit IN (0, 2);
  SELECT 'waiting', '', suspects FROM fences WHERE lock_id = this_lock AND suspects <> '' AND NOT retired
    AND EXISTS (SELECT 1 FROM information_schema.processlist WHERE FIND_IN_SET(id, suspects));
  SELECT 'blind', '', '' FROM DUAL WHERE NOT @@performance_schema;
  IF EXISTS (SELECT 1 FROM protected_tables WHERE lock_id = this_lock) THEN
    SELECT 'gap', '', CONCAT('The server''s memory grows with each run, because the Performance Schema keeps all accounts. ',
      'Set performance_schema_accounts_size = 0 and performance_schema_users_size = 0, and restart the server.')
    FROM DUAL WHERE @@performance_schema AND LEAST(@@performance_schema_accounts_size, @@performance_schema_users_size) < 0;
    SELECT 'note', '', 'This server is read-only, so holders must connect to the primary.' FROM DUAL WHERE CONCAT(@@read_only) NOT IN ('0', 'OFF');
    CALL fencekv.inspect_rights(this_lock);
  END IF;

  BEGIN -- One table at a time, because MariaDB would open all tables for a join.
    DECLARE its_schema, its_name TEXT;
    DECLARE its_tables CURSOR FOR SELECT schema_name, table_name FROM protected_tables WHERE lock_id = this_lock;
    DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;
    OPEN its_tables;
    LOOP
      FETCH its_tables INTO its_schema, its_name;
      SELECT 'missing', CONCAT(its_schema, '.', its_name), '' FROM DUAL
      WHERE NOT EXISTS (SELECT 1 FROM information_schema.tables WHERE table_schema = its_schema AND table_name = its_name);
      SELECT 'cascade', CONCAT(its_schema, '.', its_name), CONCAT(unique_constraint_schema, '.', referenced_table_name)
      FROM information_schema.referential_constraints WHERE constraint_schema = its_schema AND table_name = its_name
        AND (delete_rule IN ('CASCADE', 'SET NULL') OR update_rule IN ('CASCADE', 'SET NULL'));
    END LOOP;
  END;
END;;
