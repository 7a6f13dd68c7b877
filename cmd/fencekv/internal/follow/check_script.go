package follow

import (
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

var (
	// urlWithQuery matches a word such as localhost:8080/healthz?a=1&b=2.
	urlWithQuery = lazy.Regexp(`[\w}\]][:/][^\s;|&<>]*\?[^\s;|&<>]+(&\w[^\s;|&<>]*)+`)

	// curlCommand matches the name of curl where a command begins.
	curlCommand = lazy.Regexp(`((?:^|&&|\|\|)\s*(?:exec\s+)?(?:timeout\s+\d\S*\s+)?(?:\S*/)?curl)\s`)
	// judgesResponse matches a script that may look at the response itself, or wants a request to fail.
	judgesResponse = lazy.Regexp("[^|]\\|[^|]|[`!\n]|\\$\\(")
	// failOption matches the options that say whether curl fails for a status.
	failOption = lazy.Regexp(`curl(\s.*)?\s(-[[:alnum:]]*[fK]|--fail|--no-fail|--config)`)
)

// Script returns the script to run. It corrects two slips with which a request would pass on a 503:
//
//  1. sh would split a URL without quotes at its &, and run the request in the background.
//  2. curl succeeds with any status, unless it gets --fail.
func (c Check) Script() string {
	script := string(c)
	if !strings.ContainsAny(script, `'"\`) {
		script = urlWithQuery().ReplaceAllStringFunc(script, func(url string) string { return strings.ReplaceAll(url, "&", `\&`) })
	}
	last := strings.LastIndexByte(script, ';') + 1 // only what follows decides the exit code
	if !judgesResponse().MatchString(c.trimmed()) && !failOption().MatchString(script[last:]) {
		script = script[:last] + curlCommand().ReplaceAllString(script[last:], "$1 --fail ")
	}
	return script
}
