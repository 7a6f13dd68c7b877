SELECT IF(LOCATE('Y', CAST(CONCAT(create_user_priv, super_priv) AS BINARY)), 'administrator', 'writer') AS kind,
      CONCAT(p.schema_name, '.', p.table_name) AS its_table, CONCAT_WS('@', w.user, NULLIF(w.host, '')) AS account
    FROM {{tables}} p JOIN (
      SELECT user, host, NULL AS db, NULL AS only_table FROM mysql.user
        WHERE LOCATE('Y', CAST(CONCAT(insert_priv, update_priv, delete_priv, drop_priv, alter_priv) AS BINARY))
      UNION SELECT user, host, db, NULL FROM mysql.db WHERE 'Y' IN (insert_priv, update_priv, delete_priv, drop_priv, alter_priv)
      UNION SELECT user, host, db, table_name FROM mysql.tables_priv
        WHERE CONCAT_WS(',', table_priv, column_priv) REGEXP 'Insert|Update|Delete|Drop|Alter'
    ) w ON CASE
      WHEN w.db IS NULL THEN TRUE
      WHEN only_table IS NOT NULL THEN p.schema_name = w.db AND p.table_name = only_table
      /*!80000 WHEN @@partial_revokes THEN p.schema_name = w.db */
      ELSE p.schema_name LIKE w.db END
    LEFT JOIN mysql.user u ON u.user = w.user AND u.host = w.host
    WHERE lock_id = this_lock AND w.user NOT REGEXP CONCAT('^fencekv_', this_lock, '(_r?[0-9]+|_definer)?$')
      /*!80000 AND (w.db IS NOT NULL OR JSON_CONTAINS(u.user_attributes->'$.Restrictions', JSON_OBJECT(
        'Database', p.schema_name,
        'Privileges', CAST(CONCAT('[', CONCAT_WS(',', IF(insert_priv = 'Y', '"INSERT"', NULL), IF(update_priv = 'Y', '"UPDATE"', NULL),
          IF(delete_priv = 'Y', '"DELETE"', NULL), IF(drop_priv = 'Y', '"DROP"', NULL), IF(alter_priv = 'Y', '"ALTER"', NULL)), ']') AS JSON)
      )) IS NOT TRUE) */
