// Command codes prints the error codes of the module in which it runs.
package main

import (
	"fmt"

	"github.com/fencekv/fencekv/httpapi/wire"
)

func main() {
	for _, c := range wire.Codes() {
		fmt.Printf("code %s status %d\ncode %[1]s exit %[3]d\n", c.Code, c.Status, c.Exit)
	}
}
