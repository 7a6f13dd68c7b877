package httpapi

import (
	"net/http"
	"strconv"

	"github.com/fencekv/fencekv/httpapi/openapi"
)

// getDescription answers with the OpenAPI description. It is the same for all clusters, so it needs no right.
func getDescription(w http.ResponseWriter, _ *call) error {
	w.Header().Set("Content-Type", "application/yaml")
	w.Header().Set("Content-Length", strconv.Itoa(len(openapi.YAML)))
	sendBody(w, openapi.YAML)
	return nil
}
