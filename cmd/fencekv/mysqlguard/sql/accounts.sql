{{procedure add_account}}(this_lock TEXT, new_account TEXT) SQL SECURITY INVOKER
COMMENT 'Leaves the password in a variable of the session, because logs can show the value of a local one'
BEGIN
  DECLARE its_role TEXT DEFAULT CONCAT('fencekv_', this_lock);
  SET @fencekv_password = CONCAT('Fk-0', HEX(RANDOM_BYTES(16))); -- has each kind of character that a policy can ask for
  IF FALSE /*M! OR TRUE */ THEN -- MariaDB would log a password, and MySQL hides it
    CALL fencekv.run(CONCAT('CREATE USER ', new_account, ' IDENTIFIED BY PASSWORD ''*', UPPER(SHA1(UNHEX(SHA1(@fencekv_password)))), ''''));
    CALL fencekv.run(CONCAT('GRANT ', its_role, ' TO ', new_account));
    CALL fencekv.run(CONCAT('SET DEFAULT ROLE ', its_role, ' FOR ', new_account));
  ELSE
    SET @fencekv_statement = CONCAT('CREATE USER ', new_account, ' IDENTIFIED BY ''', @fencekv_password, ''' DEFAULT ROLE ', its_role);
    CALL fencekv.run(NULL);
  END IF;
  CALL fencekv.grant_tables(this_lock, new_account);
END;;

{{procedure grant_tables}}(this_lock TEXT, grantee TEXT) SQL SECURITY INVOKER
BEGIN
  DECLARE its_schema, its_table TEXT;
  DECLARE its_tables CURSOR FOR SELECT {{quoted schema_name}}, {{quoted table_name}} FROM protected_tables WHERE lock_id = this_lock;
  DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;
  OPEN its_tables;
  LOOP
    FETCH its_tables INTO its_schema, its_table;
    CALL fencekv.run(CONCAT('GRANT {{table_rights}} ON ', its_schema, '.', its_table, ' TO ', grantee));
    CALL fencekv.run(CONCAT('GRANT LOCK TABLES ON ', its_schema, '.* TO ', grantee)); -- or a dump would fail after its DROP TABLE
  END LOOP;
END;;
