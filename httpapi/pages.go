package httpapi

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/httpapi/console"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/openapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// routeConsole is where browsers find the console.
const routeConsole = "/ui/"

// pageHandlers has the handlers for documents, which are the same at every node.
type pageHandlers struct{}

// getConsoleFile answers with a file of the console.
func (pageHandlers) getConsoleFile(w http.ResponseWriter, c *call.Call) error {
	contents, contentType, err := console.File(c.Arg)
	if err != nil {
		return problem.New(wire.CodeRouteNotFound)
	}
	if acceptsGzip(c.Request) {
		contents = console.Gzip(c.Arg, contents)
		w.Header().Set("Content-Encoding", "gzip")
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Security-Policy", console.Policy)
	// A site that opens the console must not keep a handle on its window.
	w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
	w.Header().Set("Content-Length", strconv.Itoa(len(contents)))
	call.SendBody(w, contents)
	return nil
}

// acceptsGzip knows only the form without weights, which browsers send. All others get plain files.
func acceptsGzip(r *http.Request) bool {
	for encoding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if strings.TrimSpace(encoding) == "gzip" {
			return true
		}
	}
	return false
}

// redirectToConsole adds the slash that people leave out.
func (pageHandlers) redirectToConsole(w http.ResponseWriter, c *call.Call) error {
	http.Redirect(w, c.Request, routeConsole, http.StatusFound)
	return nil
}

// getDescription answers with the OpenAPI description. It is the same for all clusters, so it needs no right.
func (pageHandlers) getDescription(w http.ResponseWriter, _ *call.Call) error {
	w.Header().Set("Content-Type", "application/yaml")
	w.Header().Set("Content-Length", strconv.Itoa(len(openapi.YAML)))
	call.SendBody(w, openapi.YAML)
	return nil
}

// pageLayout takes a title and a body. It uses the styles of the console, which links to these pages.
const pageLayout = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>%[1]s · fencekv</title>
<link rel="stylesheet" href="/ui/base.css">
<main class="problem-page">
<h1>%[1]s</h1>
%[2]s</main>
</html>
`

// aboutResends is on the page of each code. It is not in their texts, because responses have those as their detail.
const aboutResends = "An error is about one copy of a request. If it has the field <code>applied</code>, " +
	"an earlier copy took effect, even though <code>outcome</code> is <code>not_applied</code>."

var backquoted = regexp.MustCompile("`([^`]+)`")

// problemPage is the web page about a code, or the list of all codes. The type of each problem
// is the path of its page.
func (pageHandlers) problemPage(w http.ResponseWriter, c *call.Call) error {
	if c.Arg == "" {
		writePage(w, "Problems", problemIndex())
		return nil
	}
	info, known := wire.Lookup(wire.Code(c.Arg))
	if !known {
		return problem.New(wire.CodeRouteNotFound)
	}
	text := backquoted.ReplaceAllString(html.EscapeString(info.Text), "<code>$1</code>")
	writePage(w, info.Title, fmt.Sprintf(
		"<p><code>%s</code> · HTTP status %d · exit code %d</p>\n<p>%s</p>\n<p>%s</p>\n<p><a href=%q>All problems</a></p>\n",
		info.Code, info.Status, info.Exit, text, aboutResends, wire.RouteProblems))
	return nil
}

func problemIndex() string {
	var page strings.Builder
	page.WriteString("<table>\n<tr><th>Status<th>Code<th>Exit<th>Meaning\n")
	for _, info := range wire.Codes() {
		fmt.Fprintf(&page, "<tr><td>%d<td><a href=%q><code>%s</code></a><td>%d<td>%s\n",
			info.Status, wire.RouteProblems+string(info.Code), info.Code, info.Exit, html.EscapeString(info.Title))
	}
	page.WriteString("</table>\n")
	return page.String()
}

func writePage(w http.ResponseWriter, title, body string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'self'")
	page := fmt.Sprintf(pageLayout, html.EscapeString(title), body)
	w.Header().Set("Content-Length", strconv.Itoa(len(page)))
	call.SendBody(w, []byte(page))
}
