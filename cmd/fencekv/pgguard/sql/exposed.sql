-- Names a table of the lock $1 that an inherited name would open, or NULL. Like status.sql, it reads
-- only the catalog. A pooler passes names on only among the clients of one role, so it opens no table
-- that this role may change anyway.
WITH triggers AS ({{triggers}}
), rules AS ({{rules}}
)
SELECT min(relation::text) FROM (SELECT relation, rule FROM triggers UNION ALL SELECT relation, rule FROM rules) t
WHERE rule[1] = $1 AND coalesce(rule[2], 'refuse') = 'refuse' AND NOT EXISTS (
  SELECT FROM unnest(rule[3:]) role WHERE role = 'public' OR pg_has_role(session_user, to_regrole(quote_ident(role)), 'MEMBER'))
