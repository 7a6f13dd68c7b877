package server

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	fencekv "github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

// BenchmarkPlainPut measures what a fenced PUT over HTTP/1.1 and TLS costs one node. The callers only write
// and read bytes, so that they add little.
func BenchmarkPlainPut(b *testing.B) {
	p, secret := newPKI(b), wire.NewSecret()
	s := startTLS(b, p.node)
	c := must(fencekv.New(fencekv.Config{Endpoints: []string{s.URL}, TLS: fencekv.TLSFiles{CA: p.client.CA}, AuthToken: secret.Text, Timeout: time.Minute}))
	defer c.Close()
	must(c.List(b.Context(), "")) // waits for the election
	web := fsm.Principal{Name: "web", Grants: []fsm.Grant{{Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock | fsm.RightAccess}}}
	must(s.Node.Propose(b.Context(), time.Minute, fsm.NewCommand(fsm.Request{ID: "on", Credential: fsm.SocketCredential}, &fsm.ChangeAccess{
		Control: fsm.SwitchOn, Principals: []fsm.Principal{web}, Credentials: []fsm.Credential{{ID: secret.ID, Principal: "web", Sum: secret.Sum}},
	})))
	lease := must(c.Lock(b.Context(), "app/", fencekv.LockOptions{TTL: time.Hour}))
	address, trust := strings.TrimPrefix(s.URL, "https://"), must(certs.Files{CA: p.client.CA}.Load(nil)).ClientConfig()
	beforeID := fmt.Sprintf("PUT /v1/kv/app/key HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nFence-Token: %d\r\nIdempotency-Key: ",
		address, secret.Text, lease.Token())
	afterID := "\r\nContent-Length: 256\r\n\r\n" + strings.Repeat("x", 256)

	b.ReportAllocs()
	b.SetParallelism(32)
	b.ResetTimer()
	before := platform.CPUTime()
	b.RunParallel(func(pb *testing.PB) {
		conn := must(tls.Dial("tcp", address, trust))
		defer conn.Close()
		request, response := []byte(beforeID), make([]byte, 4096)
		for pb.Next() {
			request = append(strconv.AppendUint(request[:len(beforeID)], rand.Uint64(), 16), afterID...)
			must(conn.Write(request))
			if n := must(conn.Read(response)); !bytes.HasPrefix(response[:n], []byte("HTTP/1.1 20")) { // it is one record of TLS
				b.Errorf("got %s", response[:n])
				return
			}
		}
	})
	b.ReportMetric(float64(platform.CPUTime()-before)/float64(b.N), "cpu-ns/op")
}
