//go:build linux

package network

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// node returns a handler that passes requests on to the store. Its responses name this node, and the site's leader.
func (s *site) node(index int) http.Handler {
	return &httputil.ReverseProxy{
		Transport: s.toStore, ErrorLog: discardLog,
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(s.storeURL) },
		ModifyResponse: func(r *http.Response) error {
			names := link.Node{Name: fmt.Sprint("n", index+1), Leader: s.leader.Load().(string)}
			rename(r.Header, names)
			if r.StatusCode == http.StatusSwitchingProtocols {
				r.Body = &renamedLink{ReadWriteCloser: r.Body.(io.ReadWriteCloser), names: names}
			}
			return nil
		},
	}
}

func rename(header http.Header, names link.Node) {
	header.Set(wire.HeaderNode, names.Name)
	header.Del(wire.HeaderLeader)
	if names.Leader != "" {
		header.Set(wire.HeaderLeader, names.Leader)
	}
}

// renamedLink replaces the names in the frames that the store sends.
type renamedLink struct {
	io.ReadWriteCloser
	names  link.Node
	unread bytes.Buffer
}

func (l *renamedLink) Read(data []byte) (int, error) {
	if l.unread.Len() == 0 {
		frame, err := l.nextFrame()
		if err != nil {
			return 0, err
		}
		l.unread.Write(frame.Append(nil))
	}
	return l.unread.Read(data)
}

func (l *renamedLink) nextFrame() (link.Frame, error) {
	var head struct{ KindAndLength, ID uint32 }
	if err := binary.Read(l.ReadWriteCloser, binary.BigEndian, &head); err != nil {
		return link.Frame{}, err
	}
	frame := link.Frame{Kind: link.Kind(head.KindAndLength >> 24), ID: head.ID, Payload: make([]byte, head.KindAndLength&0xffffff)}
	if _, err := io.ReadFull(l.ReadWriteCloser, frame.Payload); err != nil {
		return frame, err
	}
	switch frame.Kind {
	case link.KindNode:
		frame.Payload = l.names.Append(nil)
	case link.KindResponse:
		var response link.Response
		if err := response.Parse(frame.Payload); err != nil {
			return frame, err
		}
		rename(response.Header, l.names)
		frame.Payload = response.Append(nil)
	}
	return frame, nil
}
