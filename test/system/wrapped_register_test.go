//go:build linux

package system

import (
	"net/http"
	"net/http/httptest"
	"syscall"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// tellsIfListed is a server that notes at each signal whether its key exists, and exits at SIGINT and SIGTERM.
const tellsIfListed = `note() { fencekv get $NAME >/dev/null 2>&1; echo "$1 $?" >>said; }
trap 'note hup' HUP; trap 'note int; exit 7' INT; trap 'note term; exit 8' TERM
cat; echo $$ >job; while :; do sleep 0.03; done`

var registerStories = map[string]func(*shellStory){
	"SIGTERM comes after the key has gone": func(s *shellStory) {
		s.write("server", tellsIfListed)
		register := s.start(`exec fencekv register $NAME --value v --ttl 1h --drain 1ms -- sh server`)
		s.pid("job")
		s.listed(true)
		s.kill(register.Process.Pid, syscall.SIGHUP)
		s.until("said", "hup 0")
		s.kill(-register.Process.Pid, syscall.SIGTERM)
		if code := s.wait(register); code != 8 {
			s.Errorf("exit code %d, want 8", code)
		}
		s.until("said", "term 3")
	},
	"Ctrl-C drains, and another one doesn't wait": func(s *shellStory) {
		s.write("server", tellsIfListed)
		s.press("fencekv register $NAME --value v --ttl 1h --drain 1h -- sh server; echo left $?\n")
		s.pid("job")
		s.sees("is listed")
		s.press(ctrlC)
		s.listed(false)
		s.has("said", "")
		s.press(ctrlC)
		s.sees("left 7")
		s.until("said", "int 3")
	},
	"the server exits and leaves a worker": func(s *shellStory) {
		register := s.start(`exec fencekv register $NAME --value v --ttl 1h --drain 1h -- sh -c 'worker job & await crash; exit 9'`)
		s.pid("job")
		s.listed(true)
		s.write("crash", "now")
		if code := s.wait(register); code != 9 {
			s.Errorf("exit code %d, want 9", code)
		}
		s.runs("job", false)
		s.exits(3, "fencekv get $NAME")
	},
	"the check decides": func(s *shellStory) {
		register := s.start(`exec fencekv register $NAME --value v --ttl 1h --check 'cat healthy' --check-interval 50ms`)
		s.until("log", "is not listed while --check fails: exit status 1: cat: healthy")
		s.exits(3, "fencekv get $NAME")
		for _, healthy := range []bool{true, false, true} {
			s.exits(0, "rm healthy || touch healthy")
			s.listed(healthy)
		}
		s.kill(register.Process.Pid, syscall.SIGTERM)
		if code := s.wait(register); code != 0 {
			s.Errorf("exit code %d, want 0", code)
		}
		s.exits(3, "fencekv get $NAME")
	},
	"the check hangs": func(s *shellStory) {
		s.start(`exec fencekv register $NAME --value v --check 'sleep 1000' --check-timeout 50ms -- worker job`)
		s.until("log", "it did not exit within 50ms")
		s.pid("job")
		s.exits(3, "fencekv get $NAME")
	},
	"no store, no token": func(s *shellStory) {
		nothing := httptest.NewServer(http.NotFoundHandler())
		s.Cleanup(nothing.Close)
		register := s.start("exec fencekv register $NAME --value v --ttl 1s --addr " + nothing.URL + ` -- sh -c 'worker job; exit 5$FENCEKV_FENCE_TOKEN'`)
		s.until("log", "keeps trying")
		s.pid("job")
		s.write("finish", "")
		if code := s.wait(register); code != 5 {
			s.Errorf("exit code %d, want 5", code)
		}
	},
}

// listed waits until the key $NAME exists, or until it doesn't.
func (s *shellStory) listed(want bool) {
	s.Helper()
	harness.Await(s, "the key to come or go", func() bool { return (s.wait(s.start("fencekv get $NAME")) == 0) == want })
}
