package local

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports are chosen below the range that the kernel uses for outgoing connections, which begins at
// 32768 on Linux. Otherwise such a connection could take the port of a node that is down. They are
// above 10080, the highest of the ports that browsers and fetch refuse to call.
const (
	firstPort = 10_081
	lastPort  = 30_000
)

// claims has a UDP socket for each port that FreeAddresses has returned. It leaves the TCP port free, and
// keeps all other callers on this machine away from it, also while a node starts or is down.
var claims struct {
	sync.Mutex
	sockets []net.PacketConn // the garbage collector would close them
}

// FreeAddresses returns n loopback addresses with ports that nobody listens on. While this process
// lives, no other call in any process returns them. A foreign program may still take one; see
// ErrPortTaken.
func FreeAddresses(n int) ([]string, error) {
	claims.Lock()
	defer claims.Unlock()
	var found []string
	for range 100 * n {
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(lastPort-firstPort))
		claim, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		if taken(address) {
			claim.Close()
			continue
		}
		claims.sockets = append(claims.sockets, claim)
		if found = append(found, address); len(found) == n {
			return found, nil
		}
	}
	return nil, errors.New("find free ports: too many are taken")
}

// taken reports whether anybody listens on address.
func taken(address string) bool {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return true
	}
	listener.Close()
	return false
}
