package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/internal/local"
)

// postgresServer is a temporary PostgreSQL. It asks for no password, so it listens only on a socket in
// a private directory.
type postgresServer struct {
	local.Process
	dir string
}

func startPostgres(ctx context.Context) (_ *postgresServer, err error) {
	programs := local.PostgresPrograms()
	if programs == "" {
		return nil, errors.New("the demo needs PostgreSQL\nInstall its server, or name a database with PGHOST, PGDATABASE and PGUSER.")
	}
	s := new(postgresServer)
	if s.dir, err = os.MkdirTemp("", "fencekv-demo-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.remove()
		}
	}()
	var asOwner []string
	var setUp [][]string
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		asOwner, setUp = local.AsUser("postgres"), [][]string{{"chown", "postgres", s.dir}}
	}
	data := filepath.Join(s.dir, "data")
	for _, line := range append(setUp, append(asOwner, filepath.Join(programs, "initdb"), "-D", data, "-U", "postgres", "-A", "trust", "--no-sync", "--no-locale")) {
		cmd := exec.Command(line[0], line[1:]...) // killing initdb would leave its children writing
		cmd.Dir = s.dir
		if output, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("prepare a temporary PostgreSQL: %w\n%s", err, output)
		}
	}
	line := append(asOwner, filepath.Join(programs, "postgres"), "-D", data, "-h", "", "-k", s.dir, "-p", "5432", "-F")
	s.Name, s.Binary, s.Args, s.Log = "PostgreSQL", line[0], line[1:], filepath.Join(s.dir, "log")
	if err := s.Start(); err != nil {
		return nil, err
	}
	return s, s.await(ctx)
}

func (s *postgresServer) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		db, err := pgguard.Connect(ctx, s.settings(), nil)
		if err == nil {
			return db.Close()
		}
		if ctx.Err() != nil || !s.Runs() {
			return fmt.Errorf("the temporary PostgreSQL does not start\n%s", s.LogEnd())
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// settings returns libpq's keywords for the server.
func (s *postgresServer) settings() string {
	return "host='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s.dir) + "' port=5432 user=postgres dbname=postgres"
}

// variables returns the same as libpq's variables.
func (s *postgresServer) variables() []string {
	return []string{"PGHOST=" + s.dir, "PGPORT=5432", "PGUSER=postgres", "PGDATABASE=postgres"}
}

func (s *postgresServer) remove() {
	if s.Signal(syscall.SIGQUIT) == nil { // SIGKILL would leave its shared memory behind
		<-s.Ended()
	}
	os.RemoveAll(s.dir)
}
