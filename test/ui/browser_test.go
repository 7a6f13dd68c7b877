//go:build linux

package ui

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// patience is how long a page may take to show something.
const patience = 30 * time.Second

// tab is one tab of the browser. Its methods wait for their elements, and fail the test.
type tab struct {
	t   testing.TB
	ctx context.Context
}

// open opens a URL, such as node.URL+"/ui/#/keys". The test fails if the page ever throws an
// exception or violates its Content-Security-Policy.
func open(t testing.TB, url string) *tab {
	t.Helper()
	p := newTab(t)
	ctx, stop := context.WithCancel(p.ctx)
	messages, done := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(done)
		for m, err := range messages {
			if err != nil {
				return
			}
			// The browser logs each refused request, but refusals are part of the API. It also says
			// that the policy for openers needs TLS.
			expected := strings.Contains(m.Text, "Failed to load resource") || strings.Contains(m.Text, "Opener-Policy")
			if (m.Type == "error" || m.Type == "exception") && !expected {
				t.Errorf("the browser reports: %v", m)
			} else if strings.Contains(m.Text, "net::") {
				t.Logf("the browser reports: %v", m) // one lost module leaves the page empty
			}
		}
	}()
	t.Cleanup(func() { stop(); <-done })
	p.do(chromedp.Navigate(url))
	return p
}

// newTab opens an empty tab in which errors are allowed.
func newTab(t testing.TB) *tab {
	t.Helper()
	ctx, closeTab := chromedp.NewContext(browser, chromedp.WithNewWindow(true))
	t.Cleanup(closeTab)
	p := &tab{t, ctx}
	p.must(chromedp.Do(ctx, chromedp.EmulateViewport(1440, 900)))
	p.call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil)
	return p
}

// eval returns the value of a JavaScript expression. It awaits a promise.
func eval[T any](p *tab, expression string) T {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	value, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	p.must(err)
	return value
}

// await waits until a JavaScript expression is truthy.
func (p *tab) await(condition string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	for {
		met, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+condition+")"))
		if met {
			return
		}
		select {
		case <-ctx.Done():
			p.t.Fatalf("never true: %s (%v). The page shows:\n%s", condition, err, p.text())
		case <-time.After(25 * time.Millisecond):
		}
	}
}

// text returns the text that the page shows.
func (p *tab) text() string {
	p.t.Helper()
	return eval[string](p, "document.body.innerText")
}

// see waits until the page shows each text.
func (p *tab) see(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.await(fmt.Sprintf("document.body.innerText.includes(%q)", text))
	}
}

// seeNo waits until the page does not show a text.
func (p *tab) seeNo(text string) {
	p.t.Helper()
	p.await(fmt.Sprintf("!document.body.innerText.includes(%q)", text))
}

// visit goes to a route, such as "#/locks".
func (p *tab) visit(route string) {
	p.t.Helper()
	eval[bool](p, fmt.Sprintf(`location.hash == %[1]q || new Promise((done) => {
		addEventListener("hashchange", () => done(true), {once: true});
		location.hash = %[1]q;
	})`, route))
}

// click clicks on the element with a CSS selector.
func (p *tab) click(selector string) {
	p.t.Helper()
	p.clickElement(fmt.Sprintf("document.querySelector(%q)", selector))
}

// press clicks on the first button or link whose text contains label, in the dialog if one is open.
func (p *tab) press(label string) {
	p.t.Helper()
	p.clickElement(fmt.Sprintf(`[...(document.querySelector("dialog[open]") ?? document).querySelectorAll("button, a, summary")]
		.find((e) => e.checkVisibility() && e.textContent.includes(%q))`, label))
}

// clickElement waits until a mouse could hit an element, and clicks it. Both happen in one step,
// because a live page may move in between.
func (p *tab) clickElement(expression string) {
	p.t.Helper()
	p.await(`((e) => {
		e.scrollIntoView({block: "center", inline: "center"});
		const box = e.getClientRects()[0];
		const hit = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2);
		if (e.disabled || !e.contains(hit)) return false;
		e.focus();
		hit.dispatchEvent(new MouseEvent("click", {bubbles: true, cancelable: true}));
		return true;
	})(` + expression + ")")
}

// fill replaces the text in a field.
func (p *tab) fill(selector, text string) {
	p.t.Helper()
	p.await(fmt.Sprintf("((e) => (e.focus(), e.select(), e == document.activeElement))(document.querySelector(%q))", selector))
	p.call("Input.insertText", map[string]any{"text": text}, nil)
}

// keys presses keys, such as "\t" and "\r".
func (p *tab) keys(keys string) {
	p.t.Helper()
	p.do(chromedp.KeyEvent(keys))
}

func (p *tab) signIn(secret string) {
	p.t.Helper()
	p.fill("#secret", secret)
	p.keys("\r")
	p.see("Sign out")
}

// checkLooks checks that all controls have names, and that the page fits a phone, a tablet and a
// wide screen. With -screenshots it saves NAME-WIDTH-THEME.png.
func (p *tab) checkLooks(name string) {
	p.t.Helper()
	p.checkNames(name)
	for _, width := range []int64{390, 820, 1440} {
		p.do(chromedp.EmulateViewport(width, 900))
		p.await(fmt.Sprintf("innerWidth == %d && document.documentElement.scrollWidth <= innerWidth", width))
		if *screenshots == "" {
			continue
		}
		for _, theme := range []string{"dark", "light"} {
			p.setSystemTheme(theme)
			picture, err := chromedp.Run(p.ctx, chromedp.FullScreenshot(100))
			p.must(err)
			p.must(os.MkdirAll(*screenshots, 0o755))
			p.must(os.WriteFile(filepath.Join(*screenshots, fmt.Sprintf("%s-%d-%s.png", name, width, theme)), picture, 0o644))
		}
	}
}

// checkNames looks at the page as a screen reader gets it.
func (p *tab) checkNames(page string) {
	p.t.Helper()
	type property struct {
		Value string `json:"value"`
	}
	var tree struct {
		Nodes []struct {
			Role property `json:"role"`
			Name property `json:"name"`
		} `json:"nodes"`
	}
	p.call("Accessibility.getFullAXTree", map[string]any{}, &tree)
	named := strings.Fields("button link textbox searchbox combobox checkbox radio slider image dialog heading")
	found := false
	for _, node := range tree.Nodes {
		if slices.Contains(named, node.Role.Value) {
			found = true
			if node.Name.Value == "" {
				p.t.Errorf("%s: a %s has no accessible name", page, node.Role.Value)
			}
		}
	}
	if !found {
		p.t.Errorf("%s: a screen reader finds nothing", page)
	}
}

func (p *tab) setSystemTheme(theme string) {
	p.t.Helper()
	features := []map[string]string{{"name": "prefers-color-scheme", "value": theme}}
	p.call("Emulation.setEmulatedMedia", map[string]any{"features": features}, nil)
}

// call sends a command of the DevTools protocol.
func (p *tab) call(method string, params, result any) {
	p.t.Helper()
	p.do(chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		return target.Call(ctx, method, params, result)
	}))
}

func (p *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	p.must(chromedp.Do(ctx, steps...))
}

func (p *tab) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}
