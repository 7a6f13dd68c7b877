CREATE DATABASE IF NOT EXISTS fencekv CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;;

CREATE TABLE IF NOT EXISTS fencekv.guard (
  id INT PRIMARY KEY,
  version INT NOT NULL COMMENT 'of the procedures that versions 1 and 2 share, or 0',
  point VARCHAR(64) NOT NULL COMMENT 'the name of this server and its replicas as an enforcement point'
) ENGINE InnoDB;;

SET @fencekv_point = CONCAT('mysql:', LOWER(HEX(RANDOM_BYTES(4))));;
INSERT INTO fencekv.guard VALUES (1, 0, @fencekv_point) ON DUPLICATE KEY UPDATE id = id;;

CREATE TABLE IF NOT EXISTS fencekv.versions (
  version INT PRIMARY KEY COMMENT 'of which all procedures were created'
) ENGINE InnoDB;;

CREATE TABLE IF NOT EXISTS fencekv.upgrades (
  lock_id CHAR(12) PRIMARY KEY COMMENT 'whose procedure is being replaced',
  its_definer TEXT NOT NULL,
  its_grants MEDIUMTEXT NOT NULL COMMENT 'a JSON array of statements'
) ENGINE InnoDB;;

CREATE TABLE IF NOT EXISTS fencekv.fences (
  lock_id CHAR(12) PRIMARY KEY,
  lock_name TEXT NOT NULL,
  store_id VARCHAR(64),
  max_token BIGINT NOT NULL DEFAULT 0,
  retired BOOL NOT NULL DEFAULT TRUE,
  first_account BIGINT NOT NULL DEFAULT 1 COMMENT 'the accounts from first to last belong to max_token',
  last_account BIGINT NOT NULL DEFAULT 0,
  suspects MEDIUMTEXT COMMENT 'the sessions that may belong to other accounts of the lock; NULL for all',
  earlier_definers MEDIUMTEXT COMMENT 'of the routines when the last holder began, which it may still be running'
) ENGINE InnoDB;;

CREATE TABLE IF NOT EXISTS fencekv.protected_tables (
  schema_name VARCHAR(64),
  table_name VARCHAR(64),
  lock_id CHAR(12) NOT NULL,
  shared_with TEXT NOT NULL COMMENT 'a JSON array of accounts',
  PRIMARY KEY (schema_name, table_name)
) ENGINE InnoDB;;

{{procedure run}}(statement TEXT) SQL SECURITY INVOKER
COMMENT 'Runs a statement. Pass one with a password in the variable, and NULL as the argument'
BEGIN
  SET @fencekv_statement = COALESCE(statement, @fencekv_statement);
  PREPARE fencekv_statement FROM @fencekv_statement;
  SET @fencekv_statement = NULL;
  EXECUTE fencekv_statement;
  DEALLOCATE PREPARE fencekv_statement;
END;;

{{procedure assign}}(its_schema TEXT, its_name TEXT, this_lock TEXT, sharers TEXT) SQL SECURITY INVOKER
COMMENT 'Gives a table to a lock, or to none'
BEGIN
  DECLARE owner, problem TEXT;
  IF @@lower_case_table_names = 1 THEN
    SET its_schema = LOWER(its_schema), its_name = LOWER(its_name);
  END IF;
  UPDATE guard SET version = version; -- one change at a time, because two would deadlock on the gaps between rows
  SELECT MAX(lock_id) INTO owner FROM protected_tables WHERE schema_name = its_schema AND table_name = its_name FOR UPDATE;
  SET problem = CASE
    WHEN its_schema IS NULL THEN 'write DATABASE.TABLE, or choose a database, for '
    WHEN its_schema IN ('fencekv', 'mysql', 'sys', 'performance_schema') THEN 'the server or the guard needs '
    WHEN owner <> this_lock THEN 'another lock has the table, so first unprotect '
    WHEN owner IS NULL AND NOT EXISTS (SELECT 1 FROM information_schema.tables
      WHERE table_schema = its_schema AND table_name = its_name AND table_type NOT LIKE '%VIEW') THEN 'there is no base table '
  END;
  IF problem IS NOT NULL THEN
    SET problem = LEFT(CONCAT(problem, CONCAT_WS('.', its_schema, its_name)), 128);
    SIGNAL SQLSTATE 'FK400' SET MESSAGE_TEXT = problem;
  END IF;
  DELETE FROM protected_tables WHERE schema_name = its_schema AND table_name = its_name;
  IF this_lock IS NOT NULL THEN
    INSERT INTO protected_tables VALUES (its_schema, its_name, this_lock, sharers);
  END IF;
END;;
