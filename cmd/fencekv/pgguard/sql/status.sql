-- Returns a Status as JSON, without the tokens. It reads only the catalog, so it works for every role
-- and every version of the guard. If $1 is not empty, it leaves out the gaps of other locks. $2 says that
-- a pooler mixes up the names of its clients.
WITH triggers AS ({{triggers}}
), rules AS ({{rules}}
), protected AS (
  SELECT relation, home, rule, rule[1] AS lock FROM triggers WHERE NOT for_rows
), family AS ( -- FULL JOIN rules out nested loops, which take seconds with thousands of partitions
  SELECT inhparent::regclass AS parent, inhrelid::regclass AS child, p.lock AS parents_lock, c.lock AS childs_lock
  FROM pg_inherits FULL JOIN protected p ON p.relation::oid = inhparent FULL JOIN protected c ON c.relation::oid = inhrelid
), roots AS (
  SELECT * FROM protected WHERE relation NOT IN (SELECT child FROM family WHERE parents_lock = childs_lock)
), guards AS (
  SELECT home, lock, proowner::regrole AS owner, c.oid AS fences
  FROM (SELECT DISTINCT home, lock FROM roots) r JOIN pg_proc ON pronamespace = home AND proname = 'fencekv_check_token'
  LEFT JOIN pg_class c ON relnamespace = home AND relname = 'fencekv_fences'
), versions AS (
  SELECT pronamespace AS home, proname, substring(prosrc FROM '[0-9]+')::numeric AS version FROM pg_proc
  WHERE proname IN ('fencekv_guard_version', 'fencekv_fences_version', 'version')
), ddl AS (
  SELECT coalesce(max(version), 1) AS version FROM versions WHERE home = to_regnamespace('fencekv_ddl')
), events AS (
  SELECT count(*) > 0 AS installed, count(*) FILTER (WHERE evtenabled IN ('O', 'A')) = 3 AS complete
  FROM pg_event_trigger WHERE evtname IN ('fencekv_change', 'fencekv_before_drop', 'fencekv_drop')
), gaps(lock, gap) AS (
  SELECT rule[1], format('The trigger of %s is disabled.', relation) FROM triggers WHERE NOT enabled
  UNION SELECT lock, 'A trigger of fencekv_fences is missing or disabled.' FROM guards
    WHERE fences IS NOT NULL AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = fences AND tgname = 'fencekv_turn' AND tgenabled IN ('O', 'A'))
  UNION SELECT rule[1], format('%s has lost its trigger, or was replaced.', relation) FROM rules
    WHERE relation IS NOT NULL AND relation NOT IN (SELECT relation FROM protected)
  UNION SELECT parents_lock, format('%s is a part of %s, but is not protected.', child, parent) FROM family
    WHERE child IS NOT NULL AND parents_lock IS NOT NULL AND childs_lock IS NULL
  UNION SELECT childs_lock, format('%s can be changed without its lock through %s.', child, parent) FROM family
    WHERE child IS NOT NULL AND childs_lock IS NOT NULL AND parents_lock IS DISTINCT FROM childs_lock
  UNION SELECT lock, format('%s refuses nothing, because it was protected with --warn. To end that, protect it again.', relation) FROM roots WHERE rule[2] = 'warn'
  UNION SELECT lock, format('The lock "%s" has a fence in each of the schemas %s. Unless that is intended, unprotect the tables '
                            'of one, and drop its function fencekv_register.', lock, string_agg(home::text, ', ' ORDER BY home::text))
    FROM guards GROUP BY lock HAVING count(*) > 1
  UNION SELECT lock, format('The guard runs as %s, which may no longer update fencekv_fences.', owner) FROM guards
    WHERE NOT has_table_privilege(owner, fences, 'UPDATE')
  UNION SELECT lock, format('The guard is outdated, and ignores --per-transaction on %s. Run fencekv postgres repair as %s.', relation, owner)
    FROM roots JOIN guards g USING (home, lock) WHERE rule[2] = 'per-transaction'
      AND NOT EXISTS (SELECT FROM versions v WHERE v.home = g.home AND proname = 'fencekv_guard_version' AND version >= 3)
  UNION SELECT lock, format('The guard for DDL is outdated, and overlooks %s. Run fencekv postgres repair as a superuser.', relation)
    FROM roots, events, ddl WHERE complete AND version < 2 AND cardinality(rule) > 1
  UNION SELECT $1::text, 'The guard for DDL is outdated or disabled. Run fencekv postgres repair as a superuser.' FROM events
    WHERE installed AND NOT complete
  UNION SELECT lock, format('A pooler passes one client''s application_name on to others, so a name can''t safely show a token. '
                            'Begin each transaction with fencekv_use, and protect %s with --per-transaction.', relation) FROM roots
    WHERE $2::boolean AND rule[2] IS DISTINCT FROM 'per-transaction'
  UNION SELECT lock, format('%s is shared with your role %I, so a holder that sends no token passes even if it is late. '
                            'Give holders another role.', relation, session_user) FROM roots, unnest(rule[3:]) role
    WHERE lock = $1 AND (role = 'public' OR pg_has_role(session_user, to_regrole(quote_ident(role)), 'MEMBER'))
), notes(note) AS (
  SELECT format('%I.%I is gone. A new table of that name will be protected, unless you unprotect that full name.', schema, name)
    FROM rules WHERE relation IS NULL
  UNION SELECT format('The guard is outdated. To upgrade it, run fencekv postgres repair as %s.', owner) FROM guards g
    WHERE (SELECT count(*) FROM versions v WHERE v.home = g.home
           AND version >= CASE proname WHEN 'fencekv_guard_version' THEN {{version}} WHEN 'fencekv_fences_version' THEN {{fencesVersion}} END) < 2
  UNION SELECT 'The guard for DDL is outdated. To upgrade it, run fencekv postgres repair as a superuser.' FROM events, ddl
    WHERE complete AND version < {{ddlVersion}}
  UNION SELECT format('A change of %s needs the lock if it cascades to rows of %s.', confrelid::regclass, relation)
    FROM roots JOIN pg_constraint ON conrelid = relation AND contype = 'f'
    WHERE (confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd')) AND confrelid NOT IN (SELECT relation FROM protected)
  UNION SELECT format('The publication %I includes the fences. Replication stops at the first lock, unless each subscriber has run: '
                      'CREATE TABLE %s.fencekv_fences (resource text PRIMARY KEY, max_token bigint NOT NULL, retired_token bigint)', pubname, home)
    FROM guards JOIN pg_publication_tables ON quote_ident(schemaname) = home::text AND tablename = 'fencekv_fences'
  UNION SELECT format('The guard is in the schema %1$s. For pg_dump and locks, other roles need: GRANT USAGE ON SCHEMA %1$s TO %2$s',
                      home, string_agg(DISTINCT quote_ident(rolname), ', '))
    FROM roots, pg_roles r WHERE rolcanlogin AND has_table_privilege(r.oid, relation, 'SELECT') AND NOT has_schema_privilege(r.oid, home, 'USAGE')
    GROUP BY home
  UNION SELECT format('%s is shared, so superusers and members of its roles need no token, not even for DDL.', relation)
    FROM roots WHERE cardinality(rule) > 2
  UNION SELECT format('A subscription writes to %s, and needs no lock.', relation) FROM roots JOIN pg_subscription_rel ON srrelid = relation
  UNION SELECT format('pg_partman needs the lock to drop or fill partitions of %s. If the table has a retention, turn its '
                      'automatic_maintenance off, and maintain it under the lock.', relation)
    FROM roots JOIN pg_partitioned_table ON partrelid = relation, events, pg_extension WHERE complete AND extname = 'pg_partman'
  UNION SELECT 'pg_repack alters tables, so it needs their locks.' FROM events, pg_extension WHERE complete AND extname = 'pg_repack'
)
SELECT json_build_object(
  'tables', ARRAY(SELECT json_build_object('table', relation, 'lock', lock, 'guardSchema', home, 'warns', rule[2] = 'warn', 'sharedWith', rule[3:],
                                           'perTransaction', rule[2] = 'per-transaction')
                  FROM roots WHERE $1 IN ('', lock) ORDER BY relation::text),
  'gaps', ARRAY(SELECT DISTINCT gap FROM gaps WHERE $1 IN ('', lock) ORDER BY gap),
  'notes', ARRAY(SELECT note FROM notes WHERE $1 = '' ORDER BY note),
  'coversDDL', (SELECT complete FROM events))::text
