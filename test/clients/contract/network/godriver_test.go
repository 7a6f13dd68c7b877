//go:build linux

package network

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
)

var isDriver = flag.Bool("driver", false, "be the driver of the Go client, and run no tests")

func TestMain(m *testing.M) {
	flag.Parse()
	if *isDriver {
		driveGo()
		return
	}
	m.Run()
}

func goCommand(t *testing.T) []string {
	self, err := os.Executable()
	must(t, err)
	return []string{self, "-driver"}
}

func driveGo() {
	programs := map[string]*goProgram{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if programs[words[1]] == nil {
			programs[words[1]] = new(goProgram)
		}
		program := programs[words[1]]
		go func() {
			if err := program.call(words[2], words[3:]); err != nil {
				fmt.Printf("%s %q\n", words[0], err)
				return
			}
			fmt.Println(words[0])
		}()
	}
}

// goProgram is one client with all that it has begun. The test waits for a call before it uses the result.
type goProgram struct {
	ctx          context.Context
	cancel       context.CancelFunc
	client       *client.Client
	lease        *client.Lease
	registration *client.Registration
	config       *client.LiveConfig[map[string]any]
}

func (p *goProgram) call(name string, args []string) (err error) {
	switch name {
	case "ping":
	case "open":
		p.ctx, p.cancel = context.WithCancel(context.Background())
		p.client, err = client.New(client.Config{Endpoints: strings.Split(args[0], ","), TLS: client.TLSFiles{CA: args[1]}})
	case "get":
		_, err = p.client.Get(p.ctx, args[0])
	case "put":
		_, err = p.client.Put(p.ctx, args[0], nil)
	case "lock":
		p.lease, err = p.client.Lock(p.ctx, args[0], client.LockOptions{})
	case "held":
		err = context.Cause(p.lease.Context())
	case "register":
		p.registration, err = p.client.Register(args[0], nil, client.RegisterOptions{})
	case "follow":
		p.config, err = client.FollowConfig(p.ctx, p.client, client.ConfigOptions[map[string]any]{Layers: args})
	case "changed":
		if (*p.config.Current())["changed"] == nil {
			err = errors.New("the configuration is the old one")
		}
	case "watch":
		after, _ := strconv.ParseUint(args[1], 10, 64) // the test has printed it
		for _, err = range p.client.Watch(p.ctx, args[0], after) {
			break
		}
	case "close":
		p.cancel()
		if p.registration != nil {
			err = p.registration.Close()
		}
		p.client.Close()
	default:
		err = errors.New("there is no such call")
	}
	return err
}
