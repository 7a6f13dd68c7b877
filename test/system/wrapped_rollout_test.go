//go:build linux

package system

import (
	"strings"
	"syscall"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// Commands that follow the key $NAME/value.
const (
	renderValue = "fencekv render --prefix $NAME/ --wait 10ms:100ms "
	execValue   = "fencekv exec --prefix $NAME/ "
)

// setValue writes the key, and a template for it.
func (s *shellStory) setValue(value string) {
	s.Helper()
	s.write("template", `{{key "value"}}`)
	s.exits(0, "fencekv put $NAME/value "+value)
}

// rolloutStories has the stories of exec and render.
var rolloutStories = map[string]func(*shellStory){
	"exec inherits": func(s *shellStory) {
		s.setValue("one")
		s.inherits(execValue + "--")
		s.inherits(execValue + "--watch --")
	},
	"exec waits for workers": func(s *shellStory) {
		s.setValue("one")
		wrapper := s.start("exec " + execValue + "--watch --kill-after 100ms -- " + family)
		workers := s.familyStarted()
		s.kill(wrapper.Process.Pid, syscall.SIGTERM)
		s.wait(wrapper)
		for _, worker := range workers {
			s.runs(worker, false)
		}
	},
	// gunicorn starts a worker at SIGTTIN, and ends one at SIGTTOU. Both signals would stop other children.
	"exec passes on the signals that scale a server": func(s *shellStory) {
		s.setValue("one")
		s.write("server", `for s in TTIN TTOU; do trap "echo $s >>got" $s; done
			sh -c 'trap "echo TTIN >>child-got" TTIN; trap "echo USR1 >>child-got" USR1; echo $$ >child; while :; do sleep 0.03 & wait; done' &
			trap : USR1; echo $$ >job; while :; do sleep 0.03 & wait $!; done`)
		wrapper := s.start("exec " + execValue + "--watch -- sh server").Process.Pid
		s.pid("job")
		s.pid("child")
		s.kill(wrapper, syscall.SIGTTIN)
		s.until("got", "TTIN\n")
		s.kill(wrapper, syscall.SIGTTOU)
		s.until("got", "TTIN\nTTOU\n")
		s.kill(wrapper, syscall.SIGUSR1)
		s.until("child-got", "USR1\n")
		s.has("child-got", "USR1\n")
	},
	"exec is killed during a check": func(s *shellStory) {
		s.setValue("one")
		wrapper := s.start("exec " + execValue + "--watch --check 'stubborn check; :' -- " + family)
		workers := s.familyStarted()
		s.pid("check")
		s.kill(wrapper.Process.Pid, syscall.SIGKILL)
		s.wait(wrapper)
		s.gone(append(workers, "check")...)
	},
	"a reload starts a service": func(s *shellStory) {
		s.setValue("one")
		s.start(renderValue + "template:out --watch --exec 'worker service-$(cat out) &'")
		s.pid("service-one")
		s.setValue("two")
		s.pid("service-two")
		s.runs("service-one", true)
	},
	"time limits": func(s *shellStory) {
		s.setValue("one")
		s.exits(1, renderValue+"template:out --check 'sleep 1000' --check-timeout 50ms")
		s.until("log", "out was not changed: --check: it was stopped after --check-timeout 50ms")
		s.exits(1, renderValue+"template:out --exec 'sleep 1000' --exec-timeout 50ms")
		s.until("log", "--exec: it was stopped after --exec-timeout 50ms")
		s.until(".out.reload", "has not succeeded")
	},
	"SIGTERM during a reload": func(s *shellStory) {
		s.setValue("one")
		render := s.start("exec " + renderValue + "template:out --watch --exec 'stubborn job; :'")
		s.pid("job")
		s.kill(render.Process.Pid, syscall.SIGTERM)
		s.wait(render)
		s.runs("job", false)
	},
	"a reload loses its turn": func(s *shellStory) {
		s.setValue("one")
		s.write("reload", `test $(cat out) = one || test -e finish || stubborn job; cp out loaded`)
		s.start(renderValue + "template:out --watch --exec 'sh reload'")
		s.until("loaded", "one")
		s.setValue("two")
		job := s.pid("job") // the next turn starts another one
		s.exits(0, "until fencekv locks revoke --yes rollouts/$NAME/render/1; do sleep 0.03; done")
		harness.Await(s, "the end of the reload", func() bool { return !isRunning(job) })
		s.write("finish", "")
		s.until("loaded", "two")
	},
	"SIGHUP": func(s *shellStory) {
		s.setValue("one")
		render := s.start("exec " + renderValue + "template:out <(cat template):piped --watch")
		s.until("piped", "one")
		s.write("template", `new {{key "value"}}`)
		s.kill(render.Process.Pid, syscall.SIGHUP)
		s.until("out", "new one")
		s.write("template", `{{broken`)
		s.kill(render.Process.Pid, syscall.SIGHUP)
		s.until("log", "the old templates stay in use")
		s.exits(0, "fencekv put $NAME/value two")
		s.until("out", "new two")
		s.until("piped", "two")
	},
	"render as process 1": func(s *shellStory) {
		s.setValue("one")
		s.write("reaped", "await go; "+orphanIsReaped+"; echo reaped >result")
		s.start(s.processOne() + renderValue + "template:out --watch --exec 'sh reaped &'")
		s.exits(0, "await out; while [ -e .out.reload ]; do sleep 0.03; done; touch go")
		s.until("result", "reaped")
	},
	"mounted files": func(s *shellStory) {
		s.setValue("new")
		s.write("mounts", `mkdir locked; echo old | tee plain host1 host2 host3 mounted cache locked/out >/dev/null
			mount --bind host1 mounted; mount --bind host3 cache; mount -o bind,ro locked locked; mount --bind host2 locked/out`)
		s.exits(0, "TMPDIR=$PWD "+s.processOne()+"sh -ec '. ./mounts; "+renderValue+
			`template:plain template:mounted template:locked/out --cache cache --check "grep new \$1" --exec "echo ran >reloaded"'`)
		for _, file := range []string{"plain", "host1", "host2"} {
			s.has(file, "new")
		}
		s.until("host3", "value")
		s.has("reloaded", "ran\n")
	},
	"a mounted file fails": func(s *shellStory) {
		s.setValue("new")
		s.write("large", strings.Repeat("x", 100_000))
		s.write("mounts", `mkdir small; mount -t tmpfs -o size=64k small small; echo old | tee plain host readonly full small/file >/dev/null
			mount -o bind,ro host readonly; mount --bind small/file full`)
		render := renderValue + "--exec true template:plain template:fresh "
		s.exits(0, s.processOne()+"sh -ec '. ./mounts; "+render+"template:readonly && exit 1; "+render+"large:full && exit 1; cp full after'")
		s.has("plain", "old\n")
		s.has("after", "old\n")
		s.until("log", "No file was changed")
		s.exits(0, `test "$(ls -A | grep -E '^\.|fresh')" = ""`)
	},
}
