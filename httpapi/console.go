package httpapi

import (
	"net/http"
	"strconv"

	"github.com/fencekv/fencekv/console"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// routeConsole is where browsers find the console.
const routeConsole = "/ui/"

// getConsoleFile answers with a file of the console.
func getConsoleFile(w http.ResponseWriter, c *call) error {
	contents, contentType, err := console.File(c.arg)
	if err != nil {
		return refuse(wire.CodeRouteNotFound)
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Security-Policy", console.Policy)
	// A site that opens the console must not keep a handle on its window.
	w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
	w.Header().Set("Content-Length", strconv.Itoa(len(contents)))
	sendBody(w, contents)
	return nil
}

// redirectToConsole adds the slash that people leave out.
func redirectToConsole(w http.ResponseWriter, c *call) error {
	http.Redirect(w, c.Request, routeConsole, http.StatusFound)
	return nil
}
