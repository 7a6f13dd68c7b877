-- Names two tables of the lock $1, or NULL for none. Like status.sql, it reads only the catalog.
WITH triggers AS ({{triggers}}
), rules AS ({{rules}}
)
SELECT
  -- A table that an inherited name would open. A pooler passes names on only among the clients of one
  -- role, so it opens no table that this role may change anyway.
  (SELECT min(relation::text) FROM (SELECT relation, rule FROM triggers UNION ALL SELECT relation, rule FROM rules) t
   WHERE rule[1] = $1 AND coalesce(rule[2], 'refuse') = 'refuse' AND NOT EXISTS (
     SELECT FROM unnest(rule[3:]) role WHERE role = 'public' OR pg_has_role(session_user, to_regrole(quote_ident(role)), 'MEMBER'))),
  -- A table whose trigger is missing or disabled, if this role may not restore it.
  (SELECT min(r.relation::text) FROM rules r JOIN pg_class c ON c.oid = r.relation
   WHERE r.rule[1] = $1 AND r.rule[2] IS DISTINCT FROM 'warn' AND NOT pg_has_role(relowner, 'USAGE')
     AND NOT coalesce((SELECT bool_or(enabled) FROM triggers t WHERE t.relation = r.relation AND NOT for_rows),
                      has_table_privilege(c.oid, 'TRIGGER')))
