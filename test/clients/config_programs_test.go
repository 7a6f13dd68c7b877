//go:build linux

package clients

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
)

// With this argument, the test binary is the Go program of TestConfig. That saves a build.
const asGoConsumer = "follow-config"

func init() {
	configPrograms["Java"] = func(t *testing.T, env []string) *exec.Cmd { return java(t, env, "io.fencekv.ConfigProgram") }
	configPrograms["Go"] = func(t *testing.T, env []string) *exec.Cmd {
		cmd := process(t, os.Args[0], asGoConsumer)
		cmd.Env = append(withoutSettings(), env...)
		return cmd
	}
	if len(os.Args) == 2 && os.Args[1] == asGoConsumer {
		runGoConsumer()
		os.Exit(0)
	}
}

type goSettings struct {
	Mode string
	DB   struct{ ID int64 }
	used bool // by the listener
}

func (s *goSettings) String() string { return fmt.Sprint(s.Mode, " ", s.DB.ID) }

func runGoConsumer() {
	crash := make(chan struct{})
	config, err := startGoConsumer(crash)
	if err != nil {
		fmt.Println("failed", cmp.Or(client.CodeOf(err), "otherwise"))
		log.Fatal(err)
	}
	defer config.Close()
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	runChild()
	fmt.Println("started", config.Current())
	select {
	case <-stop:
		config.Close()
		fmt.Println("stopped", config.Current())
	case <-crash:
		panic("crash")
	}
}

func startGoConsumer(crash chan<- struct{}) (*client.LiveConfig[goSettings], error) {
	timeout, err := time.ParseDuration(os.Getenv("TIMEOUT_MS") + "ms")
	if err != nil {
		return nil, err
	}
	retry, err := time.ParseDuration(os.Getenv("RETRY_MS") + "ms")
	if err != nil {
		return nil, err
	}
	c, err := client.New(client.Config{
		Endpoints: listIn("FENCEKV_ADDR"), AuthToken: os.Getenv("FENCEKV_AUTH_TOKEN"), Timeout: timeout,
		PlainHTTP: true, // a gate carries no links
	})
	if err != nil {
		return nil, err
	}
	verdicts := bufio.NewScanner(os.Stdin)
	var failures int // that the listener still has to give
	return client.FollowConfig(context.Background(), c, client.ConfigOptions[goSettings]{
		Layers: listIn("LAYERS"), Optional: listIn("OPTIONAL"), Name: os.Getenv("NAME"), Cache: os.Getenv("CACHE"),
		RetryCheckFor: retry,
		Check: func(s *goSettings) error {
			fmt.Println("check", s)
			verdicts.Scan()
			if _, err := fmt.Sscanf(verdicts.Text(), "fail %d", &failures); err == nil {
				return nil
			}
			if verdict := verdicts.Text(); verdict != "accept" && verdict != "crash" {
				return errors.New(verdict)
			}
			return nil
		},
		OnChange: func(s *goSettings) error {
			if s.used {
				fmt.Println("reuse", s)
			} else {
				fmt.Println("change", s)
			}
			s.used = true
			if verdicts.Text() == "crash" {
				close(crash)
			}
			if failures == 0 {
				return nil
			}
			failures--
			if failures == 0 { // so that "fail 2" has an error and a panic
				panic("halfway")
			}
			return errors.New("halfway")
		},
	})
}

func runChild() {
	if os.Getenv("FORK") == "" {
		return
	}
	if err := exec.Command("true").Run(); err != nil {
		log.Fatal(err)
	}
}

func listIn(variable string) []string {
	return strings.FieldsFunc(os.Getenv(variable), func(r rune) bool { return r == ',' })
}
