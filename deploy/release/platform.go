package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
)

type platform struct{ os, arch string }

func parsePlatforms(list string) ([]platform, error) {
	var all []platform
	for name := range strings.FieldsSeq(list) {
		if name == "host" {
			name = runtime.GOOS + "/" + runtime.GOARCH
		}
		system, arch, ok := strings.Cut(name, "/")
		if !ok {
			return nil, fmt.Errorf("%q is not a platform\nGive one like linux/arm64, or host", name)
		}
		all = append(all, platform{system, arch})
	}
	return all, nil
}

// goCommand runs the go command for this platform. It overrides the user's settings that would change
// the binary.
func (p platform) goCommand(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOOS="+p.os, "GOARCH="+p.arch, "CGO_ENABLED=0", "GOAMD64=v1", "GOARM64=v8.0",
		"GOFLAGS=-mod=readonly", "GOWORK=off", "GOEXPERIMENT=", "GOFIPS140=off")
	return output(cmd)
}
