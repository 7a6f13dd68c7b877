package contract

import (
	"testing"

	"github.com/fencekv/fencekv/test/kit/jvm"
)

func TestJava(t *testing.T) {
	java := jvm.Client(t).Compile(t, "Adapter.java").Command("io.fencekv.Adapter")
	runProgram(t, java.Path, java.Args[1:]...)
}
