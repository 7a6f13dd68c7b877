package sql_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// forgetfulPoolers lead to a database through a transaction pooler that tracks no settings, so a
// session's application_name stays on the server's connection for its next client.
var forgetfulPoolers = map[string]func(testing.TB, place) place{
	"own name":          func(t testing.TB, p place) place { return p.behindForgetfulPooler(t, habits{name: "pooler"}).front },
	"first client name": func(t testing.TB, p place) place { return p.behindForgetfulPooler(t, habits{}).front },
}

// habits are what such poolers differ in. Without any, each login adds a connection to the server, and
// gets a made-up process ID. Each transaction gets the connection that came back last.
type habits struct {
	name       string // of its connections. If it is empty, each has the name of its first client
	realPID    bool   // the greeting has the process ID of the login's connection
	answersPID bool   // the greeting has a counter, which also answers a query that begins with askPID
	reuses     bool   // a login takes an idle connection, if there is one
	sticks     bool   // a client gets the connection of its login, until the pooler is busy
}

const askPID = "SELECT pg_backend_pid()"

// forgetfulPooler serves one database and one role.
type forgetfulPooler struct {
	habits
	server, front place

	logins atomic.Uint32
	writer atomic.Pointer[backend] // has run the last update before the pooler got busy
	busy   atomic.Bool             // everybody gets the writer, which is the worst that a busy pool can do

	mu   sync.Mutex
	idle []*backend
}

type backend struct {
	net.Conn
	greeting []byte // the server's settings
	pid      uint32
}

// login is what the pooler knows about a client.
type login struct {
	name    string
	pid     uint32 // in its greeting
	backend *backend
}

func (p place) behindForgetfulPooler(t testing.TB, h habits) *forgetfulPooler {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	pooler := &forgetfulPooler{habits: h, server: p, front: p.at(listener.Addr().String())}
	t.Cleanup(func() {
		listener.Close()
		for b := pooler.takeIdle(nil); b != nil; b = pooler.takeIdle(nil) {
			b.Close()
		}
	})
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go pooler.serve(client)
		}
	}()
	return pooler
}

func (p *forgetfulPooler) serve(client net.Conn) {
	defer client.Close()
	who, err := p.greet(client)
	if err != nil {
		return
	}
	var (
		mu       sync.Mutex
		server   *backend // nil between transactions
		awaited  int      // how many times the server has yet to say that it is ready
		unsynced bool     // the client is in the middle of an extended query
	)
	respond := func(b *backend) {
		for done := false; !done; {
			message, err := readMessage(b)
			if err != nil {
				client.Close()
				return
			}
			if message[0] == 'Z' {
				mu.Lock()
				awaited--
				if done = awaited == 0 && !unsynced && message[5] == 'I'; done {
					server = nil
					p.release(b)
				}
				mu.Unlock()
			}
			_, _ = client.Write(message) // the loop below notices a client that is gone
		}
	}
	for {
		message, err := readMessage(client)
		mu.Lock()
		if err == nil && message[0] == 'X' {
			err = io.EOF
		} else if err == nil && server == nil {
			if server, err = p.acquire(who); err == nil {
				go respond(server)
			}
		}
		b := server
		if err != nil {
			unsynced = true // so that it doesn't go back to the pool
		} else if kind := message[0]; kind == 'Q' || kind == 'S' {
			awaited, unsynced = awaited+1, false
		} else if kind != 'd' && kind != 'c' && kind != 'f' { // those belong to a COPY
			unsynced = true
		}
		mu.Unlock()
		if err == nil {
			if bytes.Contains(message, []byte("UPDATE reports")) && !p.busy.Load() {
				p.writer.Store(b)
			}
			_, err = b.Write(p.rewrite(message, who))
		}
		if err != nil {
			if b != nil {
				b.Close()
			}
			return
		}
	}
}

// rewrite makes the server give the pooler's own answer to askPID.
func (p *forgetfulPooler) rewrite(message []byte, who login) []byte {
	query := message[5:]
	if message[0] == 'P' {
		_, query, _ = bytes.Cut(query, []byte{0}) // the statement's name
	}
	if p.answersPID && bytes.HasPrefix(query, []byte(askPID)) {
		copy(query, fmt.Sprintf("SELECT %16d", who.pid)) // of the same length
	}
	return message
}

// greet lets a client in.
func (p *forgetfulPooler) greet(client net.Conn) (login, error) {
	for protocol := pgproto3.NewBackend(client, client); ; {
		message, err := protocol.ReceiveStartupMessage()
		if _, cancels := message.(*pgproto3.CancelRequest); err != nil || cancels {
			return login{}, io.EOF
		}
		startup, ok := message.(*pgproto3.StartupMessage)
		if !ok {
			_, _ = client.Write([]byte("N")) // no encryption
			continue
		}
		who := login{name: startup.Parameters["application_name"], pid: 1 << 30}
		if p.reuses {
			who.backend, err = p.acquire(who)
		} else {
			who.backend, err = p.open(who.name)
		}
		if err != nil {
			return login{}, err
		}
		p.release(who.backend)
		if p.realPID {
			who.pid = who.backend.pid
		} else if p.answersPID {
			who.pid = p.logins.Add(1)
		}
		pid := binary.BigEndian.AppendUint32(nil, who.pid)
		_, err = client.Write(slices.Concat(who.backend.greeting, []byte("K\x00\x00\x00\x0c"), pid, []byte("noneZ\x00\x00\x00\x05I")))
		return who, err
	}
}

func (p *forgetfulPooler) acquire(who login) (*backend, error) {
	var preferred *backend
	if p.busy.Load() {
		preferred = p.writer.Load()
	} else if p.sticks {
		preferred = who.backend
	}
	if b := p.takeIdle(preferred); b != nil {
		return b, nil
	}
	return p.open(who.name)
}

func (p *forgetfulPooler) open(clientsName string) (*backend, error) {
	conn, err := net.Dial("tcp", p.server.address)
	if err != nil {
		return nil, err
	}
	settings := map[string]string{"user": p.server.user, "database": p.server.name, "application_name": p.name, "client_encoding": "UTF8"}
	if p.name == "" {
		settings["application_name"] = clientsName
	}
	message, _ := (&pgproto3.StartupMessage{ProtocolVersion: 3 << 16, Parameters: settings}).Encode(nil)
	b := &backend{Conn: conn}
	for _, err = conn.Write(message); err == nil; {
		if message, err = readMessage(conn); err == nil && message[0] == 'Z' {
			return b, nil
		} else if err == nil && message[0] == 'K' {
			b.pid = binary.BigEndian.Uint32(message[5:])
		} else if err == nil {
			b.greeting = append(b.greeting, message...)
		}
	}
	return nil, errors.Join(err, conn.Close())
}

// takeIdle returns the preferred connection if that is idle, or else the one that came back last, or nil.
func (p *forgetfulPooler) takeIdle(preferred *backend) *backend {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	i := slices.Index(p.idle, preferred)
	if i < 0 {
		i = len(p.idle) - 1
	}
	b := p.idle[i]
	p.idle = slices.Delete(p.idle, i, i+1)
	return b
}

func (p *forgetfulPooler) release(b *backend) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, b)
}

// readMessage returns a message of the protocol, with its type and length.
func readMessage(from io.Reader) ([]byte, error) {
	head := make([]byte, 5)
	if _, err := io.ReadFull(from, head); err != nil {
		return nil, err
	}
	message := append(head, make([]byte, binary.BigEndian.Uint32(head[1:])-4)...)
	_, err := io.ReadFull(from, message[5:])
	return message, err
}
