CREATE ROLE IF NOT EXISTS fencekv_{{id}};;

CREATE PROCEDURE IF NOT EXISTS fencekv.lock_{{id}}(step TEXT, token BIGINT, store TEXT) SQL SECURITY DEFINER
CALL fencekv.serve('{{id}}', step, token, store);;

INSERT INTO fencekv.fences (lock_id, lock_name, suspects) VALUES ('{{id}}', {{name}}, '') ON DUPLICATE KEY UPDATE lock_id = lock_id;;
