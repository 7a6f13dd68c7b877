//go:build linux && campaign

package containers

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fencekv/fencekv/test/kit/page"
)

// followRecipe follows docs/how-to/kubernetes-service.md, and the pages that it builds on.
func (s guestSite) followRecipe() {
	s.run("export FENCEKV_ADDR=" + strings.Join(nodeAddresses, ","))
	s.run(`kubectl create namespace shop; kubectl -n shop create serviceaccount bill
		kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted`)
	s.open("setup/login")
	s.run(s.example("A Kubernetes service account", "sh"))
	s.open("how-to/your-service")
	s.saveFiles("Three files")
	s.run(s.example("Set it up once", "sh"))

	s.open("how-to/kubernetes-service")
	s.saveFiles("Deploy")
	s.follow("Deploy")
	s.awaitPool("4")

	s.open("how-to/your-service")
	changed := s.step("good", func(s guestSite) {
		s.sendRequests()
		s.saveFiles("Roll out")
		s.follow("Roll out")
		s.awaitPool("8")
	})
	if !changed {
		return // the other steps expect the new value
	}
	s.step("crash", func(s guestSite) {
		s.sendRequests()
		s.rollOutBadPool("-1")
	})
	// A sick instance restarts without a drain, so requests may fail.
	s.step("sick", func(s guestSite) { s.rollOutBadPool("0") })
	s.step("restart", func(s guestSite) {
		s.sendRequests()
		s.run("kubectl -n shop rollout restart deployment/web; kubectl -n shop rollout status deployment/web")
		awaitGuest(s.t, "the old pods to end", func() bool {
			return s.run("kubectl -n shop get pods -o jsonpath={..deletionTimestamp}") == ""
		})
		s.awaitPool("8")
	})
}

// saveFiles saves the files that a section of the page shows.
func (s guestSite) saveFiles(heading string) {
	for _, block := range page.Blocks(page.Section(s.page, heading)) {
		if block.SaveAs != "" {
			check(s.t, os.WriteFile(filepath.Join(s.dir, block.SaveAs), []byte(block.Text), 0o600))
		}
	}
}

func (s guestSite) rollOutBadPool(pool string) {
	s.run("echo 'db: {host: db1, pool: " + pool + "}' >web.yaml")
	s.refuse(s.example("Roll out", "sh"), "rolled back")
	s.awaitPool("8")
	logs := s.run("kubectl -n shop logs -l app=web --prefix --tail -1")
	if starts := strings.Count(logs, fmt.Sprintf("web starts with pool %q", pool)); starts != 1 {
		s.t.Errorf("want one start with the bad value, got %d:\n%s", starts, logs)
	}
}

// awaitPool waits until all pods are healthy, and respond through the Service with this setting.
func (s guestSite) awaitPool(want string) {
	s.t.Helper()
	awaitGuest(s.t, "three healthy consumers", func() bool {
		return strings.Contains(s.run("fencekv rollout status app/web/ || true"), "3 of 3 consumers healthy")
	})
	pods := map[string]bool{}
	awaitGuest(s.t, "three pods to respond with pool "+want, func() bool {
		response, err := askWeb()
		if pod, pool, _ := strings.Cut(response, " "); err == nil && pool == want {
			pods[pod] = true
		}
		return len(pods) == 3
	})
	s.checkNoRestarts("shop")
}

func (s guestSite) sendRequests() {
	repeat(s.t, "requests", 200*time.Millisecond, func() error {
		_, err := askWeb()
		return err
	})
}

// webClient opens a connection for each request, and so never retries.
var webClient = http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func askWeb() (string, error) {
	response, err := webClient.Get("http://web.shop.svc:8080/")
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}
