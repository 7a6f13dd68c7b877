package mysqlguard

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Upgrade makes the locks that version 1 or 2 has protected follow the newest guard. If there are none, it
// changes nothing. It only warns of a lock that belongs to another administrator.
func (d *Database) Upgrade(ctx context.Context) error {
	if err := despiteDeadlocks(ctx, func() error { return d.upgrade(ctx) }); err != nil {
		return fmt.Errorf("the upgrade of the guard is incomplete, and no table or fence was changed: %w\n"+
			"Run the command again, because the jobs of a lock may fail until then", explain(err))
	}
	return nil
}

func (d *Database) upgrade(ctx context.Context) error {
	if names, err := d.outdated(ctx); err != nil || len(names) == 0 {
		return err
	}
	conn, err := d.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close() // ends the session, and with it the named lock
	for alone := false; !alone; {
		if err := conn.QueryRowContext(ctx, "SELECT GET_LOCK('fencekv_upgrade', 1) IS TRUE").Scan(&alone); err != nil {
			return fmt.Errorf("wait for another upgrade: %w", err)
		}
	}
	names, err := d.outdated(ctx)
	if err != nil {
		return err
	}
	var drops string
	var ids []string
	for _, name := range names {
		if id, found := strings.CutPrefix(name, "lock_"); found {
			ids = append(ids, id)
		} else {
			drops += "DROP PROCEDURE IF EXISTS fencekv." + name + delimiter
		}
	}
	script := setMode + procedures() + drops + expand(source("entries")) + "COMMIT" + delimiter + "USE fencekv"
	if err := (editor{conn: conn}).run(ctx, statements(script)...); err != nil {
		return err
	}
	begun, err := d.halfUpgraded(ctx)
	if err != nil {
		return err
	}
	for _, id := range ids {
		err := upgradeLock(ctx, conn, id)
		if hasNumber(err, errNeedsPrivilege) && !slices.Contains(begun, "lock_"+id) {
			d.warn(fmt.Sprintf("the procedure fencekv.lock_%s was not upgraded: %v\n"+
				"Run fencekv mysql repair as root, or as the administrator who first protected a table with its lock.", id, err))
		} else if err != nil {
			return fmt.Errorf("replace the procedure fencekv.lock_%s: %w", id, err)
		}
	}
	return nil
}

// outdated lists the procedures that an upgrade must replace, or has begun to replace.
func (d *Database) outdated(ctx context.Context) ([]string, error) {
	names, err := readColumn(d.QueryContext(ctx,
		"SELECT routine_name FROM "+oldRoutines+" AND ("+isLock+" OR routine_name IN ('raise_version', 'retire_unused'))"))
	if err != nil {
		return nil, err
	}
	begun, err := d.halfUpgraded(ctx)
	if err != nil {
		return nil, err
	}
	names = append(names, begun...)
	slices.Sort(names)
	return slices.Compact(names), nil
}

// halfUpgraded lists the procedures whose replacement has begun. Only administrators can see them.
func (d *Database) halfUpgraded(ctx context.Context) ([]string, error) {
	names, err := readColumn(d.QueryContext(ctx, "SELECT CONCAT('lock_', lock_id) FROM fencekv.upgrades ORDER BY 1"))
	if hasNumber(err, errNoDatabase, errNoTable, errTableDenied, errDatabaseDenied) {
		return nil, nil
	}
	return names, err
}

// upgradeLock replaces the procedure of a lock. MySQL must drop it first, and its grants with it. So the
// table upgrades has its definer and its grants until they are back.
func upgradeLock(ctx context.Context, conn *sql.Conn, id string) error {
	e := editor{conn: conn, object: object{"procedure", "fencekv", "lock_" + id}}
	definer, earlier, err := originOf(ctx, e, id)
	if err != nil {
		return err
	}
	grants, err := e.grants(ctx)
	if err != nil {
		return err
	}
	// Try the statements while that can't lose anything.
	text := "DEFINER=" + definer.quoted() + " PROCEDURE " + lockProcedure(id)
	if err := e.run(ctx, slices.Concat(grants, []string{"CREATE " + text})...); err != nil && !hasNumber(err, errRoutineExists) {
		return err
	}
	for _, grant := range earlier {
		grants = appendNew(grants, grant)
	}
	list, _ := json.Marshal(grants) // can't fail
	record := fmt.Sprintf("REPLACE INTO upgrades VALUES (%s, %s, %s)", literal(id), literal(definer.String()), literal(string(list)))
	if err := e.run(ctx, record, "COMMIT"); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // stopping halfway would stop the lock's jobs
	if err := e.run(ctx, "/*!80000 DROP "+e.quoted()+" */ /*M! DO 0 */", "CREATE /*M! OR REPLACE */ "+text); err != nil {
		return err
	}
	for _, grant := range grants {
		if err := e.run(ctx, grant); err != nil && !hasNumber(err, errNoGrantee) {
			return err
		}
	}
	return e.run(ctx, "DELETE FROM upgrades WHERE lock_id = "+literal(id), "COMMIT")
}

// originOf returns the definer of a lock's old procedure. After an interrupted upgrade, it returns the saved
// definer and grants, because a script may have created the procedure again without them.
func originOf(ctx context.Context, e editor, id string) (definer grantee, grants []string, err error) {
	var account string
	list := []byte("[]")
	err = e.conn.QueryRowContext(ctx, "SELECT its_definer, its_grants FROM upgrades WHERE lock_id = "+literal(id)).Scan(&account, &list)
	if errors.Is(err, sql.ErrNoRows) {
		err = e.conn.QueryRowContext(ctx, "SELECT definer FROM "+oldRoutines+" AND "+e.isIn("routine")).Scan(&account)
	}
	if err != nil {
		return definer, nil, err
	}
	if err := json.Unmarshal(list, &grants); err != nil {
		return definer, nil, err
	}
	definer, err = parseAccount(account)
	return definer, grants, err
}
