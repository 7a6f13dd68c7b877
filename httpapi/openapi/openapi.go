// Package openapi has the OpenAPI description of the HTTP API. Nodes only serve it. Tests compare their
// answers with it, through package apicheck.
package openapi

import _ "embed"

// YAML is the description. Callers must not change it.
//
//go:embed openapi.yaml
var YAML []byte
