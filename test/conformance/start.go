package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// endpoints say where the stores are. A worker process gets them as JSON.
type endpoints struct {
	Fencekv    string // base URL
	Etcd       string // this and the next three are host:port
	PostgreSQL string
	MariaDB    string
	Redis      string
	SQLite     string // path of the database
	Docs       string // folder of the documentation, which has the script for Redis
}

// backend is a store that runs, with a fencekv node beside it for the ways that need its tokens.
type backend struct {
	endpoints
	version string
	stop    func()
	restart func() error // kills the store and starts it again; nil if it has no process
	files   *backup      // a copy of the data directory; nil if the store has no process
	command *backup      // made and restored by the store's own commands; nil if we don't try them
}

// backup is one way to save the contents of a store and to bring them back.
type backup struct{ save, restore func() error }

// copyOfFiles copies a data directory while its store is stopped.
func copyOfFiles(data string, stop func(), start func() error) *backup {
	saved := data + ".saved"
	return &backup{
		save:    func() error { stop(); return errors.Join(replace(saved, data), start()) },
		restore: func() error { stop(); return errors.Join(replace(data, saved), start()) },
	}
}

// binaries are the programs that are not installed but built.
type binaries struct{ fencekv, etcd string }

// launchers start each store with empty data in a directory.
func launchers(b binaries) map[string]func(dir string) (*backend, error) {
	server := func(start func(dir string) (*servers.Server, error), set func(*endpoints, string)) func(string) (*backend, error) {
		return func(dir string) (*backend, error) {
			s, err := start(dir)
			if err != nil {
				return nil, err
			}
			found := &backend{version: s.Version, stop: s.Stop, restart: func() error { s.Kill(); return s.Start() }}
			set(&found.endpoints, s.Address)
			found.files = copyOfFiles(s.Data, s.Stop, s.Start)
			return found, nil
		}
	}
	return map[string]func(string) (*backend, error){
		"fencekv":    func(dir string) (*backend, error) { return launchFencekv(dir, b.fencekv) },
		"etcd":       server(func(dir string) (*servers.Server, error) { return servers.Etcd(dir, b.etcd) }, func(e *endpoints, at string) { e.Etcd = at }),
		"PostgreSQL": server(servers.PostgreSQL, func(e *endpoints, at string) { e.PostgreSQL = at }),
		"MariaDB":    server(servers.MariaDB, func(e *endpoints, at string) { e.MariaDB = at }),
		"Redis":      server(servers.Redis, func(e *endpoints, at string) { e.Redis = at }),
		"SQLite": func(dir string) (*backend, error) {
			return &backend{endpoints: endpoints{SQLite: filepath.Join(dir, "db")}, stop: func() {}}, nil
		},
	}
}

// replace copies a file or a directory, with its owners, over what is there.
func replace(to, from string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if output, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w\n%s", from, err, output)
	}
	return nil
}

// launchFencekv starts one node. It uses the commands that an operator would use.
func launchFencekv(dir, binary string) (*backend, error) {
	cluster, err := local.New(local.Options{Dir: dir, Nodes: 1, Binary: binary})
	if err != nil {
		return nil, err
	}
	start := func() error { return cluster.Start(context.Background()) }
	if err := start(); err != nil {
		return nil, err
	}
	at, saved := cluster.Endpoints()[0], filepath.Join(dir, "saved")
	run := func(args ...string) error {
		output, err := exec.Command(binary, append(args, "--addr", at)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("fencekv %s: %w\n%s", args[0], err, output)
		}
		return nil
	}
	return &backend{
		endpoints: endpoints{Fencekv: at}, stop: cluster.Kill,
		restart: func() error { cluster.Kill(); return start() },
		files:   copyOfFiles(cluster.Nodes[0].Data(), cluster.Kill, start),
		command: &backup{
			save:    func() error { return errors.Join(os.RemoveAll(saved), run("backup", saved)) },
			restore: func() error { return run("restore", "--yes", saved) },
		},
	}, nil
}
