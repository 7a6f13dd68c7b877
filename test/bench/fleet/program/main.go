// Command program runs the instances or the bystander for `bench fleet`, which starts it.
package main

import (
	"fmt"
	"os"

	"github.com/fencekv/fencekv/test/bench/fleet"
)

func main() {
	if err := fleet.Serve(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "fleet:", err)
		os.Exit(1)
	}
}
