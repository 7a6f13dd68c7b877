package mysqlguard

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// Repair upgrades the guard, gives the objects that holders have defined a definer that lasts, and rehearses
// a takeover of each lock. It calls repaired with a sentence for each object, and continues after a failure.
func (d *Database) Repair(ctx context.Context, repaired func(string)) error {
	if err := d.Upgrade(ctx); err != nil {
		return err
	}
	ids, err := d.lockIDs(ctx)
	if err != nil {
		return fmt.Errorf("no table or fence was changed: %w", err)
	}
	if len(ids) == 0 {
		return errors.New("nothing was changed, because this account sees no guard on the server\nConnect as an administrator, or protect a table first")
	}
	if err := d.Run(ctx, setMode+install()+"COMMIT"+delimiter); err != nil {
		return err
	}
	var failures []error
	for _, id := range ids {
		failures = append(failures, d.repairLock(ctx, id, repaired))
		if ctx.Err() != nil {
			return fmt.Errorf("%w\nIt is safe to run the command again, also with a longer --timeout", cmp.Or(errors.Join(failures...), ctx.Err()))
		}
	}
	return errors.Join(failures...)
}

func (d *Database) repairLock(ctx context.Context, id string, repaired func(string)) error {
	s, err := d.inspectOne(ctx, id, allDatabases)
	if err == nil && len(s.defined) > 0 {
		_, err = d.ExecContext(ctx, "CALL fencekv.lock_"+id+"('add_definer', NULL, NULL)")
	}
	if err != nil {
		return fmt.Errorf("the procedure fencekv.lock_%s fails: %w", id, explain(err))
	}
	var failures []error
	definer := "fencekv_" + id + "_definer"
	for _, o := range s.defined {
		if err := d.redefine(ctx, o, definer); errors.Is(err, errInUse) {
			failures = append(failures, fmt.Errorf("the %s %q was not changed, because %w", o.kind, o.schema+"."+o.name, err))
		} else if err != nil {
			failures = append(failures, fmt.Errorf("repair the %s %q: %w", o.kind, o.schema+"."+o.name, err))
		} else {
			repaired(fmt.Sprintf("The %s %s.%s now has the definer %s.", o.kind, o.schema, o.name, definer))
		}
		if ctx.Err() != nil {
			return errors.Join(failures...)
		}
	}
	if len(s.Tables) > 0 {
		failures = append(failures, d.Rehearse(ctx, s.Tables[0].Lock))
	}
	return errors.Join(failures...)
}

var errInUse = errors.New("it is in use\nRun this again when the open transactions have ended. information_schema.innodb_trx lists them")

// object is a trigger, view, procedure, function or event.
type object struct{ kind, schema, name string }

func (o object) quoted() string { return strings.ToUpper(o.kind) + " " + identifier(o.name) }

// redefine changes the definer of an object, and keeps all else.
func (d *Database) redefine(ctx context.Context, o object, definer string) error {
	conn, err := d.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close() // ends the session, and with it its settings and locks
	e := editor{conn, o, "DEFINER=" + definer}
	// While we wait for the object, all its users queue behind us.
	if err := e.run(ctx, "SET sql_mode = '', sql_quote_show_create = 1, lock_wait_timeout = 1", "USE "+identifier(o.schema)); err != nil {
		return err
	}
	change, err := e.plan(ctx)
	if err != nil {
		return err
	}
	err = change()
	if hasNumber(err, errNeedsPrivilege) {
		// Without SET USER, which hosted servers withhold, MariaDB accepts only the current role as a definer.
		if e.run(ctx, "/*M! SET ROLE "+definer+" */") == nil {
			err = change()
		}
	}
	if hasNumber(err, errNeedsPrivilege) {
		return fmt.Errorf("%w\nRun this as root, or as the administrator who first protected a table with this lock. "+
			"In MySQL, that account needs SET_ANY_DEFINER", err)
	}
	return err
}

// editor is a session in the database of an object.
type editor struct {
	conn *sql.Conn
	object
	clause string // that names the new definer
}

var (
	// definerClause matches a definition up to its definer, which the server always writes like this.
	definerClause = lazy.Regexp("^CREATE ((?:ALGORITHM=\\w+ )?)DEFINER=[`\"]?fencekv_\\w+[`\"]?@[`\"]%[`\"]")
	// triggerIfNew matches a clause that the server keeps, and that would keep the old trigger.
	triggerIfNew = lazy.Regexp(`(?i)^(DEFINER=\w+\s+TRIGGER)\s+IF\s+NOT\s+EXISTS\b`)
	// triggerHead matches a trigger up to its body. It skips names in quotes, and comments.
	triggerHead = lazy.Regexp("(?is)^(?:`[^`]*`|\"[^\"]*\"|/\\*.*?\\*/|(?:#|--\\s)[^\n]*\n|[^`\"])*?\\bEACH\\s+ROW\\b")
)

