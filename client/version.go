package client

import "github.com/fencekv/fencekv/internal/version"

// Version is the release of fencekv that this client belongs to. The nodes may run another one.
const Version = version.Number
