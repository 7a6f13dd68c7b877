package httpapi

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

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

var backquoted = regexp.MustCompile("`([^`]+)`")

// problemPage is the web page about a code, or the list of all codes. The type of each problem
// is the path of its page.
func problemPage(w http.ResponseWriter, c *call) error {
	if c.arg == "" {
		writePage(w, "Problems", problemIndex())
		return nil
	}
	info, known := wire.Lookup(wire.Code(c.arg))
	if !known {
		return refuse(wire.CodeRouteNotFound)
	}
	text := backquoted.ReplaceAllString(html.EscapeString(info.Text), "<code>$1</code>")
	writePage(w, info.Title, fmt.Sprintf(
		"<p><code>%s</code> · HTTP status %d · exit code %d</p>\n<p>%s</p>\n<p><a href=%q>All problems</a></p>\n",
		info.Code, info.Status, info.Exit, text, wire.RouteProblems))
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
	sendBody(w, []byte(page))
}
