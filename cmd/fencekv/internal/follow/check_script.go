package follow

import (
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// urlWithQuery matches a word such as localhost:8080/healthz?a=1&b=2.
var urlWithQuery = lazy.Regexp(`[\w}\]][:/][^\s;|&<>]*\?[^\s;|&<>]+(&\w[^\s;|&<>]*)+`)

// Command returns the command for a check that is no URL. The script gets args as $1, $2 and so on.
func (c Check) Command(args ...string) proc.Command { return proc.Shell(c.script(), args...) }

// script corrects two slips with which a request would pass on a 503.
func (c Check) script() string { return withFailingCurl(withEscapedQueries(c.trimmed())) }

// withEscapedQueries escapes the & of a URL without quotes. Otherwise sh would run the request in the background.
func withEscapedQueries(script string) string {
	if strings.ContainsAny(script, `'"\`) {
		return script
	}
	return urlWithQuery().ReplaceAllStringFunc(script, func(url string) string { return strings.ReplaceAll(url, "&", `\&`) })
}
