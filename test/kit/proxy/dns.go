package proxy

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Record says how a NameServer responds to the questions about one name.
type Record struct {
	Addresses []netip.Addr // of IPv4
	Code      ResponseCode
	Delay     time.Duration
}

// ResponseCode is the RCODE of DNS. Zero means success.
type ResponseCode byte

// The failures of a lookup.
const (
	ServerFailure ResponseCode = 2
	NoSuchName    ResponseCode = 3
)

const (
	dnsHeaderSize = 12
	dnsTypeA      = 1
)

// NameServer serves DNS over UDP. It knows only the names that it was given, and asks no other server.
type NameServer struct {
	conn    net.PacketConn
	records sync.Map // a Record for each name
}

// NewNameServer listens at a host and port. It ends with the test.
func NewNameServer(t testing.TB, address string) *NameServer {
	t.Helper()
	conn, err := net.ListenPacket("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	s := &NameServer{conn: conn}
	go s.serve()
	return s
}

// Set decides the responses to later questions about a name in lower case.
func (s *NameServer) Set(name string, r Record) { s.records.Store(name, r) }

func (s *NameServer) serve() {
	buffer := make([]byte, 1500)
	for {
		n, from, err := s.conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		name, end := parseQuestion(buffer[:n])
		if end > n {
			continue
		}
		record := Record{Code: NoSuchName}
		if known, ok := s.records.Load(name); ok {
			record = known.(Record)
		}
		response := record.respond(buffer[:end])
		time.AfterFunc(record.Delay, func() { _, _ = s.conn.WriteTo(response, from) }) // the test may have ended
	}
}

// parseQuestion returns the name in a query, and where the question ends. That is beyond a truncated query.
func parseQuestion(query []byte) (name string, end int) {
	var labels []string
	at := dnsHeaderSize
	for at < len(query) && query[at] != 0 {
		next := min(at+1+int(query[at]), len(query))
		labels = append(labels, string(query[at+1:next]))
		at = next
	}
	return strings.ToLower(strings.Join(labels, ".")), at + 5 // the empty label, the type and the class
}

// respond returns the response to a query that ends with its question.
func (r Record) respond(query []byte) []byte {
	addresses := r.Addresses
	if binary.BigEndian.Uint16(query[len(query)-4:]) != dnsTypeA {
		addresses = nil
	}
	flags := []byte{0x85, 0x80 | byte(r.Code)} // an authoritative response, with recursion
	counts := []byte{0, 1, 0, byte(len(addresses)), 0, 0, 0, 0}
	response := slices.Concat(query[:2], flags, counts, query[dnsHeaderSize:])
	for _, address := range addresses {
		// The question's name, type A, class IN, a TTL of zero, and four bytes of data.
		response = append(response, 0xc0, dnsHeaderSize, 0, dnsTypeA, 0, 1, 0, 0, 0, 0, 0, 4)
		response = append(response, address.AsSlice()...)
	}
	return response
}
