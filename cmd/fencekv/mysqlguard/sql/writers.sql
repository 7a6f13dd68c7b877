SELECT IF(LOCATE('Y', CAST(CONCAT(create_user_priv, super_priv) AS BINARY)), 'administrator', 'writer') AS kind,
      CONCAT(p.schema_name, '.', p.table_name) AS its_table, CONCAT_WS('@', w.user, NULLIF(w.host, '')) AS account
    FROM {{tables}} p JOIN (
      SELECT user, host, '%' AS db, NULL AS only_table FROM mysql.user
        WHERE LOCATE('Y', CAST(CONCAT(insert_priv, update_priv, delete_priv, drop_priv, alter_priv) AS BINARY))
      UNION SELECT user, host, db, NULL FROM mysql.db WHERE 'Y' IN (insert_priv, update_priv, delete_priv, drop_priv, alter_priv)
      UNION SELECT user, host, db, table_name FROM mysql.tables_priv
        WHERE CONCAT_WS(',', table_priv, column_priv) REGEXP 'Insert|Update|Delete|Drop|Alter'
    ) w ON IF(only_table IS NULL, p.schema_name LIKE w.db, p.schema_name = w.db AND p.table_name = only_table)
    LEFT JOIN mysql.user u ON u.user = w.user AND u.host = w.host
    WHERE lock_id = this_lock AND w.user NOT REGEXP CONCAT('^fencekv_', this_lock, '(_r?[0-9]+|_definer)?$')
