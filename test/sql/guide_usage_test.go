//go:build linux

package sql_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// guideUsage is what all processes of a guideProgram hold.
type guideUsage struct {
	processes, threads, descriptors int
	connections, transactions       int // as the database sees them
	inherited                       int // connections to the database that several processes have
}

// leastUsage watches for longer than the pause between two checks, and so leaves out what a check
// holds only while it runs.
func (p *guideProgram) leastUsage() guideUsage {
	admin := place{"postgres", p.database.address, "postgres"}.session(p.t, "")
	defer admin.Close(p.t.Context())
	least := p.usage(admin)
	for range 6 {
		time.Sleep(time.Second)
		now := p.usage(admin)
		least = guideUsage{
			processes:    min(least.processes, now.processes),
			threads:      min(least.threads, now.threads),
			descriptors:  min(least.descriptors, now.descriptors),
			connections:  min(least.connections, now.connections),
			transactions: min(least.transactions, now.transactions),
			inherited:    min(least.inherited, now.inherited),
		}
	}
	return least
}

func (p *guideProgram) usage(admin session) (u guideUsage) {
	const query = `SELECT count(*), count(xact_start) FROM pg_stat_activity WHERE datname = $1 AND backend_type = 'client backend'`
	check(p.t, admin.QueryRow(p.t.Context(), query, p.database.name).Scan(&u.connections, &u.transactions))
	holders := map[string]int{} // by open file
	for _, process := range p.processes() {
		threads, _ := os.ReadDir(process + "/task") // empty if it has just ended
		descriptors, _ := os.ReadDir(process + "/fd")
		u.processes++
		u.threads += len(threads)
		u.descriptors += len(descriptors)
		for _, descriptor := range descriptors {
			file, _ := os.Readlink(process + "/fd/" + descriptor.Name())
			holders[file]++
		}
	}
	for _, socket := range p.databaseSockets() {
		if holders[socket] > 1 {
			u.inherited++
		}
	}
	return u
}

// processes returns their folders in /proc.
func (p *guideProgram) processes() (folders []string) {
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	check(p.t, err)
	for _, file := range files {
		stat, err := os.ReadFile(file)
		if err != nil {
			continue // it has ended
		}
		afterName := string(stat[strings.LastIndexByte(string(stat), ')')+1:])
		if group := strings.Fields(afterName)[2]; group == strconv.Itoa(p.group) {
			folders = append(folders, filepath.Dir(file))
		}
	}
	return folders
}

// databaseSockets returns the clients' ends of all connections to the server, as /proc/PID/fd names them.
func (p *guideProgram) databaseSockets() (sockets []string) {
	const remoteColumn, inodeColumn = 2, 9
	port := fmt.Sprintf(":%04X", netip.MustParseAddrPort(p.database.address).Port())
	table, err := os.ReadFile("/proc/net/tcp")
	check(p.t, err)
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); strings.HasSuffix(fields[remoteColumn], port) {
			sockets = append(sockets, "socket:["+fields[inodeColumn]+"]")
		}
	}
	return sockets
}
