{{procedure inspect_definers}}(this_lock TEXT, everywhere BOOL) SQL SECURITY INVOKER
COMMENT 'Finds what holders have defined. MariaDB reads a file for each table, so by default it skips unrelated databases'
BEGIN
  DECLARE roles MEDIUMTEXT DEFAULT CONCAT('"fencekv_', this_lock, '""PUBLIC"'); -- those of a holder
  DECLARE one, its_schema, open_schemas MEDIUMTEXT;
  DECLARE is_open, is_protected BOOL;
  DECLARE all_schemas CURSOR FOR
    SELECT name, COUNT(pattern) > 0, name IN (SELECT schema_name FROM protected_tables WHERE lock_id = this_lock)
    FROM (SELECT {{text schema_name}} AS name FROM information_schema.schemata) s LEFT JOIN (
      SELECT {{text user}} AS grantee, '%' AS pattern FROM mysql.user
        WHERE LOCATE('Y', CAST(CONCAT(trigger_priv, create_view_priv, create_routine_priv, event_priv) AS BINARY))
      UNION SELECT {{text user}}, {{text db}} FROM mysql.db WHERE 'Y' IN (trigger_priv, create_view_priv, create_routine_priv, event_priv)
      UNION SELECT {{text user}}, {{text db}} FROM mysql.tables_priv WHERE table_priv REGEXP 'Trigger|Create View'
    ) places ON LOCATE(JSON_QUOTE(grantee), roles) AND name LIKE pattern
    WHERE name NOT IN ('information_schema', 'performance_schema') GROUP BY name ORDER BY name;
  DECLARE EXIT HANDLER FOR NOT FOUND
    SELECT 'note', '', CONCAT('Holders can create triggers, views, routines or events in ', open_schemas,
      '. Those need another DEFINER, because the account of a holder is dropped.') FROM DUAL WHERE open_schemas IS NOT NULL;
  REPEAT
    SELECT MIN(JSON_QUOTE(granted)) INTO one FROM (
      SELECT /*M! {{text role}} AS granted, {{text user}} AS grantee FROM mysql.roles_mapping */
        /*!80000 {{text from_user}} AS granted, {{text to_user}} AS grantee FROM mysql.role_edges */
    ) grants WHERE LOCATE(JSON_QUOTE(grantee), roles) AND NOT LOCATE(JSON_QUOTE(granted), roles);
    SET roles = CONCAT_WS('', roles, one);
  UNTIL one IS NULL END REPEAT;
  OPEN all_schemas;
  LOOP
    FETCH all_schemas INTO its_schema, is_open, is_protected;
    IF is_open THEN
      SET open_schemas = CONCAT_WS(', ', open_schemas, its_schema);
    END IF;
    IF everywhere OR is_open OR is_protected THEN
      CALL fencekv.inspect_objects(this_lock, its_schema);
    END IF;
  END LOOP;
END;;

{{procedure inspect_objects}}(this_lock TEXT, its_schema TEXT) SQL SECURITY INVOKER
COMMENT 'Returns a gap for each object of a database that needs the account of a holder'
BEGIN
  SELECT 'gap', JSON_ARRAY(kind, its_schema, name), CONCAT('The ', kind, ' ', its_schema, '.', name,
    IF(SUBSTRING_INDEX(account, '@', 1) IN (SELECT {{text user}} FROM mysql.user WHERE host = '%'),
      ' will stop working, because its definer is the account of a holder.',
      CONCAT(' is broken, because its definer was the account of a holder.',
        CASE kind WHEN 'trigger' THEN ' Writes that fire it fail.' WHEN 'view' THEN ' Queries and dumps of it fail.' ELSE '' END)),
    ' As an administrator, run: fencekv mysql repair')
  FROM (
    -- MySQL keeps the definer from being dropped even if the object runs as its invoker.
    SELECT 'trigger' AS kind, {{text trigger_name}} AS name, {{text definer}} AS account FROM information_schema.triggers
      WHERE event_object_schema = its_schema
    UNION ALL SELECT 'view', {{text table_name}}, {{text definer}} FROM information_schema.views
      WHERE table_schema = its_schema AND (security_type = 'DEFINER' /*!80000 OR TRUE */)
    UNION ALL SELECT LOWER({{text routine_type}}), {{text routine_name}}, {{text definer}} FROM information_schema.routines
      WHERE routine_schema = its_schema AND (security_type = 'DEFINER' /*!80000 OR TRUE */)
    UNION ALL SELECT 'event', /*M! {{text name}}, {{text definer}} FROM mysql.event WHERE db */
      /*!80000 {{text event_name}}, {{text definer}} FROM information_schema.events WHERE event_schema */ = its_schema
  ) objects
  WHERE account REGEXP CONCAT('^fencekv_', this_lock, '_[0-9]+@%$') ORDER BY kind, name;
END;;

{{procedure add_definer}}(this_lock TEXT) SQL SECURITY INVOKER
COMMENT 'Creates a role that has the rights of a holder, and lasts. Nobody can log in with it'
BEGIN
  DECLARE new_role TEXT DEFAULT CONCAT('fencekv_', this_lock, '_definer');
  IF FALSE /*M! OR TRUE */ THEN
    CALL fencekv.run(CONCAT('CREATE ROLE IF NOT EXISTS ', new_role));
  ELSE -- MySQL cannot prepare CREATE ROLE. Its roles are locked accounts, and a policy may ask for a password.
    SET @fencekv_statement = CONCAT('CREATE USER IF NOT EXISTS ', new_role, ' IDENTIFIED BY ''Fk-0', HEX(RANDOM_BYTES(16)), ''' ACCOUNT LOCK');
    CALL fencekv.run(NULL);
  END IF;
  CALL fencekv.run(CONCAT('GRANT fencekv_', this_lock, ' TO ', new_role));
  IF TRUE /*M! AND FALSE */ THEN
    CALL fencekv.run(CONCAT('ALTER USER ', new_role, ' DEFAULT ROLE ALL'));
  END IF;
  CALL fencekv.grant_tables(this_lock, new_role);
END;;