// plan reads the object, and returns the function that changes it.
func (e editor) plan(ctx context.Context) (change func() error, err error) {
	if e.kind == "event" { // ALTER EVENT needs some clause, and this one keeps the schedule
		var completion string
		err := e.conn.QueryRowContext(ctx, "SELECT on_completion FROM information_schema.events WHERE "+e.isIn("event")).Scan(&completion)
		return func() error { return inUse(e.run(ctx, "ALTER "+e.clause+" "+e.quoted()+" ON COMPLETION "+completion)) }, err
	}
	if !slices.Contains([]string{"trigger", "view", "procedure", "function"}, e.kind) {
		return nil, errors.New("fencekv can't repair this kind of object\nCreate it again with " + e.clause)
	}
	var before, after []string
	var order string
	switch e.kind {
	case "trigger":
		before, order, err = e.placeOfTrigger(ctx)
	case "procedure", "function":
		after, err = e.grants(ctx)
	}
	if err != nil {
		return nil, err
	}
	original, settings, err := e.definition(ctx)
	if err != nil {
		return nil, err
	}
	text := definerClause().ReplaceAllString(original, "${1}"+e.clause)
	if text == original {
		return nil, errors.New("its definition is hidden, or somebody has changed it meanwhile\nRun this again, as root or with all rights on its database")
	}
	text = triggerIfNew().ReplaceAllString(text, "$1")
	if order != "" {
		head := triggerHead().FindString(text)
		if head == "" {
			return nil, errors.New("fencekv can't keep its place among the triggers of its table\nCreate it again with " + e.clause)
		}
		text = head + order + text[len(head):]
	}
	return func() error {
		if err := e.run(ctx, slices.Concat(before, []string{settings})...); err != nil {
			return inUse(err)
		}
		ctx := context.WithoutCancel(ctx) // stopping halfway could lose the object
		if err := e.replace(ctx, text); err != nil {
			return err
		}
		return e.run(ctx, slices.Concat([]string{"SET NAMES utf8mb4, sql_mode = ''"}, after)...)
	}, nil
}

// replace runs a definition that lacks its first word.
func (e editor) replace(ctx context.Context, text string) error {
	if e.kind == "view" {
		return inUse(e.run(ctx, "CREATE OR REPLACE "+text))
	}
	// Both servers drop the object first. So try the definition while that can't lose anything.
	if err := e.run(ctx, "CREATE "+text); err != nil && !hasNumber(err, errTriggerExists, errRoutineExists) {
		return inUse(err)
	}
	// MySQL needs two statements. Once it has dropped the object, it must wait as long as it takes.
	err := e.run(ctx, "/*!80000 DROP "+e.quoted()+" */ /*M! DO 0 */", "/*!80000 SET lock_wait_timeout = 31536000 */ /*M! DO 0 */",
		"CREATE /*M! OR REPLACE */ "+text)
	if hasNumber(err, errLockWait) { // so nothing was dropped
		return errInUse
	} else if err != nil {
		return fmt.Errorf("%w\nIf it no longer exists, create it again: %q", err, "CREATE "+text)
	}
	return nil
}

// inUse explains the error of a statement that changes nothing if it can't get its lock.
func inUse(err error) error {
	if hasNumber(err, errLockWait) {
		return errInUse
	}
	return err
}

// definition returns the statement that has created the object, and one that restores the settings of that time.
func (e editor) definition(ctx context.Context) (text, settings string, err error) {
	// Without a conversion, the server sends the bytes that it has got.
	if err := e.run(ctx, "SET character_set_results = binary"); err != nil {
		return "", "", err
	}
	rows, err := e.conn.QueryContext(ctx, "SHOW CREATE "+e.quoted())
	if err != nil {
		return "", "", err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil || !rows.Next() {
		return "", "", errors.Join(err, rows.Err(), sql.ErrNoRows)
	}
	values, targets := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range values {
		targets[i] = &values[i]
	}
	if err := rows.Scan(targets...); err != nil {
		return "", "", err
	}
	settings = "SET character_set_results = utf8mb4"
	for i, name := range names {
		switch {
		case name == "sql_mode", name == "character_set_client", name == "collation_connection":
			settings += ", " + name + " = " + literal(values[i].String)
		case name == "SQL Original Statement", strings.HasPrefix(name, "Create "):
			text = values[i].String
		}
	}
	return text, settings, nil
}

// placeOfTrigger returns the statement that keeps writes from missing the trigger, and the clause that keeps
// its order.
func (e editor) placeOfTrigger(ctx context.Context) (lock []string, order string, err error) {
	var table, timing, event string
	var position int
	err = e.conn.QueryRowContext(ctx, "SELECT event_object_table, action_timing, event_manipulation, action_order FROM information_schema.triggers WHERE "+
		e.isIn("trigger")).Scan(&table, &timing, &event, &position)
	if err != nil {
		return nil, "", err
	}
	later, err := readColumn(e.conn.QueryContext(ctx, `SELECT trigger_name FROM information_schema.triggers WHERE event_object_schema = ?
		AND event_object_table = ? AND action_timing = ? AND event_manipulation = ? AND action_order > ? ORDER BY action_order`,
		e.schema, table, timing, event, position))
	if len(later) > 0 {
		order = " PRECEDES " + identifier(later[0]) + " "
	}
	return []string{"LOCK TABLES " + identifier(table) + " WRITE"}, order, err
}

// grants returns the statements that restore the rights on a routine, which MySQL drops with it.
func (e editor) grants(ctx context.Context) (statements []string, err error) {
	rows, err := e.conn.QueryContext(ctx, `SELECT REPLACE(proc_priv, 'Grant', 'GRANT OPTION'), user, host FROM mysql.procs_priv
		WHERE db = ? AND routine_name = ? AND routine_type = ? AND proc_priv <> '' /*M! AND FALSE */`, e.schema, e.name, strings.ToUpper(e.kind))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var rights string
		var g grantee
		if err := rows.Scan(&rights, &g.user, &g.host); err != nil {
			return nil, err
		}
		statements = append(statements, "GRANT "+rights+" ON "+e.quoted()+" TO "+g.quoted())
	}
	return statements, rows.Err()
}

// isIn returns the condition for the object's row in the information schema.
func (e editor) isIn(prefix string) string {
	return fmt.Sprintf("%[1]s_schema = %[2]s AND CAST(%[1]s_name AS BINARY) = %[3]s", prefix, literal(e.schema), literal(e.name))
}

func (e editor) run(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if _, err := e.conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

func hasNumber(err error, numbers ...uint16) bool {
	refusal, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && slices.Contains(numbers, refusal.Number)
}
