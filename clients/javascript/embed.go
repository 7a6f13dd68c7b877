// Package javascript embeds the JavaScript client, so that a node can serve it to the console.
package javascript

import _ "embed" // for Source

// Source is the module fencekv.js.
//
//go:embed fencekv.js
var Source string
