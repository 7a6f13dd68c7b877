CREATE ROLE IF NOT EXISTS fencekv_{{id}};;

CREATE PROCEDURE IF NOT EXISTS {{lock_procedure}};;

INSERT INTO fencekv.fences (lock_id, lock_name, suspects) VALUES ('{{id}}', {{name}}, '') ON DUPLICATE KEY UPDATE lock_id = lock_id;;
