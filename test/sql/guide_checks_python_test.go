//go:build linux

package sql_test

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// If this fails, a health check from the Python guide hangs a service, or gives a user another one's rows.
func TestGuideChecksPython(t *testing.T) {
	libraries := counterparts.Chosen(t, "django")
	if libraries == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	python := libraries.Program("python")
	version, err := exec.Command(python, "-m", "django", "--version").Output()
	check(t, err)
	libraries.Met(t, string(version))
	guide, err := os.ReadFile("../../docs/develop/python.md")
	check(t, err)

	fromGuide := func(library string) string {
		row := regexp.MustCompile("(?m)^\\| " + library + " \\| `(.+)` \\|$").FindStringSubmatch(string(guide))
		if row == nil {
			t.Fatalf("the guide has no check for %s", library)
		}
		return row[1]
	}
	with := func(library string) []string { return []string{"LIBRARY=" + library, "CHECK=" + fromGuide(library)} }
	service := func(server, options string, env ...string) guideService {
		return guideService{command: func() *exec.Cmd {
			cmd := exec.Command("sh", "-c", `exec "$0" -B -m `+server, python)
			cmd.Env = append(os.Environ(), "PYTHONPATH=testdata/guides:../../clients/python/src", "OPTIONS="+options)
			cmd.Env = append(cmd.Env, "RESULTS="+t.TempDir())
			cmd.Env = append(cmd.Env, env...)
			return cmd
		}}
	}
	const (
		gunicorn = "gunicorn --preload --workers=2 --timeout=0 --no-control-socket --bind=127.0.0.1:$PORT "
		celery   = "celery --quiet --app=service:celery worker --concurrency=2"
		uvicorn  = "uvicorn --no-access-log --port=$PORT async_service:app"

		module  = gunicorn + "service:app"
		factory = gunicorn + "'service:slow_factory()'" // the master checks before it forks
	)
	t.Run("requests that fork", func(t *testing.T) {
		database := startServer(t, servers.PostgreSQL)
		check(t, prepareServer(database))
		for _, library := range []string{"SQLAlchemy", "Django", "peewee"} {
			t.Run(library, func(t *testing.T) {
				threaded := service(gunicorn+"--threads=3 'service:slow_factory()'", "pool forks", with(library)...)
				checkConcurrentRequests(t, startGuideProgram(t, threaded, database.Address, "1"))
			})
			t.Run(library+" with its own hook", func(t *testing.T) {
				threaded := service(gunicorn+"--threads=3 'service:slow_factory()'", "hook pool forks", with(library)...)
				checkConcurrentRequests(t, startGuideProgram(t, threaded, database.Address, "1"))
			})
		}
	})
	example := "EXAMPLE=" + guideExample(t, "fastapi")
	if !strings.Contains(example, ", health=health") {
		t.Fatal("async_service.py can't take the check out of the guide's example")
	}
	// A child neither uses nor closes the connection of its parent's check.
	forking := func(server, options, library string) guideService {
		s := service(server, options, with(library)...)
		s.parentsPool = 1
		return s
	}
	pooledDjango := service(factory, "pool", with("Django")...)
	pooledDjango.parentsPool, pooledDjango.spareThreads = 4, 4 // the defaults of psycopg's pool
	compareWithUnchecked(t, map[string]guideService{
		"SQLAlchemy":               service(module, "", with("SQLAlchemy")...),
		"SQLAlchemy in a factory":  forking(factory, "", "SQLAlchemy"),
		"SQLAlchemy in Celery":     forking(celery, "celery", "SQLAlchemy"),
		"Django":                   service(factory, "", with("Django")...),
		"Django with a pool":       pooledDjango,
		"peewee":                   service(factory, "", with("peewee")...),
		"peewee with a pool":       forking(factory, "pool", "peewee"),
		"FastAPI":                  service(uvicorn, "", example),
		"FastAPI, scoped sessions": service(uvicorn, "scoped", example),
		"FastAPI, Django":          service(uvicorn, "django", example),
	})
}

// checkConcurrentRequests fails if a fork disturbs other requests, or leaves workers a shared connection.
func checkConcurrentRequests(t *testing.T, p *guideProgram) {
	const callers, requestsEach = 8, 50
	p.await("a response", func() bool { return p.selectNumber("1") == nil })
	var running sync.WaitGroup
	for caller := range callers {
		running.Go(func() {
			for i := range requestsEach {
				if err := p.selectNumber(strconv.Itoa(caller*requestsEach + i)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
}
