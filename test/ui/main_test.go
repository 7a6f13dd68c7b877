//go:build linux

// Package ui tests the console in Chromium, against real fencekv processes.
package ui

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var screenshots = flag.String("screenshots", "", "save pictures of the pages in this directory")

// browser is the one Chromium of all tests.
var browser context.Context

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	if err := isolateNetwork(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	// The repository's module builds the binary, so that it has the dependencies of a release.
	if err := os.Chdir("../.."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	// To the browser, names in .test are other machines.
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP *.test 127.0.0.1"))
	// Otherwise each window renders an address bar that nobody sees.
	options = append(options, chromedp.Flag("disable-features", "Translate,InitialWebUI,WebUIReloadButton,WebUIOmniboxPopup,WebUIOmniboxAimPopup"))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	defer stop()
	browser, stop = chromedp.NewContext(allocator)
	defer stop()
	if err := chromedp.Do(browser); err != nil {
		fmt.Fprintf(os.Stderr, "start the browser: %v. These tests need Chromium or Chrome\n", err)
		return 1
	}
	return harness.Run(m)
}

func awaitLevel2(t testing.TB, n *harness.Node) {
	t.Helper()
	harness.Await(t, "cluster level 2", func() bool { return n.Status(t).Level >= 2 })
}

// addPrincipal creates a principal with rights on a prefix, and returns its secret.
func addPrincipal(t testing.TB, n *harness.Node, name, prefix string, rights ...string) string {
	t.Helper()
	secret := wire.NewSecret()
	changeAccess(t, n, wire.AccessChange{
		Principals:  []wire.Principal{{Name: name, Grants: []wire.Grant{{Prefix: prefix, Rights: rights}}}},
		Credentials: []wire.Credential{credentialOf(name, secret)},
	})
	return secret.Text
}

func credentialOf(principal string, secret wire.Secret) wire.Credential {
	return wire.Credential{ID: secret.ID, Principal: principal, Sum: secret.Sum[:]}
}

func changeAccess(t testing.TB, n *harness.Node, change wire.AccessChange) {
	t.Helper()
	harness.Decode[map[string]any](t, n.Send(t, "POST", "/v1/access", nil, change))
}
