{{procedure inspect_rights}}(this_lock TEXT) SQL SECURITY INVOKER
COMMENT 'Returns a gap for each reason why a takeover would fail. It changes nothing'
BEGIN
  DECLARE its_role TEXT DEFAULT CONCAT('fencekv_', this_lock);
  DECLARE its_schema, its_table TEXT;
  DECLARE has_it BOOL;
  DECLARE its_tables CURSOR FOR SELECT schema_name, table_name FROM protected_tables WHERE lock_id = this_lock;
  DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;
  CALL fencekv.need_rights('PROCESS', NULL, NULL);
  CALL fencekv.need_rights('CREATE USER', NULL, NULL);
  CALL fencekv.need_rights('SELECT', 'performance_schema', 'threads');
  CALL fencekv.need_rights('UPDATE', 'fencekv', 'fences');

  CALL fencekv.has_rights('SUPER', NULL, NULL, has_it);
  IF NOT has_it AND {{has_rds_kill}} THEN
    CALL fencekv.has_rights('EXECUTE', 'mysql', NULL, has_it);
    SET has_it = has_it OR EXISTS (SELECT 1 FROM mysql.procs_priv WHERE db = 'mysql' AND routine_name = 'rds_kill'
      AND FIND_IN_SET('Execute', proc_priv) AND CAST(CONCAT(user, '@', host) AS BINARY) = CURRENT_USER());
  END IF;
  IF NOT has_it THEN
    CALL fencekv.need_rights(IF(FALSE /*M! OR TRUE */, 'CONNECTION ADMIN', 'CONNECTION_ADMIN'), NULL, NULL);
  END IF;

  IF NOT EXISTS (SELECT 1 FROM mysql.user WHERE user = its_role) THEN
    SELECT 'gap', '', CONCAT('A takeover would fail, because the role ', its_role, ' was dropped. Run protect again, as ', CURRENT_USER(), '.');
  ELSEIF FALSE /*M! OR TRUE */ THEN
    SELECT 'gap', '', CONCAT('A takeover would fail, because ', CURRENT_USER(), ' can''t grant the role ', its_role, '. See fencekv mysql protect --help.')
    FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM information_schema.applicable_roles WHERE role_name = its_role AND is_grantable = 'YES');
  ELSE
    CALL fencekv.need_rights('ROLE_ADMIN', NULL, NULL);
  END IF;
  IF FALSE /*M! OR TRUE */ THEN
    CALL fencekv.need_rights('UPDATE', 'mysql', NULL);
    SELECT 'gap', '', 'A takeover would fail, because a password plugin refuses the accounts of holders. Set strict_password_validation = OFF.'
    FROM information_schema.plugins WHERE plugin_type = 'PASSWORD VALIDATION' AND plugin_status = 'ACTIVE' /*M! AND @@strict_password_validation */ LIMIT 1;
  END IF;

  OPEN its_tables;
  LOOP
    FETCH its_tables INTO its_schema, its_table;
    CALL fencekv.need_rights('{{table_rights}}, GRANT OPTION', its_schema, its_table);
    CALL fencekv.need_rights('LOCK TABLES, GRANT OPTION', its_schema, NULL);
  END LOOP;
END;;

{{procedure need_rights}}(wanted TEXT, its_schema TEXT, its_table TEXT) SQL SECURITY INVOKER
COMMENT 'Returns a gap unless this account has the rights'
BEGIN
  DECLARE has_them BOOL;
  CALL fencekv.has_rights(wanted, its_schema, NULL, has_them); -- quicker, because it reads no rights on tables
  IF NOT has_them AND its_table IS NOT NULL THEN
    CALL fencekv.has_rights(wanted, its_schema, its_table, has_them);
  END IF;
  IF NOT has_them THEN
    SELECT 'gap', '', CONCAT('A takeover would fail, because ', CURRENT_USER(), ' needs ', wanted, ' on ',
      COALESCE(its_schema, '*'), '.', COALESCE(its_table, '*'), '. Grant that to the account itself.');
  END IF;
END;;

{{procedure has_rights}}(wanted TEXT, its_schema TEXT, its_table TEXT, OUT has_them BOOL) SQL SECURITY INVOKER
COMMENT 'Says whether this account has all rights of a list. In MariaDB, the roles of a definer do not count'
BEGIN
  SET wanted = REPLACE(wanted, ', ', ',');
  SELECT COUNT(DISTINCT NULLIF(FIND_IN_SET(privilege, wanted), 0)) + (LOCATE('GRANT OPTION', wanted) AND MAX(grantable = 'YES') IS TRUE)
    > LENGTH(wanted) - LENGTH(REPLACE(wanted, ',', '')) INTO has_them
  FROM (
    SELECT {{text grantee}} AS account, {{text privilege_type}} AS privilege, {{text is_grantable}} AS grantable FROM information_schema.user_privileges
    UNION ALL SELECT {{text grantee}}, {{text privilege_type}}, {{text is_grantable}} FROM information_schema.schema_privileges
      WHERE its_schema LIKE {{text table_schema}}
    UNION ALL SELECT {{text grantee}}, {{text privilege_type}}, {{text is_grantable}} FROM information_schema.table_privileges
      WHERE its_table IS NOT NULL AND {{text table_schema}} = its_schema AND {{text table_name}} = its_table
  ) rights
  WHERE REPLACE(account, '''', '') = REPLACE({{text CURRENT_USER()}}, '''', '')
    /*!80000 OR REPLACE(account, '''', '') IN (SELECT CONCAT({{text role_name}}, '@', {{text role_host}}) FROM information_schema.applicable_roles) */;
END;;
