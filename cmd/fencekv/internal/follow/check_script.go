package follow

import (
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// urlWithQuery matches a word such as localhost:8080/healthz?a=1&b=2.
var urlWithQuery = lazy.Regexp(`[\w}\]][:/][^\s;|&<>]*\?[^\s;|&<>]+(&\w[^\s;|&<>]*)+`)

// Command returns the command for a check that is no URL. The script gets args as $1, $2 and so on.
func (c Check) Command(args ...string) proc.Command { return proc.Check(c.script(), args...) }

// script escapes the & of a URL without quotes. Otherwise sh would run the request in the background, and the check
// would always pass.
func (c Check) script() string {
	if strings.ContainsAny(string(c), `'"\`) {
		return string(c)
	}
	return urlWithQuery().ReplaceAllStringFunc(string(c), func(url string) string { return strings.ReplaceAll(url, "&", `\&`) })
}
