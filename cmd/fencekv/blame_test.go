package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// obey starts a follower that does what its values say, such as "refuse-w" if its name begins with w. Nobody
// restarts it. The model of a fleet has no such programs, and no change of several keys.
func (c *company) obey(name string, layers ...string) *machine {
	m := c.newMachine()
	store := c.store.Connect(client.Config{Dial: m.dial})
	stop := make(chan struct{}, 10)
	check := func(values *settings) error {
		says := func(verb string) bool {
			for word := range strings.FieldsSeq(values.String()) {
				if who, found := strings.CutPrefix(word, verb+"-"); found && strings.HasPrefix(name, who) {
					return true
				}
			}
			return false
		}
		c.mu.Lock()
		c.values[name] = values.String()
		c.mu.Unlock()
		if says("stop") {
			time.AfterFunc(time.Millisecond, func() { stop <- struct{}{} })
		}
		switch {
		case says("die"):
			m.kill()
		case says("hang"):
			<-c.t.Context().Done()
		case says("refuse"):
			return errors.New("it refuses")
		}
		return nil
	}
	options := client.ConfigOptions[settings]{Layers: layers, Name: name, Check: check, OnError: func(error) {}}
	if config, err := client.FollowConfig(c.t.Context(), store, options); err == nil {
		c.running.Go(func() {
			select {
			case <-stop:
			case <-c.t.Context().Done():
			}
			config.Close()
		})
	}
	time.Sleep(time.Second)
	return m
}

// set changes keys without a rollout, and waits for the followers.
func (c *company) set(prefix, file string) {
	c.t.Helper()
	c.fencekv("apply - "+prefix+" --rollout=false", file, 0, "")
	time.Sleep(time.Second)
}

// force gives a value to all followers at once, past their canary.
func (c *company) force(key, value string) {
	c.t.Helper()
	j := c.launch("put --now "+key+" -", value)
	time.Sleep(time.Second)
	j.kill()
}

const (
	rollOutWeb = "apply - cfg/web/ --rollout --rollout-timeout 30s --bake 5s --stages= --repeat-trial=false --unattended=false"
	rollOutAll = "apply - cfg/all/ --rollout --rollout-timeout 30s --bake 5s --stages= --repeat-trial=false --unattended=false"
	isUndone   = "the old values are back"
)

// If this fails, an earlier failure lets a bad change spread or stay, or a good change is blamed for something else.
func TestBlame(t *testing.T) {
	t.Parallel()
	for name, tell := range blameStories {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCompany(t, 1)
				c.set("cfg/", "{all: {a: old}, web: {b: old}, jobs: {b: old}}")
				for i := range 3 {
					c.obey(fmt.Sprint("w", i+1), "cfg/all/", "cfg/web/")
				}
				tell(c)
			})
		})
	}
}

var blameStories = map[string]func(*company){
	"correction that works only for its canary": func(c *company) {
		c.force("cfg/web/b", "refuse-w")
		c.launch(rollOutWeb+" --stages 1,2", "b: refuse-w2 refuse-w3").ends(wire.ExitRollout, isUndone)
	},
	"override that works only for its canary": func(c *company) {
		c.force("cfg/all/a", "refuse-w")
		c.launch(rollOutWeb+" --stages 1,2", "a: refuse-w2 refuse-w3").ends(wire.ExitRollout, isUndone)
	},
	"good change amid crashes that outlast their undo": func(c *company) {
		c.set("cfg/jobs/", "b: old too")
		store := c.store.Client()
		live := func(end func(*client.Reporter, *client.Tree)) {
			keys, err := store.Tree(c.t.Context(), "cfg/jobs/")
			if err != nil {
				c.t.Fatal(err)
			}
			r := store.NewReporter(client.ReporterOptions{Prefixes: []string{"cfg/jobs/"}, Name: "j1"})
			end(r, keys)
			time.Sleep(time.Second)
			r.Close()
		}
		live((*client.Reporter).Healthy)
		for _, file := range []string{"b: suspected", "c: good", "b: old too"} {
			c.set("cfg/jobs/", file)
			live(func(r *client.Reporter, keys *client.Tree) { r.Refused(keys, errors.New("the disk is full")) })
		}
		c.fencekv("rollout status cfg/jobs/", "", wire.ExitRollout, "No undo is advised")
	},
	"good change after a failed correction": func(c *company) {
		c.force("cfg/web/b", "refuse-w")
		c.force("cfg/web/b", "refuse-w again")
		c.launch(rollOutAll, "a: new").ends(wire.ExitRollout, "Nothing was undone")
	},
	"wrong correction of a new override": func(c *company) {
		c.force("cfg/web/a", "refuse-w")
		c.launch(rollOutWeb+" --stages 1", "a: refuse-w again").ends(wire.ExitRollout, isUndone)
	},
	"death after a refusal": func(c *company) {
		c.obey("j1", "cfg/all/", "cfg/jobs/")
		c.set("cfg/all/", "{a: refuse-w, c: new}")
		c.launch(rollOutAll+" --stages each", "a: die-w").ends(wire.ExitRollout, isUndone)
		c.have("die-w", "w1")
	},
	"service that can't test a change": func(c *company) {
		c.obey("j1", "cfg/all/", "cfg/jobs/")
		c.force("cfg/web/b", "refuse-w")
		c.launch(rollOutAll+" --stages each", "a: new").ends(wire.ExitRollout, "Nothing was undone")
		c.have("new", "j1", "w1")
	},
	"canary that hangs beside a refuser": func(c *company) {
		c.force("cfg/web/b", "refuse-w3")
		c.launch(rollOutAll+" --stages 1", "a: hang-w").ends(wire.ExitRollout, isUndone)
	},
	"all stop but a refuser": func(c *company) {
		c.force("cfg/web/b", "refuse-w3")
		c.launch(rollOutAll, "a: stop-w1 stop-w2").ends(wire.ExitRollout, isUndone)
	},
	"stop after a refusal": func(c *company) {
		c.launch(rollOutWeb, "b: refuse-w1 stop-w1").ends(wire.ExitRollout, isUndone)
	},
	"hanging consumer of other keys": func(c *company) {
		c.obey("j1", "cfg/jobs/")
		c.set("cfg/jobs/", "b: hang-j")
		c.launch("apply - cfg/ --stages= --bake 0s --rollout-timeout 30s", "web: {b: new}").ends(0, "rolled out")
	},
	"mistyped command": func(c *company) {
		c.set("cfg/web/", "b: refuse-typo")
		c.obey("typo", "cfg/web/")
		c.fencekv("rollout status cfg/web/", "", 0, "3 of 3 consumers healthy")
	},
	"two deployments without a word": func(c *company) {
		m := c.obey("j1", "cfg/jobs/")
		c.set("cfg/jobs/", "b: new")
		for range 2 {
			time.Sleep(time.Minute)
			m.kill()
			m = c.obey("j1", "cfg/jobs/")
		}
		time.Sleep(expiry)
		c.fencekv("rollout status cfg/jobs/", "", 0, "1 of 1 consumer healthy")
	},
	"namesakes after one death": func(c *company) {
		c.obey("j", "cfg/jobs/").kill()
		time.Sleep(expiry)
		for range 3 {
			c.obey("j", "cfg/jobs/")
		}
		c.fencekv("rollout status cfg/jobs/", "", 0, "3 of 3 consumers healthy")
	},
}
